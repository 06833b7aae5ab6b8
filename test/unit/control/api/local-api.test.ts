import { existsSync, rmSync } from "node:fs"
import { get, type IncomingMessage } from "node:http"
import { join } from "node:path"
import { json } from "node:stream/consumers"
import { describe, expect, it, onTestFinished } from "vitest"
import { fetchStatus } from "../../../../node-agent/cli/agent-client.ts"
import { parseCommand } from "../../../../node-agent/control/api/command-schema.ts"
import { apiSocketPath, LocalApi } from "../../../../node-agent/control/api/local-api.ts"
import { monotonicNow } from "../../../../node-agent/host/kernel/clock.ts"
import { statusOf } from "../../../../node-agent/status/report/status.ts"
import { judge } from "../../../../node-agent/status/verdict/verdict.ts"
import { after, millis } from "../../../../protocol/units.ts"
import { configOf } from "../../../support/layouts.ts"
import { at, nodeInView } from "../../core/node-builder.ts"
import { temporaryDirectory } from "../fixtures.ts"

it("listens again after a program has removed its socket, or the whole directory", async () => {
  const directory = join(temporaryDirectory(), "run")
  const api = new LocalApi(
    () => undefined,
    () => undefined,
  )
  onTestFinished(() => api.close())
  const path = apiSocketPath(directory)
  for (const removed of [path, directory]) {
    await api.listen(path)
    rmSync(removed, { recursive: true })
  }
  await api.listen(path)
  expect(existsSync(path)).toBe(true)
  await expect(fetchStatus(directory)).rejects.toThrow("the agent is starting")
})

it("a status that is asked for just after a restart of the control process is answered", async () => {
  const directory = temporaryDirectory()
  const api = new LocalApi(
    () => undefined,
    () => undefined,
  )
  onTestFinished(() => api.close())
  api.send = () =>
    setImmediate(() => {
      api.status = {
        unprovedStops: () => [],
        at: 0,
        status: { node: { name: "a1" }, services: [] },
        host: {},
      } as never
    })
  await api.listen(apiSocketPath(directory))
  expect((await fetchStatus(directory)).status.node.name).toBe("a1")
})

describe("a status that is recent", () => {
  const healthy = statusOf(nodeInView(configOf("1x3"), [1, 2, 3]), at(1200))

  /** The real-time process is a stand-in that answers only the given kinds of message. */
  async function agentWith(lease: number, answers: readonly string[]) {
    const directory = temporaryDirectory()
    const api = new LocalApi(
      () => undefined,
      () => undefined,
    )
    onTestFinished(() => api.close())
    const voice = { ...healthy.rights.voice, remaining_ms: lease }
    const status = { ...healthy, rights: { ...healthy.rights, ring_lease_ms: lease, voice } }
    const report = (): void => {
      api.status = {
        unprovedStops: () => [],
        at: monotonicNow(),
        status,
        host: { gate: { kind: "none" } },
      } as never
    }
    api.send = (message) => {
      if (!answers.includes(message.kind)) return
      if (message.kind === "probe") api.answered(message.request, { kind: "done", message: "" })
      else setImmediate(report)
    }
    await api.listen(apiSocketPath(directory))
    report()
    return { report, api, hangs: async () => judge(await fetchStatus(directory)).kind === "hangs" }
  }

  it("is out of date if the real-time process is silent beyond its lease, until it reports", async () => {
    const { hangs, report, api } = await agentWith(45, [])
    expect([await hangs(), await hangs()]).toEqual([true, true])
    api.send = () => setImmediate(report)
    report()
    expect(await hangs()).toBe(false)
  })

  it("is asked for again although it was confirmed, because a confirmation has no new measurements", async () => {
    const { hangs, api } = await agentWith(45, ["probe"])
    api.status = { ...api.status, at: after(monotonicNow(), millis(-5_000)) } as never
    api.confirm(monotonicNow())
    expect(await hangs()).toBe(true)
  })

  it.each([
    ["answers the probe", 45, ["probe", "status-wanted"]],
    ["misses the probe, but reports", 45, ["status-wanted"]],
    ["is silent within its lease", 60_000, []],
  ])("is valid if the real-time process %s", async (_, lease, answers) => {
    expect(await (await agentWith(lease, answers)).hangs()).toBe(false)
  })
})

describe("an operator's command", () => {
  it.each([
    { kind: "service-start", service: "ledger" },
    { kind: "service-stop", service: "ledger" },
    { kind: "service-automatic", service: "ledger" },
    { kind: "service-manual", service: "ledger" },
    { kind: "service-cleanup", service: "ledger" },
    { kind: "service-move", service: "ledger", to: 3 },
    { kind: "service-accept-loss", service: "ledger", node: 3 },
    { kind: "ticket-move", ticket: "main", to: "b" },
    { kind: "node-standby", node: 3 },
    { kind: "node-online", node: 3 },
    { kind: "maintenance-on" },
    { kind: "maintenance-off", service: "ledger" },
    { kind: "witness-accept" },
  ])("is read as it is written: $kind", (command) => {
    expect(parseCommand(JSON.stringify({ ...command, more: 1 }))).toEqual(command)
  })

  it("to confirm fencing leaves the incarnation to the core", () => {
    expect(parseCommand('{"kind":"fence-confirm","node":3,"incarnation":9}')).toEqual({
      kind: "fence-confirm",
      node: 3,
      incarnation: undefined,
    })
  })

  it.each([
    "",
    "null",
    "[]",
    "7",
    "{}",
    '{"kind":"exit"}',
    '{"kind":"service-start"}',
    '{"kind":"service-start","service":""}',
    '{"kind":"service-start","service":7}',
    '{"kind":"service-move","service":"ledger","to":"b"}',
    '{"kind":"service-move","service":"ledger","to":0}',
    '{"kind":"ticket-move","ticket":"main"}',
    '{"kind":"node-standby","node":"a1"}',
    '{"kind":"node-online"}',
    '{"kind":"maintenance-on","service":7}',
    '{"kind":"fence-confirm","node":1.5}',
    '{"kind":"fence-confirm","node":65536}',
  ])("is refused if it is not a command: %s", (text) => {
    expect(parseCommand(text)).toBeUndefined()
  })
})

it.each([0, 500, 1_201])("a history of %i entries is answered whole", async (length) => {
  const api = new LocalApi(
    () => undefined,
    () => undefined,
  )
  onTestFinished(() => api.close())
  const entries = Array.from({ length }, (_, at_ms) => ({ at_ms }))
  api.historySince = async () => entries as never
  const socketPath = apiSocketPath(temporaryDirectory())
  await api.listen(socketPath)
  const response = await new Promise<IncomingMessage>((resolve) =>
    get({ socketPath, path: "/v1/history" }, resolve),
  )
  expect(await json(response)).toEqual({ entries })
})
