/** The operator commands against the agent's real local API, with a core that only records requests. */
import { PassThrough } from "node:stream"
import { describe, expect, it, onTestFinished, vi } from "vitest"
import type { Command } from "../../../node-agent/cli/command-line/parse.ts"
import { fence, maintenance, node, service, ticket } from "../../../node-agent/cli/operator/commands.ts"
import { witness } from "../../../node-agent/cli/witness/witness.ts"
import { apiSocketPath, LocalApi } from "../../../node-agent/control/api/local-api.ts"
import type { CommandResult } from "../../../node-agent/core/step/effects.ts"
import type { OperatorCommand } from "../../../node-agent/core/step/events.ts"
import { monotonicNow } from "../../../node-agent/host/kernel/clock.ts"
import { CommandFailure } from "../../../node-agent/host/output.ts"
import type { HostStatus } from "../../../node-agent/status/report/host-status.ts"
import type { NodeStatus } from "../../../node-agent/status/report/status.ts"
import { temporaryDirectory } from "../control/fixtures.ts"

const status = {
  cluster: "lab",
  node: { id: 1, name: "a1" },
  peers: [{ id: 2, name: "a2" }],
  witness: {},
  configuration: { version: 7 },
  sites: [{ name: "north" }, { name: "south" }],
  services: [{ name: "ledger", ticket: "main" }],
} as unknown as NodeStatus

async function agent(result: CommandResult = { kind: "done", message: "done" }, more: object = {}) {
  const directory = temporaryDirectory()
  const asked: OperatorCommand[] = []
  const api = new LocalApi(
    (request, command) => {
      asked.push(command)
      api.answered(request, result)
    },
    () => undefined,
  )
  api.status = {
    at: monotonicNow(),
    status: { ...status, ...more },
    host: {} as HostStatus,
    unprovedStops: () => [],
  }
  await api.listen(apiSocketPath(directory))
  onTestFinished(() => api.close())
  const write = vi.spyOn(process.stdout, "write").mockReturnValue(true)
  onTestFinished(() => write.mockRestore())
  const run = (command: Command, words: readonly string[]) =>
    command.run([...words, "--runtime-dir", directory])
  return { asked, run, api, write }
}

describe("an operator command asks the core for", () => {
  it.each<[Command, string, OperatorCommand | object]>([
    [service, "start ledger", { kind: "service-start", service: "ledger" }],
    [service, "stop ledger", { kind: "service-stop", service: "ledger" }],
    [service, "auto ledger", { kind: "service-automatic", service: "ledger" }],
    [service, "manual ledger", { kind: "service-manual", service: "ledger" }],
    [service, "cleanup ledger", { kind: "service-cleanup", service: "ledger" }],
    [service, "move ledger a2", { kind: "service-move", service: "ledger", to: 2 }],
    [service, "move ledger 2", { kind: "service-move", service: "ledger", to: 2 }],
    [service, "accept-loss ledger a2 --yes", { kind: "service-accept-loss", service: "ledger", node: 2 }],
    [node, "standby a2", { kind: "node-standby", node: 2 }],
    [node, "online a1", { kind: "node-online", node: 1 }],
    [maintenance, "on --this-site", { kind: "maintenance-on", service: undefined, isLocal: true }],
    [maintenance, "on", { kind: "maintenance-on", service: undefined }],
    [maintenance, "off ledger", { kind: "maintenance-off", service: "ledger" }],
    [ticket, "move main south", { kind: "ticket-move", ticket: "main", to: "south" }],
    [fence, "confirm a2 --yes", { kind: "fence-confirm", node: 2 }],
    [witness, "accept", { kind: "witness-accept" }],
  ])("%# %s", async (command, words, expected) => {
    const { asked, run } = await agent()
    expect(await run(command, words.split(" "))).toBe(0)
    expect(asked).toEqual([expected])
  })
})

describe("an accepted order says what will happen", () => {
  it.each<[Command, string, string, RegExp]>([
    [
      service,
      "move ledger a2",
      "service-move is ordered",
      /ledger will run on a2, and will fail back.*--once/,
    ],
    [
      service,
      "move ledger a2 --once",
      "service-move is ordered",
      /^order accepted: ledger will run on a2\n$/,
    ],
    [service, "move ledger a2 --once", "ticket-move is ordered", /will move with its ticket to a2\n$/],
    [node, "standby a2", "node-standby is ordered; not stored on a1", /a2 is in standby.*; not stored on a1/],
    [ticket, "move main south", "ticket-move is ordered", /will move to site south/],
    [service, "stop ledger --json", "service-stop is ordered", /"message": "service-stop is ordered"/],
    [service, "stop ledger", "another answer", /^another answer\n$/],
  ])("%# %s", async (command, words, message, expected) => {
    const { run, write } = await agent({ kind: "done", message }, { outlook: [] })
    await run(command, words.split(" "))
    expect(write.mock.calls.map(([text]) => text).join("")).toMatch(expected)
  })
})

describe("an operator command fails without asking the core", () => {
  it.each<[Command, string, RegExp]>([
    [service, "move ledger a9", /^a9: not a node of cluster lab, which has a1, a2$/],
    [service, "move ledger south", /use `quorumbeat ticket move main south`$/],
    [node, "standby south", /^south: not a node of cluster lab/],
    [
      fence,
      "confirm a2",
      /^if a2 still runs a service, that service will run twice; if you are sure, add --yes$/,
    ],
    [fence, "confirm a9 --yes", /^a9: not a node/],
  ])("%# %s", async (command, words, message) => {
    const { asked, run } = await agent()
    const failure = await run(command, words.split(" ")).catch((cause) => cause)
    expect(failure).toBeInstanceOf(CommandFailure)
    expect(failure).toMatchObject({ status: 2, message: expect.stringMatching(message) })
    expect(asked).toEqual([])
  })
})

it("[W23] a restored witness is accepted without a node only after a confirmation that names the danger", async () => {
  const { asked, run } = await agent(undefined, { witness: { reason: "restored" } })
  await expect(run(witness, ["accept"])).rejects.toThrow(/does not reach a2.* run twice .* version 7/)
  expect(asked).toEqual([])
  expect(await run(witness, ["accept", "--yes"])).toBe(0)
})

it("[LC7] a node with an outdated file accepts the witness only after a confirmation", async () => {
  const services = [{ name: "ledger", reason_code: "configuration-outdated" }]
  const { asked, run } = await agent(undefined, { services, peers: [] })
  await expect(run(witness, ["accept"])).rejects.toThrow(/newer configuration.* run twice .* add --yes/)
  expect(asked).toEqual([])
  expect(await run(witness, ["accept", "--yes"])).toBe(0)
})

it("a refusal ends the command with status 1 and the reason", async () => {
  const { run } = await agent({ kind: "refused", reason: "no-quorum", message: "not now" })
  const failure = await run(service, ["start", "ledger"]).catch((cause) => cause)
  expect(failure).toMatchObject({ status: 1, message: "refused (no-quorum): not now" })
})

it.each([
  ["the same ring", "2.2.1", 4, true],
  ["another ring", "2.4.1", 4, false],
  ["another grant of the ticket", "2.2.1", 6, false],
])("`fence confirm` checks the membership again after its prompt: %s", async (_, id, epoch, isSent) => {
  const { asked, run, api } = await agent()
  const setStatus = (id: string, epoch: number): void => {
    const more = { ring: { id }, rights: { mandates: [{ ticket: "main", held: true, epoch }] } }
    api.lookAgain = () =>
      void Object.assign(api.status ?? {}, { at: monotonicNow(), status: { ...status, ...more } })
  }
  const keyboard = Object.assign(new PassThrough(), { isTTY: true })
  const stdin = vi.spyOn(process, "stdin", "get").mockReturnValue(keyboard as unknown as typeof process.stdin)
  const { isTTY } = process.stdout
  process.stdout.isTTY = true
  onTestFinished(() => {
    stdin.mockRestore()
    process.stdout.isTTY = isTTY
  })
  setStatus("2.2.1", 4)
  // The prompt starts to read.
  keyboard.once("resume", () => {
    setStatus(id, epoch)
    keyboard.write("y\n")
  })
  const outcome = run(fence, ["confirm", "a2"])
  if (isSent) await outcome
  else await expect(outcome).rejects.toThrow("the situation has changed since the question was asked")
  expect(asked).toEqual(isSent ? [{ kind: "fence-confirm", node: 2 }] : [])
})
