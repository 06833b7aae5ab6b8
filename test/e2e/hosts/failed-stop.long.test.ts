// Real agents with a command that has no `monitor`, and whose `stop` always fails.

import { readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { timeout, useLab } from "../lab.ts"
import { operatorOf } from "../rehearse/operator.ts"

const script = { kind: "command", name: "script", start: ["/bin/true"], stop: ["/bin/false"] }
const service = (name: string) => ({
  name,
  keys: { proof: "self-lease", self_lease_margin_ms: 50 },
  resources: [{ ...script, stop_timeout_ms: 2_000 }],
})

const lab = useLab({
  name: "failed-stop",
  sites: [{ name: "site", nodes: ["a1", "a2", "a3"] }],
  hasWitness: false,
  hasLedger: false,
  services: () => [service("notify"), service("other")],
})
const { run } = operatorOf(lab)

const status = async () => (await run("a3", "status")).output
const shows = (pattern: RegExp) => expect.poll(status, { timeout }).toMatch(pattern)

async function succeeds(node: string, line: string): Promise<void> {
  const { status, output } = await run(node, line)
  expect(status, output).toBe(0)
}

async function ownerOf(name: string): Promise<string> {
  const running = new RegExp(`${name} +running +(a\\d)`)
  await shows(running)
  return running.exec(await status())?.[1] ?? ""
}

const stuckOn = (node: string) => shows(new RegExp(`then run on ${node}: quorumbeat service cleanup notify`))

it("[H7] cleanup on that node lets the service move, and the corrected stop is accepted", async () => {
  const first = await ownerOf("notify")
  const second = first === "a1" ? "a2" : "a1"
  await succeeds(first, `service move notify ${second}`)
  await stuckOn(first)
  expect(await status()).not.toContain("manually")
  await succeeds(first, "service cleanup notify")
  await shows(new RegExp(`notify +running +${second}`))

  await succeeds(second, "service stop notify")
  await stuckOn(second)
  await succeeds(second, "service cleanup notify")
  await shows(/notify +stopped/)
  const file = join(lab.cluster.layout.directory, "corrected.toml")
  writeFileSync(
    file,
    readFileSync(lab.cluster.layout.configFile, "utf8")
      .replace(/^version = 1$/m, "version = 2")
      .replace("/bin/false", "/bin/true"),
  )
  await succeeds(second, `config apply ${file} --yes`)
  await succeeds(second, "service start notify")
  await ownerOf("notify")
  await succeeds(second, "service stop notify")
  await shows(/notify +stopped/)
}, 180_000)

it("[R13] without a cleanup, the agent exits on SIGTERM when its time to leave is over", async () => {
  const agent = lab.agent(await ownerOf("other"))
  agent.signal("SIGTERM")
  await expect.poll(() => agent.isRunning, { timeout: 90_000 }).toBe(false)
}, 120_000)
