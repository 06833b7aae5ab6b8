// The tutorial "Watch a machine", word for word, in a container with systemd. Cloudflare and ntfy are mocks.
// The tests share one cluster, and each continues where the last one ended. They print how long each page took.

import { appendFileSync, readFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, beforeAll, expect, it, vi } from "vitest"
import { Child } from "../../support/cluster/child.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { Containers } from "../../support/containers/containers.ts"
import { readPage } from "../../support/pages/pages.ts"
import { ReadmeWalk, stepsOf } from "../../support/pages/readme-walk.ts"

vi.setConfig({ testTimeout: 700_000 })

const tutorial = "docs/tutorial/watch.md"
const workplace = await createWorkplace("watch-walk")
const containers = new Containers(workplace, { names: ["a1"], options: ["--tmpfs=/var/backups:size=4m"] })
const a1 = containers.of("a1")
const fileOf = (name: string) => join(workplace.directory, name)
/** The mock's certificate covers this name. */
const ntfyHost = "ntfy.example.workers.dev"
let ntfy: Child | undefined

beforeAll(async () => {
  await containers.start()
  appendFileSync(fileOf("hosts"), `10.0.0.9 ${ntfyHost}\n`)
  await containers.startCloudflare()
  const server = `const [cert, key] = process.argv.slice(1).map((file) => fs.readFileSync(file))
  https.createServer({ cert, key }, async (request, response) => {
    console.error((await request.toArray()).join(""))
    response.end(JSON.stringify({ id: String(Date.now()) }))
  }).listen(8443, "10.0.0.9")`
  const program = [
    ...containers.outside,
    process.execPath,
    "-e",
    server,
    fileOf("https.pem"),
    fileOf("https.key"),
  ]
  ntfy = new Child({ name: "the mock of ntfy", logFile: fileOf("ntfy.log"), program })
  await a1.must("touch /var/backups/done")
}, 600_000)

afterAll(async () => {
  await ntfy?.kill()
  await containers.end()
  removeWorkplace(workplace)
})

const messages = () => readFileSync(fileOf("ntfy.log"), "utf8").split("\n").slice(0, -1)
const isResolution = (message: string) => message.includes("white_check_mark")
const patiently = { timeout: 330_000, interval: 200 }

/** Causes the fault of a row in the tutorial's table, and waits for the page that the row promises. */
async function paged(row: string, cause: () => Promise<unknown>, repair: () => Promise<unknown>) {
  const cells = readPage(tutorial)
    .split("\n")
    .find((line) => line.startsWith(`| ${row}`))
    ?.split(" | ")
  const text = cells?.[2]?.replaceAll("`", "") ?? "a row that the tutorial lacks"
  const before = messages().length
  const about = () => messages().slice(before)
  await cause()
  const from = performance.now()
  await expect.poll(() => about().join("\n"), patiently).toContain(text)
  console.log(
    `${row}: paged after ${Math.round((performance.now() - from) / 1_000)} s\n${about().join("\n")}`,
  )
  await repair()
  await expect.poll(() => about().some(isResolution), patiently).toBe(true)
  expect(about().filter((message) => message.includes(text) && !isResolution(message))).toHaveLength(1)
  await a1.until("quorumbeat status")
}

it("at most six commands lead to a healthy machine that is watched", async () => {
  const steps = stepsOf("## Set it up", tutorial)
  expect(steps.length).toBeLessThanOrEqual(6)
  await new ReadmeWalk(containers, { TOPIC: `https://${ntfyHost}:8443/topic` }).follow(steps)
  await a1.until("quorumbeat status")
  expect(await a1.must("quorumbeat status; quorumbeat check")).not.toMatch(/unknown/i)
  expect((await a1.run("quorumbeat doctor")).output).not.toMatch(/UNKNOWN +(firewall|next-failure)/)
})

it("a program is watched with one command, which can be repeated and undone", async () => {
  const add = "quorumbeat watch add journal -- systemctl is-active --quiet systemd-journald"
  expect(await a1.must(add)).toContain("check journal passes on a1")
  expect(await a1.must(add)).toContain("already exists with these settings")
  await a1.must("quorumbeat watch remove journal")
  expect(await a1.must("cat /etc/quorumbeat/cluster.toml")).not.toContain("journal")
})

it.each([
  ["add disk --disk /", "already exists with other settings"],
  ["add x", "expected exactly one of"],
  ["add x --file /stamp", "--file and --max-age are needed together"],
  ["add x --disk / --node a9", '--node: found "a9"'],
  ["add x --disk / --every 2h", "expected 1s to 1h"],
  ["add 'x y' --disk /", "NAME: found"],
  ["add x -- /no/program", "on a1: /no/program cannot be run"],
  ["add x --disk /var/backup", "on a1: cannot find /var/backup"],
  ["remove x", "there is no check x"],
])("watch %s is refused, and changes nothing", async (words, reason) => {
  const before = await a1.must("cat /etc/quorumbeat/cluster.toml")
  const { status, output } = await a1.run(`quorumbeat watch ${words}`)
  expect(output).toContain(reason)
  expect(status).not.toBe(0)
  expect(await a1.must("cat /etc/quorumbeat/cluster.toml")).toBe(before)
})

it("a full disk is paged and resolved", () =>
  paged(
    "The disk is full",
    () => a1.must("fallocate -l 4M /var/backups/large"),
    () => a1.must("rm /var/backups/large"),
  ))

it("a job that did not run is paged and resolved", () =>
  paged(
    "The job did not run",
    () => a1.must("touch -d '27 hours ago' /var/backups/done"),
    () => a1.must("touch /var/backups/done"),
  ))

it("a dead machine is paged and resolved", () =>
  paged(
    "The machine dies",
    () => a1.cutPower(),
    async () => {
      await a1.turnOn()
      // The test's small disk does not outlast a power cut.
      await a1.must("touch /var/backups/done")
    },
  ))
