// `quorumbeat alerts add`, `remove` and `test` with real agents, with and without a witness.

import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from "vitest"
import { copyReceivers } from "../../../node-agent/cli/witness/receivers.ts"
import { run } from "../../support/cluster/child.ts"
import { WebhookReceiver } from "../../support/receivers/webhook-receiver.ts"
import { type Lab, useLab } from "../lab.ts"
import { useRelease } from "../upgrades/release.ts"

const pager = new WebhookReceiver()
const soon = { timeout: 60_000, interval: 200 }
const sites = [{ name: "a", nodes: ["a1", "a2", "a3"] }]
let add: readonly string[] = []

beforeAll(async () => {
  add = ["add", "webhook", `http://127.0.0.1:${await pager.listen(0)}/private-path`, `secret=${pager.secret}`]
})
afterAll(() => pager.close())

/** Runs the command on a1, and returns both of its outputs. */
function alerts(lab: Lab, words: readonly string[], status = 0): Promise<string> {
  return onA1(lab, ["alerts"], ["--credential-file", lab.cluster.layout.credentialFile, ...words], status)
}

function onA1(lab: Lab, name: readonly string[], words: readonly string[], status = 0): Promise<string> {
  const config = ["--config", lab.cluster.layout.configFile]
  const agent = ["--runtime-dir", lab.agent("a1").node.runtimeDirectory]
  const command = [process.execPath, lab.cluster.program, ...name, ...config, ...agent, ...words]
  return run(["sh", "-c", '"$@" 2>&1', "sh", ...command], [status])
}

const fileOf = (lab: Lab, node: string): string => join(lab.agent(node).node.stateDirectory, "receivers.json")
const hasSecret = (lab: Lab, node: string): boolean => readFileSync(fileOf(lab, node)).includes(pager.secret)
const delivered = (output: string): number => output.match(/trigger +delivered/g)?.length ?? 0

describe("[A30] with a witness", () => {
  const lab = useLab({ name: "node-receivers", sites, hasWitness: true })
  const older = useRelease("0.3.0")

  it("says so if it reaches no agent, and completes the work when it is repeated", async () => {
    const away = await alerts(lab, [...add, "--runtime-dir", join(lab.cluster.layout.directory, "none")])
    expect(away).toContain("only the witness has this change")
    expect(delivered(await alerts(lab, add))).toBe(4)
    expect(await alerts(lab, [...add, "--json"])).toMatch(/"changed": ?false/)
    expect(delivered(await alerts(lab, ["test", "webhook"]))).toBe(4)
    expect(pager.refused).toEqual([])
  })

  it("leaves the secrets in no trace, log, history or flight record", async () => {
    for (const { node } of lab.cluster.agents) {
      await lab.cluster.quorumbeat("blackbox", "keep", "--runtime-dir", node.runtimeDirectory)
      await expect.poll(() => readFileSync(node.traceFile).includes("receivers-copy"), soon).toBe(true)
      expect(statSync(fileOf(lab, node.name)).mode & 0o777).toBe(0o600)
    }
    const holders = readdirSync(lab.cluster.layout.directory, { recursive: true, withFileTypes: true })
      .filter((entry) => entry.isFile() && /\.(log|jsonl?|flight)$/.test(entry.name))
      .filter(({ parentPath, name }) => readFileSync(join(parentPath, name)).includes("private-path"))
    expect(holders.map(({ name }) => name)).toEqual(Array(3).fill("receivers.json"))
  })

  it("warns in a node's status about a receiver that it could not page", async () => {
    await alerts(lab, [...add.slice(0, -1), `secret=${new WebhookReceiver().secret}`], 1)
    const status = [lab.cluster.program, "status", "--runtime-dir", lab.agent("a2").node.runtimeDirectory]
    expect(await run([process.execPath, ...status], [0, 1])).toMatch(
      /warnings +a2 could not page receiver webhook/,
    )
    await alerts(lab, add)
  })

  it("removes from the nodes what applied rules no longer have", async () => {
    expect(await alerts(lab, ["apply", lab.cluster.layout.alertsFile])).toContain("no longer page it")
    expect(hasSecret(lab, "a2")).toBe(false)
  })

  it("names an older agent, which gets the receiver after its upgrade", async () => {
    const a3 = lab.agent("a3")
    const restartWith = async (program: string): Promise<void> => {
      await a3.stop(30_000)
      a3.install(program)
      a3.start()
      await lab.settled()
    }
    await restartWith(older)
    expect(await alerts(lab, add)).toContain("a3 runs release 0.4.0 or older")
    await restartWith(lab.cluster.program)
    await expect.poll(() => hasSecret(lab, "a3"), soon).toBe(true)
  })
})

describe("[A30] without a witness", () => {
  const lab = useLab({ name: "only-node-receivers", sites, hasWitness: false })
  const killA3 = async (): Promise<void> => {
    await lab.agent("a3").kill()
    await lab.statusWhen(lab.agent("a1"), "a3 is down", ({ peers }) =>
      peers.some(({ state }) => state === "down"),
    )
  }

  it("pages, and a node that was down does not bring a removed receiver back", async () => {
    expect(delivered(await alerts(lab, add))).toBe(3)
    pager.alerts.length = 0
    await killA3()
    await expect.poll(() => pager.alerts.map(({ kind }) => kind), soon).toContain("node-down")
    expect(await alerts(lab, ["remove", "webhook"])).toContain("a3 is down; it gets the change")
    lab.agent("a3").start()
    await expect.poll(() => hasSecret(lab, "a3"), soon).toBe(false)
    expect(await alerts(lab, ["test", "webhook"], 1)).toContain("a1 has no receiver webhook")
  })

  it("shows that a node cannot store its copy, and then restores the damaged file", async () => {
    await killA3()
    await alerts(lab, add)
    writeFileSync(fileOf(lab, "a3"), "{")
    mkdirSync(`${fileOf(lab, "a3")}.new`)
    lab.agent("a3").start()
    await expect
      .poll(async () => (await lab.agent("a1").complaints()).join(), soon)
      .toMatch(/different alert receivers: on a3: .*receivers.json/)
    rmSync(`${fileOf(lab, "a3")}.new`, { recursive: true })
    await expect.poll(() => hasSecret(lab, "a3"), soon).toBe(true)
  })

  it("fails if the test is not delivered, and each node's status shows it until the correction", async () => {
    const wrong = [...add.slice(0, -1), `secret=${new WebhookReceiver().secret}`]
    expect(await alerts(lab, wrong, 1)).toContain("the test was not delivered")
    expect((await lab.agent("a2").complaints()).join()).toMatch(/could not page receiver webhook.*401/)
    await alerts(lab, add)
    expect((await lab.agent("a2").complaints()).join()).not.toContain("could not page")
  })

  it("gives the receivers to a witness that is added later, unless that has some", async () => {
    const { witnessUrl, credentialFile } = lab.cluster.layout
    await alerts(lab, add)
    // The pager speaks no SMTP, so this receiver is stored, but its test fails.
    const server = [`smtps://${new URL(add[2] ?? "").host}`, "username=ann", "password=not-a-secret"]
    await alerts(lab, ["add", "mail", ...server, "from=a@example.com", "to=b@example.com,c@example.com"], 1)
    await lab.cluster.witness.start()
    const access = ["--url", witnessUrl, "--credential-file", credentialFile]
    const invitation = (await lab.cluster.quorumbeat("witness", "invite", ...access)).trim()
    const addWitness = () => onA1(lab, ["witness", "add"], [invitation, "--yes"])
    const receivers = async () => JSON.parse(await alerts(lab, ["rules"])).receivers

    expect(await addWitness()).toContain("receiver webhook (webhook): copied to the witness")
    expect(await receivers()).toMatchObject([
      { name: "mail", to: ["b@example.com", "c@example.com"] },
      { name: "webhook" },
    ])
    pager.refused.length = 0
    expect(delivered(await alerts(lab, ["test", "webhook"]))).toBe(4)
    expect(pager.refused).toEqual([])

    const onlyAtWitness = ["--runtime-dir", join(lab.cluster.layout.directory, "none")]
    await alerts(lab, ["remove", "mail", ...onlyAtWitness])
    expect(await addWitness()).toContain("keeps its alert rules, which have no receiver mail")
    expect(await receivers()).toMatchObject([{ name: "webhook" }])

    const stderr = vi.spyOn(process.stderr, "write").mockReturnValue(true)
    onTestFinished(() => stderr.mockRestore())
    const credential = readFileSync(credentialFile, "utf8").trim()
    const nowhere = join(lab.cluster.layout.directory, "none")
    const cluster = lab.cluster.layout.name
    await copyReceivers({ url: witnessUrl, cluster, credential }, { "runtime-dir": nowhere, config: nowhere })
    expect(stderr.mock.calls.join()).toContain("could not check whether the nodes have alert receivers")

    // As after a command that was interrupted before it copied anything.
    await alerts(lab, ["remove", "webhook", ...onlyAtWitness])
    await addWitness()
    expect(await receivers()).toHaveLength(2)
  })
})
