import { describe, expect, test } from "vitest"
import { createRandom } from "../../../../../node-agent/core/step/random.ts"
import { registrationOf } from "../../../../../protocol/configuration/registration.ts"
import { incarnation, nodeId, wallTime } from "../../../../../protocol/units.ts"
import type { Summary } from "../../../../../protocol/witness/summaries.ts"
import { newRecord, receive, type WitnessRecord } from "../../../../../worker/cluster/record.ts"
import { recalled } from "../../../../../worker/cluster/watch/sites.ts"
import { parseConfiguration } from "../../../../../worker/portable/arbiter/configuration.ts"
import { describePage, SimulatedReceiver } from "../../../../simulation/paging/receiver.ts"
import { PagingWitness } from "../../../../simulation/paging/witness.ts"
import { configOf } from "../../../../support/layouts.ts"

const config = configOf("1x2")

interface Sender extends Pick<Summary, "start" | "alone" | "reclaims"> {
  readonly node: number
  /** Incarnations of the members of its view, by node. */
  readonly members: Readonly<Record<number, number>>
}

/** A witness that hibernates after each post, so that it knows only what it has stored. */
function sleepyWitness() {
  const parsed = parseConfiguration(JSON.stringify({ ...registrationOf(config), preferred_nodes: [] }))
  if (parsed.kind === "error") throw new Error(parsed.error.detail)
  let record: WitnessRecord = newRecord("w", wallTime(0))
  let counter = 0
  const events: string[] = []
  const post = (second: number, sender: Sender) => {
    counter += 1
    const receipt = receive(parsed.value, record, [summaryOf(sender, counter)], wallTime(1_000 * second))
    events.push(...receipt.events.map(({ kind }) => kind).filter((kind) => kind.startsWith("node-cop")))
    const stored = receipt.storing === "required" ? JSON.parse(JSON.stringify(receipt.record)) : record
    record = { ...stored, watch: recalled(stored.watch) }
    const [outcome] = receipt.outcomes
    const answer = outcome?.kind === "reply" ? (outcome.reply.barred ? "barred" : "taken") : outcome?.reason
    return { answer, storing: receipt.storing }
  }
  return { post, events }
}

function summaryOf({ node, members, ...flags }: Sender, counter: number): Summary {
  const nodes = Object.entries(members).map(([id, number]) => {
    return { node: nodeId(Number(id)), state: "alive", incarnation: incarnation(number) } as const
  })
  const own = { node: nodeId(node), incarnation: incarnation(members[node] ?? 0) }
  const [site] = config.sites
  if (site === undefined) throw new Error("no site")
  return {
    ...{ cluster: config.name, site: site.name, ...own, counter, ...flags, challenge: "w" },
    configuration: { version: config.version, checksum: config.checksum },
    view: {
      ring: { sequence: 1, representative: own.node, incarnation: own.incarnation },
      members: nodes.map((each) => each.node),
    },
    state: { voice: "held", tickets: [], nodes, services: [] },
    ...{ events: [], highest: [], claims: [] },
  }
}

const pair: Sender = { node: 1, start: 1, members: { 1: 5, 2: 5 } }
const survivor: Sender = { node: 2, start: 2, members: { 2: 5 } }
const copy: Sender = { node: 2, start: 3, alone: true, members: { 2: 6 } }

describe("a witness that hibernates between posts", () => {
  test.each([4, 5, 6])(
    "[CP3] [CP4] refuses a copy with incarnation %i, and alerts until it is gone",
    (number) => {
      const { post, events } = sleepyWitness()
      for (let second = 0; second < 300; second += 2) {
        if (second % 30 === 0) post(second, pair)
        expect(post(second + 1, { ...copy, members: { 2: number } }).answer).toBe("barred")
      }
      expect(events).toEqual(["node-copied"])
      for (let second = 300; second <= 390; second += 30) post(second, pair)
      expect(events).toEqual(["node-copied", "node-copy-gone"])
      expect(post(420, pair).storing).toBe("not-needed")
    },
  )

  test("[CP4] raises no alert for a restart that overtakes a post of the old ring", () => {
    const { post, events } = sleepyWitness()
    post(0, pair)
    post(10, copy)
    post(11, pair)
    post(12, { ...pair, members: { 1: 5, 2: 6 } })
    post(42, { ...pair, members: { 1: 5, 2: 6 } })
    expect(post(43, { ...survivor, start: 3, members: { 2: 6 } }).answer).toBe("taken")
    expect(events).toEqual([])
  })

  test("[CP5] gives a member its place back from the copy of an older agent, which stays refused", () => {
    const { post, events } = sleepyWitness()
    const older: Sender = { node: 2, members: { 2: 6 } }
    post(0, pair)
    expect(post(10, older).answer).toBe("taken")
    post(30, pair)
    post(32, older)
    post(35, pair)
    expect(events).toEqual(["node-copied"])
    expect(post(36, older).answer).toBe("counter-not-rising")
    expect(post(37, survivor).answer).toBe("taken")
    expect(post(38, older).answer).toBe("counter-not-rising")
  })

  test("[CP4] [CP6] alerts when a lone node is outnumbered, and takes it back on an operator's word", () => {
    const { post, events } = sleepyWitness()
    post(0, survivor)
    post(1, copy)
    for (const second of [2, 10, 200]) expect(post(second, survivor).answer).toBe("counter-not-rising")
    expect(events).toEqual(["node-copied"])
    expect(post(201, { ...survivor, reclaims: true }).answer).toBe("taken")
    expect(post(202, survivor).answer).toBe("taken")
    expect(events).toEqual(["node-copied", "node-copy-gone"])
  })
})

test("[CP4] the incident lasts while the witness knows of the copy, although a new view lists it late", () => {
  const receiver = new SimulatedReceiver(createRandom(1), () => undefined)
  const witness = new PagingWitness(config, newRecord("w", wallTime(0)), receiver)
  const listed = { kind: "node-copied", subject: "n2", text: "", since_ms: 0, lasting: true }
  const told: string[] = []
  for (let second = 0; second < 300; second += 2) {
    const now = wallTime(1_000 * second)
    // The copy is shut down after a minute. The members then form a view that has not heard of it yet.
    const isListed = (second >= 10 && second < 60) || (second >= 120 && second < 130)
    const problems = { open: isListed ? [listed] : [], complete: true, outages: [], impact: "" }
    witness.receive({ ...summaryOf(pair, second + 1), problems }, now)
    if (second < 60) witness.receive(summaryOf(copy, second + 1), now)
    witness.page(now)
    if (second === 130) told.push(...receiver.received.map(describePage))
  }
  expect(told).toEqual(["trigger: node-copied node n2"])
  expect(receiver.received.map(describePage)).toEqual([...told, "resolve: node-copied node n2"])
})

test.each([
  { ahead: 1, document: "sealed", alone: true, isAnswered: true },
  { ahead: 0, document: "sealed", alone: true, isAnswered: false },
  { ahead: 1, document: undefined, alone: true, isAnswered: true },
  { ahead: 0, document: undefined, alone: true, isAnswered: false },
  { ahead: 1, document: "sealed", alone: undefined, isAnswered: false },
] as const)("[W5] an old post is answered only to tell a lone start of a newer file: %o", (row) => {
  const { ahead, document, alone, isAnswered } = row
  const parsed = parseConfiguration(JSON.stringify({ ...registrationOf(config), preferred_nodes: [] }))
  if (parsed.kind === "error") throw new Error(parsed.error.detail)
  const stored = { ...parsed.value, version: config.version + ahead, document }
  const { record } = receive(stored, newRecord("w", wallTime(0)), [summaryOf(survivor, 9)], wallTime(0))
  const restored = summaryOf({ node: 2, start: 4, members: { 2: 3 }, ...(alone && { alone }) }, 1)
  const receipt = receive(stored, record, [restored], wallTime(1_000))
  expect(receipt.record.lastDocuments).toEqual(record.lastDocuments)
  expect(receipt.outcomes).toMatchObject([
    isAnswered
      ? {
          kind: "reply",
          reply: { barred: true, configuration: { grown: true, ...(document && { document }) } },
        }
      : { kind: "refused", reason: "counter-not-rising" },
  ])
})
