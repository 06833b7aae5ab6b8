/**
 * Guards whose absence would take several rare faults at once to show as a split brain, and rules that only save time.
 * These schedules look at the coordinator's state, and some put it into the dangerous one directly.
 */
import { isGivenBack } from "../../../node-agent/core/ticket/giving-back.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { instant, millis, serviceName, ticketName } from "../../../protocol/units.ts"
import { restTtl } from "../../../protocol/witness/lease.ts"
import { accepted, parse, sitesOf, witness } from "../../support/config-builder.ts"
import type { Schedule } from "../schedules.ts"
import { longAlone, newCluster, on, Watched, withBriefVotes } from "./watched.ts"

const main = ticketName("main")

function ticketAt(world: Watched) {
  const state = world.core(1).tickets.get(main)
  if (state === undefined) throw new Error("n1 lacks the ticket")
  return state
}

/** The order was delivered, and the idle claim has not reached the witness. */
function ordered(config: ClusterConfig): Watched {
  const world = longAlone(config)
  world.heal()
  world.runUntil(() => ticketAt(world).rest?.usedUntil !== undefined, 3_000)
  world.cut("north", "@witness")
  world.run(500)
  if (!isGivenBack(world.core(1), ticketAt(world))) throw new Error("the vote was not given back")
  return world
}

const staleOrder = (world: Watched) =>
  isGivenBack(world.core(1), ticketAt(world)) ? "the order still counts" : undefined

/** n1 and n2 restart with a file that lacks n3, which is cut off with the vote. Later the WAN returns. */
function afterRemoval(
  meanwhile?: (world: Watched) => void,
  check?: (world: Watched) => string | undefined,
): string | undefined {
  const config = accepted(parse({ ...sitesOf({ north: 3, south: 1 }), witness, ...newCluster }))
  const world = longAlone(config)
  world.isolate(3)
  world.powerOff(1, 2)
  for (const id of [1, 2])
    world.host(id).config = { ...config, nodes: config.nodes.filter((node) => node.id !== 3) }
  world.start(1, 2)
  world.run(3_000)
  meanwhile?.(world)
  world.join("north", "south")
  world.run(10_000)
  return world.isBack(1_000) ?? check?.(world)
}

export const guardSchedules = {
  "order-of-old-ring": on("2x3", (config) => {
    const world = ordered(config)
    world.powerOff(3)
    world.run(1_000)
    return staleOrder(world)
  }),
  "tag-repeated": on("2x1", (config) => {
    const world = ordered(config)
    const node = world.core(1)
    const again = [...node.witness.watches].map(
      ([name, watch]) => [name, { ...watch, since: node.steppedAt }] as const,
    )
    Object.assign(node, { witness: { ...node.witness, watches: new Map(again) } })
    return staleOrder(world)
  }),
  "word-of-witness": on("2x1", (config) => {
    const world = longAlone(config)
    const [node, state] = [world.core(1), ticketAt(world)]
    const until = instant(node.steppedAt + 30_000)
    const word = {
      voter: "@witness",
      service: serviceName("ledger"),
      epoch: state.epoch,
      number: "1",
      counts: true,
      until,
    }
    Object.assign(node, { tickets: new Map([[main, { ...state, words: [word] }]]) })
    world.heal()
    world.run(3_000)
    return ticketAt(world).words?.length ? "the word outlasts the vote" : undefined
  }),
  "removed-by-file": on("2x3", () => afterRemoval()),
  "removed-and-restarted": on("2x3", () =>
    afterRemoval((world) => {
      world.powerOff(1, 2)
      world.start(1, 2)
    }),
  ),
  /** The coordinator has not seen the old file, like a node that was added with the new one. */
  "removed-unnoticed": on("2x3", () =>
    afterRemoval((world) => {
      world.powerOff(1, 2)
      const host = world.host(1)
      host.disk = host.disk && { ...host.disk, votesChanged: undefined }
      world.start(1, 2)
    }),
  ),
  "removed-long-ago": on("2x3", () =>
    afterRemoval(
      (world) => world.run(70_000),
      (world) => (world.entryTtl === restTtl ? undefined : "the vote is still kept"),
    ),
  ),
  "lease-was-longer": on(
    "1x2",
    (config) => {
      const world = new Watched(config)
      const node = world.core(1)
      Object.assign(node, {
        configuration: {
          ...node.configuration,
          longest: { ...node.configuration.longest, lease: millis(9_000) },
        },
      })
      world.powerOff(2)
      world.run(2_000)
      const ttl = world.arbiter.leases[`voice:${node.self.site}`]?.ttl ?? 0
      return ttl > 9_000 ? undefined : `the old lease outlasts a vote of ${ttl} ms`
    },
    withBriefVotes("always"),
  ),
  "second-flap": on("2x1", (config) => {
    const world = longAlone(config)
    world.heal()
    world.run(3_000)
    world.cut("north", "south")
    world.run(3_000)
    world.heal()
    world.run(15_000)
    return world.entryTtl > restTtl ? undefined : "each flap costs two posts"
  }),
  /** South's claim outlasts its time limit, because the witness falls silent just then. */
  "claim-without-rival": on("2x1", (config) => {
    const world = new Watched(config)
    world.powerOff(1)
    world.run(3_300)
    world.cut("south", "@witness")
    const standsBack = world.runUntil(() => world.core(2).tickets.get(main)?.holdOff !== undefined, 10_000)
    return standsBack ? "south stood back" : undefined
  }),
  /** South does not hear north, and gets no vote from the witness. Its requests still bind north's vote. */
  "deaf-claimant": on("2x1", (config) => {
    const world = new Watched(config)
    const { receive } = world.witness
    world.witness.receive = (summary, ...rest) =>
      receive(summary.node === 2 ? { ...summary, claims: [] } : summary, ...rest)
    world.cuts.add("1>2")
    world.cut(1, "@witness")
    world.run(10_000)
    world.join(1, "@witness")
    return world.isBack(30_000)
  }),
  "lease-waited-out": on(
    "1x2",
    (config) => {
      const world = new Watched(config)
      world.powerOff(2)
      world.run(5_000)
      world.powerOff(1)
      world.start(2)
      return world.isBack(7_500)
    },
    withBriefVotes("always"),
  ),
  "post-timed-out": on("2x1", (config) => {
    const world = longAlone(config)
    const before = world.core(1).witness.counter
    world.cut("north", "@witness")
    world.run(15_000)
    return world.core(1).witness.counter - before >= 6 ? undefined : "posts pause after their timeout"
  }),
} as const satisfies Readonly<Record<string, Schedule>>
