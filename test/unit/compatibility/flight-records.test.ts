/** Flight records of released versions: they are read, converted and replayed by the core of this version. */
import { readFileSync } from "node:fs"
import { join } from "node:path"
import { brotliDecompressSync } from "node:zlib"
import { describe, expect, it } from "vitest"
import { flightLines } from "../../../node-agent/cli/blackbox/screen.ts"
import { withoutKeys } from "../../../node-agent/core/link/session-state.ts"
import type { NodeState } from "../../../node-agent/core/state.ts"
import { parseFlightRecord } from "../../../node-agent/host/flight/record.ts"
import { replay } from "../../../node-agent/host/flight/replay.ts"
import { nodeId, serviceName, siteId, ticketName } from "../../../protocol/units.ts"
import { runSeed } from "../../simulation/faults/run.ts"
import { harshFaults } from "../../simulation/faults/tables.ts"
import { World } from "../../simulation/world/world.ts"
import { accepted } from "../../support/config-builder.ts"
import { configOf } from "../../support/layouts.ts"
import { released } from "./released.ts"
import { misfits, type Shape, ShapeBuilder } from "./state-shape.ts"

const names = ["right-lost.flight", "north.flight.br", "states.flight.br"] as const

function recordOf(name: (typeof names)[number]) {
  const bytes = readFileSync(join(released, "flight-records", name))
  return accepted(parseFlightRecord(name.endsWith(".br") ? brotliDecompressSync(bytes) : bytes))
}

/** States of nodes of this version in random simulations. Each is seen as it is at that moment. */
function shapeOfThisVersion(): Shape {
  const states = new ShapeBuilder()
  const { event } = World.prototype
  const seen = new Map<NodeState, string>()
  let steps = 0
  World.prototype.event = function (this: World, id, happened) {
    event.call(this, id, happened)
    const node = this.hosts.get(id)?.node
    if (node === undefined) return
    steps += 1
    const phases = [...node.activations.values()].map(({ phase }) => phase)
    const acts = node.view?.memo.acts.map(({ kind }) => kind) ?? []
    const { membership } = node
    const isSending = membership.kind === "commit" && membership.sending !== undefined
    const now = [membership.kind, isSending, ...phases, ...acts].join()
    if (seen.get(node) === now && steps % 200 !== 0) return
    seen.set(node, now)
    states.add(asRecorded(node))
  }
  for (const seed of [1, 2, 3]) runSeed({ seed, duration: 30_000, until: "violation", table: harshFaults })
  addWaitingForMemo(states)
  World.prototype.event = event
  return states.shape
}

/** A site that needs the witness gets commands and gives its ticket away. Both wait for the memo, for a moment only. */
function addWaitingForMemo(states: ShapeBuilder): void {
  const world = new World(configOf("2x2"), { seed: 1 })
  world.start()
  world.run(15_000)
  const [owner = nodeId(1)] = world.active("ledger")
  world.kill(owner === 1 ? 2 : 1)
  world.run(15_000)
  const service = serviceName("ledger")
  world.command(owner, { kind: "service-move", service, to: nodeId(owner) })
  world.command(owner, { kind: "service-stop", service })
  world.command(owner, { kind: "ticket-move", ticket: ticketName("main"), to: siteId("south") })
  for (let past = 0; past < 10_000; past++) {
    world.run(1)
    const node = world.hosts.get(owner)?.node
    if ((node?.view?.memo.acts.length ?? 0) > 0 && node !== undefined) states.add(asRecorded(node))
  }
}

/** Parts of a state that have a format of their own, in which what is missing or unknown is allowed. */
const apart = [
  /^state\.durable\.state\./,
  /^state\.(recent|unsent)\[\]/,
  // It has the reasons for which datagrams were dropped so far.
  /^state\.dropped\./,
  /^state\.configuration\.\w+\.config\./,
  // Agents of version 0.1.0 take another ring key only when they start.
  /^state\.rotation\.keys /,
  // Its summaries name no start.
  /^state\.startId /,
  // Only witnesses since 0.5.0 send it, and only while they have no document.
  /^state\.configuration\.registered\.undocumented /,
  // An operator's command of then has no words about what it leads to.
  /^state\.operator\.requests\[\]\.consequences?\b/,
  /^state\.(ring\.log|left\.messages)\[\]\.parsed/,
  /\.environment\./,
]

const asRecorded = (node: NodeState): unknown => ({
  ...node,
  kinds: undefined,
  readConfiguration: undefined,
  sessions: withoutKeys(node.sessions),
})

describe("a flight record of version 0.1.0", () => {
  it("[H17] is converted to states that have all that states of this version have", () => {
    const shape = shapeOfThisVersion()
    const found = names.flatMap((name) =>
      recordOf(name).segments.flatMap(({ state }) => misfits(state(), shape)),
    )
    expect([...new Set(found)].filter((misfit) => !apart.some((each) => each.test(misfit)))).toEqual([])
  })

  it("[H17] is shown", () => {
    const [heading, ...lines] = flightLines(recordOf("right-lost.flight"))
    expect(heading).toBe("golden  node a1, kept 2026-12-18T16:22:39.410Z (right-lost), 343 steps")
    expect(lines.length).toBeGreaterThan(343)
  })

  it.each(names)("[H17] is replayed to its end: %s", (name) => {
    const record = recordOf(name)
    const { steps, differences } = replay(record)
    expect(steps).toBe(record.segments.reduce((sum, segment) => sum + segment.steps.length, 0))
    expect(differences.filter(({ what }) => what.includes("breaks"))).toEqual([])
  })

  it("[H17] replayed differs by what this version does on purpose", () => {
    const { differences } = replay(recordOf("right-lost.flight"))
    const words = /^(log\.fields|post-summary\.summary\.events\[\])\.(detail|reason)$/
    const found = differences.filter(({ what }) => !words.test(what))
    expect(found.map(({ what }) => what)).toEqual([
      // Ring sequences are reserved during the start, and no longer for the first ring (R8.4).
      "health-sampled gives persist instead of nothing",
      // The release greets nodes of its previous protocol version as well.
      "persisted gives send instead of send, send",
      "deadline-reached gives send instead of send, send",
      // The replay waits for the earlier reservation, so it installs and announces the first ring at other steps.
      "deadline-reached gives nothing instead of log, persist, log",
      "persisted gives log, log, log instead of log",
      "deadline-reached gives log, log, post-summary instead of nothing",
      "deadline-reached gives nothing instead of log, log, post-summary",
      // It stores that the witness is too old for a forced quorum.
      "witness-replied gives persist, persist, log, persist instead of persist, log, persist",
      // A summary says which nodes reach the witness.
      "post-summary.summary.state.nodes[].uplink",
      // A summary says which other sites are heard (W16).
      "post-summary.summary.state.hears",
      // It also says which of them reach the witness (A2).
      "post-summary.summary.state.answered",
      // A lease file that is not renewed soon is written again, because rates of clocks change (Q6).
      "deadline-reached gives send, write-lease instead of send, send",
      // Posts back off after 40 failures (W17.6).
      "deadline-reached gives nothing instead of post-summary",
    ])
  })
})
