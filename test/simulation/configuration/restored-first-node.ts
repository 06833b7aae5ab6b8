/** The first node is reverted to a snapshot from the time when it was the only one (SPEC LC32, LC33). */

import { nodeId } from "../../../protocol/units.ts"
import { accepted, type Plain, parse, witness } from "../../support/config-builder.ts"
import { change, changeableWorld, cluster, install } from "../../support/configurations.ts"
import { patch } from "../../support/removed-rules.ts"
import { answerStrangers } from "../force/strangers.ts"
import type { Mutation } from "../mutations.ts"
import { ledger } from "../replicas/setup.ts"
import type { World } from "../world/world.ts"

export interface Restore {
  readonly seed: number
  /** A pair with a witness, by live changes. Or three nodes without a witness, by files that keep version 1. */
  readonly grownBy: "live changes" | "files"
  readonly state: "old" | "lost"
  /** How long the machine was off, in ms. */
  readonly away: number
  /** How long the grown cluster ran before, in ms. */
  readonly ran?: number
}

const alone = ({ grownBy }: Restore): Plain => cluster(1, 1, grownBy === "files" ? {} : { witness })

function grownLive(world: World): World {
  const [first, second] = cluster(2, 2).node as readonly Plain[]
  const joining = { ...cluster(2, 2), node: [{ ...first, votes: 2 }, second] }
  change(world, 1, joining)
  install(world, joining, 2)
  world.start(2)
  world.run(10_000)
  change(world, 1, cluster(2, 3))
  return world
}

function started(file: Plain, seed: number): World {
  const world = changeableWorld(file, seed)
  world.start()
  world.run(10_000)
  return world
}

/** n1 is off and reverted, another node runs the service, and n1 cannot reach the witness. */
export function reverted(restore: Restore): World {
  const { seed, grownBy, state, away, ran = 10_000 } = restore
  const first = started(alone(restore), seed)
  const snapshot = first.snapshot(1, ledger)
  const world = grownBy === "files" ? started(cluster(3, 1, {}), seed) : grownLive(first)
  answerStrangers(world)
  world.run(ran)
  world.revert(snapshot, "data-and-state")
  if (state === "lost") world.loseDisk(1)
  world.host(1).config = accepted(parse(alone(restore)))
  world.cut(1, "@witness")
  if (!world.runUntil(() => world.active(ledger).length === 1, 60_000)) throw new Error("no failover")
  world.run(away)
  return world
}

export const runsOnFirst = (world: World): boolean => world.active(ledger).includes(nodeId(1))

/** What went wrong within a minute, in which n1 must start nothing. */
export function faultOfReturn(world: World): string | undefined {
  return world.runUntil(() => runsOnFirst(world), 60_000) ? "n1 started the service" : world.violations[0]
}

const usual: Restore = { seed: 1, grownBy: "live changes", state: "old", away: 10_000 }

/** Plays the course at every phase of the other nodes' hellos. */
function atEveryPhase(restore: Restore, play: (world: World) => string | undefined) {
  const aways = [10_000, 10_400, 10_800, 11_200, 11_600]
  return () => aways.map((away) => play(reverted({ ...restore, away }))).find((fault) => fault !== undefined)
}

/** A virtual machine returns from a snapshot at once, when the others do not yet regard it as silent. */
function returnsAtOnce(): string | undefined {
  const runs = Array.from({ length: 10 }, (_, index) => 10_000 + 200 * index)
  return runs.map((ran) => boots(reverted({ ...usual, grownBy: "files", away: 0, ran }))).find(Boolean)
}

function boots(world: World): string | undefined {
  world.start(1)
  return faultOfReturn(world)
}

function getsAddressLate(world: World): string | undefined {
  world.start(1)
  Object.assign(world.core(1), { startHold: { kind: "no-ring-address", detail: "10.0.0.1" } })
  world.run(8_000)
  if (world.core(1).links.stranger !== undefined) return "n1 read a hello while it was held"
  world.event(nodeId(1), { kind: "hold-changed", hold: undefined })
  return faultOfReturn(world)
}

function meetsNodeWithoutQuorum(world: World): string | undefined {
  world.cut(2, "@witness")
  world.run(60_000)
  return boots(world)
}

function outlivesOtherNode(world: World): string | undefined {
  world.start(1)
  world.after(5_000, () => world.powerOff(2))
  return faultOfReturn(world)
}

/** n1 acts while it hears nobody, which nothing can prevent. */
function getsNetworkLate(world: World): string | undefined {
  world.tolerate(() => true)
  const owner = `${world.active(ledger)}`
  for (const { id } of world.core(2).config.nodes.slice(1)) world.cut(1, id)
  world.start(1)
  if (!world.runUntil(() => runsOnFirst(world), 30_000)) return "n1 did not start the service"
  world.heal()
  world.cut(1, "@witness")
  world.run(10_000)
  return `${world.active(ledger)}` === owner ? undefined : `the service runs on ${world.active(ledger)}`
}

/** The backup is from before the first contact with the witness, and only the witness is in reach. */
function bootsWithoutPin(world: World): string | undefined {
  const host = world.host(1)
  host.disk &&= { ...host.disk, witness: undefined }
  world.heal()
  world.cut(1, 2)
  return boots(world)
}

/** n1 hears only the witness, and lacks the ring key with which the newer document is sealed. */
export function bootsWithOldKey(world: World): string | undefined {
  const { witness: object } = world
  const receive = object.receive.bind(object)
  object.receive = (summary, answer, random) => {
    const unreadable: typeof answer = (reply) => {
      const { configuration } = reply
      const isSealed = summary.node === 1 && configuration?.document !== undefined
      answer(isSealed ? { ...reply, configuration: { ...configuration, document: "qb1.unreadable" } } : reply)
    }
    receive(summary, unreadable, random)
  }
  // n1 keeps the quorum of its own file, so that an operator can remove the witness from it.
  world.tolerate((rule) => rule === "I2")
  world.heal()
  world.cut(1, 2)
  return boots(world)
}

/** n1 runs the service while it hears nobody. It must not use the rest of its lease once it knows better. */
function stopsAtHello(world: World): string | undefined {
  world.tolerate(() => true)
  world.cut(1, 2)
  world.start(1)
  if (!world.runUntil(() => runsOnFirst(world), 30_000)) return "n1 did not start the service"
  world.heal()
  world.cut(1, "@witness")
  if (!world.runUntil(() => world.core(1).configuration.addedNode !== undefined, 10_000)) return "no hello"
  return world.core(1).activations.get(ledger)?.right === undefined ? undefined : "n1 keeps its right"
}

/** The cluster has removed n1, so no node calls it, and the witness refuses it. */
export function bootsAfterRemoval(world: World, isWitnessLost = false): string | undefined {
  const [, second] = cluster(2, 4).node as readonly Plain[]
  change(world, 2, { ...cluster(2, 4), node: [second] })
  if (world.core(2).config.nodes.length > 1) return "n1 was not removed"
  // n1 keeps the quorum of its own file, so that an operator can remove the witness from it.
  world.tolerate((rule) => rule === "I2")
  world.heal()
  world.uplink.refusal = "refused:unknown-key"
  if (isWitnessLost) world.after(2_000, () => Object.assign(world.uplink, { refusal: "unreachable" }))
  return boots(world)
}

/** The first two of five nodes go back to the time when they were a pair, and so have a majority together. */
function revertedPair(seed: number): World {
  const pair = started(cluster(2, 1), seed)
  const world = started(cluster(5, 4), seed)
  answerStrangers(world)
  for (const id of [1, 2]) {
    world.revert(pair.snapshot(id, ledger), "data-and-state")
    world.host(id).config = pair.config
    world.cut(id, "@witness")
  }
  return world
}

/** The restored pair runs the service on n1, until `hearer` alone gets a hello of a newer node. */
export function pairActsUntilHello(hearer: 1 | 2): World {
  const world = revertedPair(1)
  const cutOff = (id: number) => {
    for (const other of [3, 4, 5, "@witness"]) world.cut(id, other)
  }
  world.tolerate(() => true)
  for (const id of [1, 2]) cutOff(id)
  for (const id of [1, 2]) world.start(id)
  if (!world.runUntil(() => runsOnFirst(world), 30_000)) throw new Error("n1 did not start the service")
  world.run(10_000)
  world.heal()
  world.cut(hearer, "@witness")
  cutOff(3 - hearer)
  if (!world.runUntil(() => world.core(hearer).configuration.addedNode !== undefined, 10_000))
    throw new Error("no hello")
  return world
}

export function pairReturns(seed: number, away: number): string | undefined {
  const world = revertedPair(seed)
  if (!world.runUntil(() => world.active(ledger).length === 1, 60_000)) return "no failover"
  const owner = `${world.active(ledger)}`
  world.run(away)
  // The pair acts until the next hello arrives.
  world.tolerate(() => true)
  world.start(1)
  world.start(2)
  world.run(5_000)
  const isShared = world.runUntil(() => `${world.active(ledger)}` !== owner, 60_000)
  return isShared ? `the service runs on ${world.active(ledger)}` : undefined
}

/** Only n2 hears a newer node. The owner n1 must stop when it learns that, and not when its right lapses. */
function ownerStopsWithRing(): string | undefined {
  const world = pairActsUntilHello(2)
  const activation = () => world.core(1).activations.get(ledger)
  world.runUntil(() => activation()?.right === undefined, 10_000)
  return activation()?.reason.includes("unknown node") ? undefined : `n1 stopped as ${activation()?.reason}`
}

const layout = "1x2"

export const restoreSchedules = {
  "first-node-reverted": { layout, play: atEveryPhase(usual, boots) },
  "first-node-reverted-files": { layout, play: atEveryPhase({ ...usual, grownBy: "files" }, boots) },
  "first-node-reverted-at-once": { layout, play: returnsAtOnce },
  "first-node-reverted-held": { layout, play: atEveryPhase(usual, getsAddressLate) },
  "first-node-reverted-no-quorum": { layout, play: () => meetsNodeWithoutQuorum(reverted(usual)) },
  "first-node-reverted-silence": { layout, play: () => outlivesOtherNode(reverted(usual)) },
  "first-node-reverted-cut": { layout, play: () => getsNetworkLate(reverted(usual)) },
  "first-node-reverted-files-cut": {
    layout,
    play: () => getsNetworkLate(reverted({ ...usual, grownBy: "files" })),
  },
  "first-node-reverted-running": { layout, play: () => stopsAtHello(reverted(usual)) },
  "first-node-reverted-unpinned": { layout, play: () => bootsWithoutPin(reverted(usual)) },
  "first-node-reverted-old-key": { layout, play: () => bootsWithOldKey(reverted(usual)) },
  "first-pair-reverted": { layout, play: () => pairReturns(1, 10_000) },
  "first-pair-reverted-running": { layout, play: ownerStopsWithRing },
  "first-node-removed": { layout, play: () => bootsAfterRemoval(reverted(usual)) },
  "first-node-removed-witness-lost": { layout, play: () => bootsAfterRemoval(reverted(usual), true) },
} as const

function without(
  name: string,
  rule: string,
  [file, find, replace]: readonly [string, string, string],
  schedule: keyof typeof restoreSchedules,
): Mutation {
  const patches = [patch(`node-agent/core/${file}`, find, replace)]
  return { name, rule, patches, shown: { by: "schedule", schedule } }
}

const rules = "configuration/added-node.ts"
const listening = "ticket/listen-time.ts"

export const restoreMutations: readonly Mutation[] = [
  without(
    "added-node-not-awaited",
    "[LC32] the only node of a site listens before it acts",
    [listening, "isOnlyNode && hasOwnTicket", "false"],
    "first-node-reverted",
  ),
  without(
    "added-node-awaited-briefly",
    "[LC32] the wait covers the time until the others regard the node as silent",
    [listening, "2 * helloSilence", "helloSilence"],
    "first-node-reverted-at-once",
  ),
  without(
    "added-node-same-version",
    "[LC32] a node with quorum counts although its file has the same version",
    [rules, "version >= config.version", "version > config.version"],
    "first-node-reverted-files",
  ),
  without(
    "added-node-missed-while-held",
    "[LC32] the wait begins when a start hold ends",
    ["step/start-hold.ts", "forgetUptimeBefore(step, step.now)", ""],
    "first-node-reverted-held",
  ),
  without(
    "added-node-without-quorum",
    "[LC32] a newer configuration counts although its node has no quorum",
    [rules, "(isCompeting || isNewer)", "isCompeting"],
    "first-node-reverted-no-quorum",
  ),
  without(
    "added-node-too-late",
    "[LC32] a node that has acted yields to one with quorum",
    [rules, "(isCompeting || isNewer)", "isNewer"],
    "first-node-reverted-files-cut",
  ),
  without(
    "added-node-ignored-by-majority",
    "[LC32] several nodes that have a majority together yield too",
    [rules, "isQuorate && version > config.version && hasMajority(node, members)", "false"],
    "first-pair-reverted",
  ),
  without(
    "added-node-lease-used-up",
    "[LC32] a node that yields stops its services at once",
    ["node.ts", 'giveUpAll(step, "its configuration is outdated")', "undefined"],
    "first-node-reverted-running",
  ),
  without(
    "added-node-lease-used-up-in-ring",
    "[LC32] an owner stops its services at once when another member yields",
    ["recovery/install.ts", "reports.get(id)?.hearsStranger === true", "false"],
    "first-pair-reverted-running",
  ),
  without(
    "first-contact-document-ignored",
    "[LC7] a node that has not pinned the witness yet adopts its newer document",
    ["witness.ts", "else if (before === undefined)", "else if (false)"],
    "first-node-reverted-unpinned",
  ),
  without(
    "outgrown-first-node-acts",
    "[LC33] the only node of a configuration assigns no service while the witness has a newer one with more nodes",
    [rules, "witness.isOutgrown === true", "false"],
    "first-node-reverted-old-key",
  ),
  without(
    "removed-first-node-acts",
    "[LC33] the only node of a configuration assigns no service while the witness does not know it",
    [rules, "witness.isUnknownThere === true", "false"],
    "first-node-removed",
  ),
]
