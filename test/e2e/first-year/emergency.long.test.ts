// `quorum force` with real agents, in a pair whose witness is gone or out of reach.

import { readFileSync, writeFileSync } from "node:fs"
import { expect, it } from "vitest"
import { useLab } from "../lab.ts"
import { startCommand } from "../rehearse/operator.ts"

const timeout = 60_000

const lab = useLab({
  name: "fq-pair",
  profile: "relaxed",
  sites: [{ name: "a", nodes: ["a1", "a2"] }],
  hasWitness: true,
  hasLedger: false,
  machines: {},
  services: [
    {
      name: "web",
      keys: { proof: "self-lease", self_lease_margin_ms: 100 },
      resources: [{ kind: "command", name: "flag", start: ["/bin/true"], stop: ["/bin/true"] }],
    },
  ],
})

const type = (node: string, line: string) => startCommand(lab.program, lab.agent(node), line).ended
const status = async (node: string) => (await type(node, "status")).output.replace(/\s+/g, " ")

/** The epoch at which the node runs the service. */
async function epochOn(node: string): Promise<string | undefined> {
  const [web] = (await lab.agent(node).status())?.status.services ?? []
  return web?.owner === node && web.state === "running" ? web.epoch : undefined
}

async function force(node: string, off: string): Promise<void> {
  await expect
    .poll(() => status(node), { timeout, interval: 1_000 })
    .toContain(`quorumbeat quorum force --off ${off}`)
  expect(await epochOn(node)).toBeUndefined()
  const asked = await type(node, `quorum force --off ${off}`)
  expect(asked.status).toBe(2)
  expect(asked.output).toMatch(/You assert that.*run twice.*To prevent that.*add --yes/s)
  expect(await type(node, `quorum force --off ${off} --yes`)).toMatchObject({ status: 0 })
  await expect.poll(() => epochOn(node), { timeout }).toBeDefined()
}

/** A webhook receiver that appends each request to a file. */
const pager = `http.createServer((request, answer) => request
  .on("data", (text) => fs.appendFileSync(process.argv[1], text))
  .on("end", () => answer.end())).listen(31001, "127.0.0.1")`

const alerts = () => lab.cluster.receiver.alerts.map(({ kind }) => kind)

it("[FQ7] a node that ran all along continues, and the forced one rejoins", {
  timeout: 4 * timeout,
}, async () => {
  const { cluster } = lab
  await cluster.healthy(timeout)
  await cluster.cutOff("a2")
  await force("a2", "a1")
  const epoch = await epochOn("a1")
  expect(epoch).toBeDefined()
  cluster.connect("a2")
  await cluster.healthy(timeout)
  expect([await epochOn("a1"), await epochOn("a2")]).toEqual([epoch, undefined])
  // The trace check expects a token above the forced one from now on.
  await cluster.turnOff("a1")
  await expect.poll(() => epochOn("a2"), { timeout }).toBeDefined()
  await cluster.turnOn("a1")
  await cluster.healthy(timeout)
  await expect.poll(alerts, { timeout }).toContain("forced-overlap")
  expect(lab.takeViolations().filter((each) => !/^\[I[123]\]/.test(each))).toEqual([])
})

it("[FQ8] [FQ9] a force is shown, pages, lapses with a reboot, and ends by itself", {
  timeout: 5 * timeout,
}, async () => {
  const { cluster } = lab
  await cluster.witness.kill()
  await cluster.turnOff("a1")
  await force("a2", "a1")
  await cluster.turnOff("a2")
  const receiver = `[[receiver]]\nname = "pager"\nkind = "webhook"\nurl = "http://127.0.0.1:31001/"\nsecret = "${cluster.receiver.secret}"\n`
  writeFileSync(lab.agent("a2").alertsFile, `group_wait = "0s"\n${receiver}`, { mode: 0o600 })
  await cluster.turnOn("a2")
  const { machine } = lab.agent("a2")
  const pages = machine.folder("pages")
  writeFileSync(pages, "")
  machine.start("pager", [process.execPath, "-e", pager, pages])
  await force("a2", "a1")
  const epoch = await epochOn("a2")
  for (const display of ["status", "check"])
    expect((await type("a2", display)).output, display).toContain("quorum is forced on a2, without a1")
  expect((await type("a2", "history")).output).toMatch(/root.*force.*a1/)
  await expect.poll(() => readFileSync(pages, "utf8"), { timeout }).toContain("quorum-forced")
  await cluster.turnOn("a1")
  await cluster.witness.start()
  await cluster.healthy(timeout)
  expect(await epochOn("a2")).toBe(epoch)
})
