/** Schedules in which voters of a ticket lose their state or run an older release (SPEC RS26, RS29). */

import { localTime } from "../../../node-agent/simulation/machine.ts"
import type { StatusAnswer } from "../../../node-agent/status/report/answer.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { protocolVersions } from "../../../protocol/version.ts"
import type { Schedule } from "../schedules.ts"
import { World } from "../world/world.ts"
import { everywhere, replicated } from "./chaos.ts"
import {
  acceptLoss,
  hasTicket,
  ledger,
  main,
  moveTicket,
  outcome,
  pairs,
  setAt,
  singles,
  started,
} from "./setup.ts"

function must(isTrue: boolean, what: string): void {
  if (!isTrue) throw new Error(what)
}

function nodesAt(world: World, site: string): number[] {
  return [...world.hosts.values()].flatMap(({ id, config }) =>
    config.nodes.some((each) => each.id === id && each.site === site) ? [id] : [],
  )
}

/** Whether a node of the site acknowledges writes before `limit`. */
export function writesAt(world: World, site: string, limit = 60_000): boolean {
  if (!world.runUntil(() => nodesAt(world, site).includes(world.active(ledger)[0] ?? 0), limit)) return false
  const before = world.books.count(ledger)
  return world.runUntil(() => world.books.count(ledger) > before, 10_000)
}

function untilAllInSync(world: World, at: number): void {
  must(
    world.runUntil(() => setAt(world, at).length === world.hosts.size, 90_000),
    `not all in sync: ${setAt(world, at)}`,
  )
  world.run(3_000)
}

function inSync(config: ClusterConfig): World {
  const world = started(everywhere(config), { sharesNetwork: true })
  untilAllInSync(world, 1)
  return world
}

function move(world: World, from: string, to: string): void {
  moveTicket(world, nodesAt(world, from)[0] ?? 0, to)
  must(writesAt(world, to, 15_000), `the ticket did not move to ${to}`)
}

/** South has the primary and continues alone. North still assumes that its nodes are in sync. */
function southAlone(config: ClusterConfig): World {
  const world = inSync(config)
  move(world, "north", "south")
  const [south = 0] = nodesAt(world, "south")
  untilAllInSync(world, south)
  world.powerOff(...nodesAt(world, "north"))
  world.run(5_000)
  must(writesAt(world, "south"), "south does not go on alone")
  return world
}

export function acceptWitness(world: World, at: number): void {
  world.run(15_000)
  world.witness.accept()
  world.command(at, { kind: "witness-accept" })
  world.run(1_000)
  world.command(at, { kind: "witness-accept" })
}

/** The witness is recreated after it alone learned that north is behind. */
function blankWitness(config: ClusterConfig): string | undefined {
  const world = southAlone(config)
  world.powerOff(2)
  world.witness.replace()
  world.start(1)
  acceptWitness(world, 1)
  must(
    world.runUntil(() => hasTicket(world, 1), 60_000),
    "north does not get the ticket",
  )
  if (writesAt(world, "north", 15_000)) return world.violations[0] ?? "old data were promoted"
  // The operator's decision stands in for the words, and writes the first memo.
  acceptLoss(world, 1)
  return outcome(world, writesAt(world, "north"), "no writes after the loss was accepted")
}

/** A backup of the witness from before north fell behind is restored, and south notices that. */
function witnessSetBack(config: ClusterConfig): string | undefined {
  const world = inSync(config)
  move(world, "north", "south")
  untilAllInSync(world, 2)
  const backup = world.witness.state
  world.powerOff(1)
  world.run(5_000)
  world.witness.rollBack(backup)
  world.run(10_000)
  world.powerOff(2)
  world.witness.accept()
  world.start(1)
  return outcome(world, !writesAt(world, "north"), "old data were promoted")
}

/** The nodes of south that know of north's being behind lose their records, and the witness is out of reach. */
function forgetfulSite(config: ClusterConfig): string | undefined {
  const world = southAlone(config)
  const all = [...world.hosts.keys()]
  world.powerOff(2)
  world.loseDisk(2)
  for (const id of all) world.cut(id, "@witness")
  world.start(...all)
  if (writesAt(world, "north")) return world.violations[0] ?? "old data were promoted"
  world.heal()
  // South has lost the witness's identity with its record.
  acceptWitness(world, 2)
  return outcome(world, writesAt(world, "south", 120_000), "south did not go on with the witness's word")
}

/** Two of three nodes at south lose their records, and the third one was away while north fell behind. */
function forgetfulMajority(config: ClusterConfig): string | undefined {
  const world = inSync(config)
  move(world, "north", "south")
  untilAllInSync(world, 4)
  world.powerOff(1, 2, 3, 6)
  world.run(8_000)
  must(writesAt(world, "south"), "south does not go on alone")
  world.powerOff(4, 5)
  world.loseDisk(4)
  world.loseDisk(5)
  for (const id of world.hosts.keys()) world.cut(id, "@witness")
  world.start(1, 2, 3, 4, 5, 6)
  return outcome(world, !writesAt(world, "north"), "old data were promoted")
}

/**
 * Node 2 leaves the set while south hears nothing from north. Then both nodes of north restart without their
 * records, and the instance of node 1 does not start.
 */
export function forgottenLeave(world: World): World {
  must(writesAt(world, "north"), "no start")
  world.run(10_000)
  must(setAt(world, 3).includes(2), "node 2 is not in sync")
  world.replicas.cuts.add("1>2")
  // The ticket must outlast the cut between the sites, so the cut begins shortly before node 2 leaves.
  world.run(500)
  world.cut("north", "south")
  must(
    world.runUntil(() => setAt(world, 1).includes(1) && !setAt(world, 1).includes(2), 3_000),
    "node 2 stays in sync",
  )
  must(writesAt(world, "north"), "node 1 does not go on")
  world.run(100)
  world.powerOff(1, 2)
  must(setAt(world, 3).includes(2), "south has heard that node 2 left")
  for (const id of [1, 2]) world.loseDisk(id)
  world.heal()
  world.replicas.cuts.clear()
  world.replicas.unstartable.add(`1:${ledger}`)
  world.start(1, 2)
  acceptWitness(world, 1)
  return world
}

/** The last primary is slow to start. North waits for it, also after another restart. */
function relearntSet(config: ClusterConfig): string | undefined {
  const world = forgottenLeave(started(config))
  if (writesAt(world, "north")) return world.violations[0] ?? "old data were promoted"
  must(setAt(world, 1).includes(2), "north has not learnt the old set")
  const [service] = statusOf(world.core(2), localTime(world.host(2), world.now)).services
  must(service?.replicas?.[1]?.in_sync === false, "node 2 is shown as in sync")
  world.powerOff(1, 2)
  world.start(1, 2)
  if (writesAt(world, "north", 30_000)) return world.violations[0] ?? "old data were promoted"
  world.replicas.unstartable.clear()
  return outcome(world, writesAt(world, "north"), "the last primary did not go on")
}

/** The last primary never starts again, and an operator gives its writes up. */
function relearntSetGivenUp(config: ClusterConfig): string | undefined {
  const world = forgottenLeave(started(config))
  world.run(60_000)
  acceptLoss(world, 2)
  return outcome(world, writesAt(world, "north"), "no writes after the loss was accepted")
}

/** South is in sync and takes over. Its set must not vouch for node 2. */
function relearntSetElsewhere(config: ClusterConfig): string | undefined {
  const world = forgottenLeave(started(everywhere(config)))
  return outcome(world, writesAt(world, "south", 90_000), "south did not take over")
}

/** After each loss of state, the voter is valid again without an operator, so the next loss of a site is survived. */
function countsAgain(config: ClusterConfig): string | undefined {
  const world = inSync(config)
  world.witness.replace()
  for (const id of [1, 2]) acceptWitness(world, id)
  world.run(30_000)
  world.powerOff(2)
  world.loseDisk(2)
  world.start(2)
  acceptWitness(world, 2)
  world.run(40_000)
  world.powerOff(1)
  return outcome(world, writesAt(world, "south", 20_000), "south did not take over")
}

/** A site and the witness both lose their state. The status asks for a decision, and its advice works. */
function twoForget(config: ClusterConfig): string | undefined {
  const world = southAlone(config)
  world.powerOff(2)
  world.loseDisk(1)
  world.witness.replace()
  world.start(1, 2)
  for (const id of [1, 2]) acceptWitness(world, id)
  const statusAt = (id: number) => statusOf(world.core(id), localTime(world.host(id), world.now))
  if (!world.runUntil(() => statusAt(2).services[0]?.needs_decision === true, 90_000))
    return "the status asks for no decision"
  // South gives the ticket back meanwhile. The advice stays right, and works without the ticket.
  if (!world.runUntil(() => !hasTicket(world, 2), 90_000)) return "south keeps the ticket"
  world.run(3_000)
  for (const id of [1, 2]) {
    const answer = { age_ms: 0, status: statusAt(id), host: { gate: { kind: "none" } } } as StatusAnswer
    const advice = judge(answer).not_running.map(({ fix }) => fix)
    if (!advice[0]?.endsWith("quorumbeat service accept-loss ledger NODE --yes"))
      return `node ${id} advises: ${advice}`
  }
  acceptLoss(world, 2)
  return outcome(world, writesAt(world, "south"), "no writes after the decision")
}

/** The other site shows no primary that has ended. */
function primaryEnded(config: ClusterConfig): string | undefined {
  const world = inSync(config)
  const role = () =>
    statusOf(world.core(2), localTime(world.host(2), world.now)).services[0]?.replicas?.[0]?.role
  must(role() === "primary", "no primary is shown")
  world.command(1, { kind: "service-stop", service: ledger })
  world.run(5_000)
  return outcome(world, role() === "waiting", `north's node is shown as ${role()}`)
}

/** All state directories are lost and the witness is not. The furthest data are promoted (SPEC RS18). */
function allForget(config: ClusterConfig): string | undefined {
  const world = inSync(config)
  world.powerOff(1, 2)
  for (const id of [1, 2]) world.loseDisk(id)
  world.start(1, 2)
  // The nodes read the memo before their wait after the lost record ends.
  const hasRead = (id: number) => world.core(id).tickets.get(main)?.memo !== undefined
  for (let tries = 0; tries < 10 && !hasRead(1); tries += 1) {
    world.run(300)
    for (const id of [1, 2]) world.command(id, { kind: "witness-accept" })
  }
  must(hasRead(1), "north has not read the memo")
  return outcome(world, writesAt(world, "north"), "the service did not start again")
}

/** Both sites start over at a low epoch. The witness, which they accept later, reports that only south has all writes. */
function earlierLineage(config: ClusterConfig): string | undefined {
  const world = southAlone(config)
  world.start(1)
  untilAllInSync(world, 2)
  move(world, "south", "north")
  untilAllInSync(world, 1)
  world.powerOff(1, 2)
  for (const id of [1, 2]) world.loseDisk(id)
  world.witnessUp = false
  world.start(1, 2)
  must(writesAt(world, "north"), "the service did not start again")
  untilAllInSync(world, 1)
  world.witnessUp = true
  for (const id of [1, 2]) acceptWitness(world, id)
  world.run(30_000)
  const isKept = world.active(ledger)[0] === 1 && setAt(world, 1).length === 2
  if (!isKept) return outcome(world, false, "north did not stay the primary, with south in sync")
  // At a higher epoch, the witness votes again and gets the current set.
  move(world, "north", "south")
  untilAllInSync(world, 2)
  world.cut(1, 2)
  world.run(10_000)
  return outcome(world, writesAt(world, "south", 1_000), "south did not go on alone")
}

/** South accepts a loss and fails before another voter hears of it. North continues, and is lost later. */
function acceptedUnheard(config: ClusterConfig): string | undefined {
  const world = started(config)
  must(writesAt(world, "north"), "no start")
  world.run(10_000)
  world.powerOff(1)
  world.run(30_000)
  acceptLoss(world, 2)
  must(
    world.runUntil(() => world.core(2).tickets.get(main)?.votes.has("@witness") === true, 30_000),
    "no vote",
  )
  world.cut(2, "@witness")
  must(
    world.runUntil(() => world.core(2).durable.state.inSync?.[0]?.nodes[0] === 2, 3_000),
    "no set",
  )
  world.run(200)
  world.powerOff(2)
  world.heal()
  world.start(1)
  must(writesAt(world, "north"), "north does not go on")
  world.powerOff(1)
  world.start(2)
  return outcome(world, !writesAt(world, "south"), "old data were promoted")
}

function restartWith(world: World, max: number, ...ids: readonly number[]): void {
  world.powerOff(...ids)
  for (const id of ids) world.host(id).versions = { ...protocolVersions, max }
  world.start(...ids)
}

const votersAt = (world: World, id: number) => world.core(id).ordered.inSync?.[0]?.voters

/** South goes back to version 3, takes the ticket and returns it, and is upgraded again. */
function olderSite(config: ClusterConfig): string | undefined {
  const world = started(config, { sharesNetwork: true })
  must(writesAt(world, "north"), "no start")
  world.run(5_000)
  must(votersAt(world, 1) !== undefined, "the set names no voters")
  restartWith(world, 3, 2)
  world.run(20_000)
  if (votersAt(world, 1) !== undefined) return "the set names a voter that keeps no sets"
  move(world, "north", "south")
  world.run(10_000)
  if (world.witness.state.leases["mandate:main"]?.memo.text !== "") return "the witness kept its word"
  move(world, "south", "north")
  world.run(30_000)
  // Neither site has to be asked about a set that north has ordered at its last epoch.
  world.powerOff(2)
  restartWith(world, protocolVersions.max, 1)
  if (!writesAt(world, "north")) return "north did not go on without south"
  restartWith(world, protocolVersions.max, 2)
  world.run(20_000)
  return outcome(world, votersAt(world, 2) !== undefined, "the set names no voters after the upgrade")
}

/** Version 3 at south continues alone, and neither north nor the witness learns of it. */
function olderHolderLost(config: ClusterConfig): string | undefined {
  const world = new World(replicated(config), { seed: 1 })
  world.replicas.sharesNetwork = true
  world.host(2).versions = { ...protocolVersions, max: 3 }
  world.start()
  must(writesAt(world, "north"), "no start")
  world.run(10_000)
  moveTicket(world, 1, "south")
  must(
    world.runUntil(() => hasTicket(world, 2), 10_000),
    "the ticket did not move",
  )
  world.cut(1, 2)
  must(writesAt(world, "south"), "south does not go on alone")
  world.powerOff(2)
  return outcome(world, !writesAt(world, "north"), "old data were promoted")
}

export const voterSchedules = {
  "relearnt-set": { ...pairs, play: relearntSet },
  "relearnt-set-given-up": { ...pairs, play: relearntSetGivenUp },
  "relearnt-set-elsewhere": { ...pairs, play: relearntSetElsewhere },
  "blank-witness": { ...singles, play: blankWitness },
  "witness-set-back": { ...singles, play: witnessSetBack },
  "forgetful-site": { ...singles, play: forgetfulSite },
  "forgetful-majority": { ...singles, layout: "2x3", play: forgetfulMajority },
  "counts-again": { ...singles, play: countsAgain },
  "two-forget": { ...singles, play: twoForget },
  "primary-ended": { ...singles, play: primaryEnded },
  "earlier-lineage": { ...singles, play: earlierLineage },
  "all-forget": { ...singles, play: allForget },
  "accepted-unheard": { ...singles, play: acceptedUnheard },
  "older-site": { ...singles, play: olderSite },
  "older-holder-lost": { ...singles, play: olderHolderLost },
} satisfies Record<string, Schedule>
