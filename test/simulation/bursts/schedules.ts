/** Directed schedules for the rules that shorten waits for the witness's vote (SPEC W30, W31, M14). */
import { timingsOfNewClusters } from "../../../protocol/configuration/profiles.ts"
import { epoch, millis, nodeId, siteId } from "../../../protocol/units.ts"
import { restTtl } from "../../../protocol/witness/lease.ts"
import { type ClaimOf, judgeClaim } from "../../../worker/portable/arbiter/lease-rules.ts"
import { accepted, type Plain, parse, sitesOf, witness } from "../../support/config-builder.ts"
import { change } from "../../support/configurations.ts"
import type { Schedule } from "../schedules.ts"
import { guardSchedules } from "./guard-schedules.ts"
import { longAlone, newCluster, on, Watched, withBriefVotes } from "./watched.ts"

const twoSites = (north: number): Plain => ({ ...sitesOf({ north, south: 1 }), witness, ...newCluster })

/** North's claim at the next epoch is granted at once, but not with this flaw. */
function refused(flaw: Partial<ClaimOf<"mandate">>): Schedule {
  return on("2x1", (config) => {
    const entry = longAlone(config).arbiter.leases["mandate:main"]
    if (entry?.grant === undefined) return "north lacks the vote"
    const { name, ttl, grant } = entry
    const next = { site: siteId("north"), epoch: epoch(entry.epoch + 1) }
    const claim: ClaimOf<"mandate"> = { kind: "mandate", name, ttl, seen: entry, waited: undefined, ...next }
    const verdicts = [claim, { ...claim, ...flaw }].map(
      (each) => judgeClaim(entry, grant.claim, each, 0).kind,
    )
    return verdicts.join() === "grant,refuse" ? undefined : verdicts.join()
  })
}

export const burstSchedules = {
  ...guardSchedules,
  /** A node that is cut off keeps the long vote, so the rest of its site must not give it back. */
  "absent-member": on("2x3", (config) => {
    const world = longAlone(config)
    world.isolate(3)
    world.run(1_000)
    world.join("north", "south")
    world.run(3_000)
    world.powerOff(1)
    return world.finish()
  }),
  /** The second member's claim wakes the vote, and its reply arrives after the vote was given back. */
  "late-reply": on("2x2", (config) => {
    const world = new Watched(config)
    world.run(45_000)
    world.replyDelay = (node) => (node === 2 ? 3_000 : 0)
    world.cut(1, "@witness")
    world.cut("north", "south")
    world.run(1_740)
    world.heal()
    world.run(4_000)
    return world.finish()
  }),
  /** The token that carries the order to drop the vote still carries the vote. */
  "stale-token": on("2x3", (config) => {
    const world = longAlone(config)
    world.heal()
    world.run(2_000)
    return world.finish()
  }),
  /** A member receives the order to drop the vote before it installs the membership, whose reports have it. */
  "report-after-order": on("2x3", (config) => {
    const world = longAlone(config)
    world.isolate(3)
    world.join("north", "south")
    world.run(3_000)
    world.heal()
    world.run(5_000)
    return world.finish()
  }),
  /** An agent of 0.3.0 does not know the order, and keeps the vote. */
  "older-member": on("2x3", (config) => {
    const world = new Watched(config)
    world.powerOff(3)
    world.host(3).versions = { min: 2, max: 4 }
    world.start(3)
    world.cut("north", "south")
    world.run(50_000)
    world.heal()
    world.run(3_000)
    return world.entryTtl > restTtl ? world.finish() : "the vote was given back"
  }),
  /** Not safety: an owner that is not the coordinator must not lose its right when the vote is given back. */
  "no-gap": on("2x3", (config) => {
    const world = new Watched(config)
    world.command(1, { kind: "node-standby", node: nodeId(1) })
    world.run(45_000)
    const before = world.log.length
    for (let turn = 0; turn < 8; turn++) {
      world.cut("north", "south")
      world.run(6_000 + 37 * turn)
      world.heal()
      if (world.runUntil(() => world.active("ledger").length === 0, 3_000)) return "the service paused"
    }
    const stop = world.log.slice(before).find(({ event }) => event === "service-stopping")
    return stop === undefined ? world.finish() : `a restart at ${stop.at}`
  }),
  /** A new coordinator starts with brief votes, while the members still rely on the long vote. */
  "new-coordinator": on("2x3", (config) => {
    const world = longAlone(config)
    world.powerOff(1)
    world.run(10_000)
    return world.finish()
  }),
  /** The same for the quorum lease: the role changes hands within one ring. */
  "brief-after-handover": on(
    "1x4",
    (config) => {
      const world = new Watched(config)
      world.powerOff(3, 4)
      world.run(50_000)
      world.cut(1, "@witness")
      world.run(15_000)
      return world.finish()
    },
    withBriefVotes("always"),
  ),
  /** Two nodes restart and claim a higher epoch, while the third keeps the long vote of the old one. */
  "higher-epoch": on("2x3", (config) => {
    const world = longAlone(config)
    world.isolate(3)
    world.powerOff(1, 2)
    world.start(1, 2)
    world.run(3_000)
    world.powerOff(1)
    return world.finish()
  }),
  /** The site is whole only by a configuration that lacks a running node, which is then added again. */
  "removed-node": on("2x3", () => {
    const file = twoSites(3)
    const world = longAlone(accepted(parse(file)))
    world.isolate(3)
    world.run(1_000)
    world.join("north", "south")
    world.run(1_000)
    const without = (file.node as Plain[]).filter(({ id }) => id !== 3)
    const answers = [change(world, 1, { ...file, version: 2, node: without })]
    world.run(4_000)
    answers.push(change(world, 1, { ...file, version: 3 }))
    world.heal()
    world.run(4_000)
    return answers.find((answer) => !answer.includes("is active")) ?? world.finish()
  }),
  /** The WAN fails again just after the order, and returns before another order is due. */
  "woken-again": on("2x1", (config) => {
    const world = longAlone(config)
    world.heal()
    world.runUntil(() => world.entryTtl === restTtl, 3_000)
    world.cut("north", "south")
    world.run(3_000)
    world.heal()
    return world.staysUp(8_000) ?? world.finish()
  }),
  /** The WAN returns for a second while the witness is away. */
  "wan-blip": on("2x1", (config) => {
    const world = longAlone(config)
    world.witnessUp = false
    world.run(6_000)
    world.heal()
    world.run(1_000)
    world.cut("north", "south")
    return world.staysUp(13_000)
  }),
  "rival-claims": refused({ site: siteId("south") }),
  "stale-claim": refused({ seen: { epoch: epoch(1), seq: 1 } }),
  "shorter-claim": refused({ ttl: millis(10_000) }),
  "restart-alone": on("2x1", (config) => {
    const world = longAlone(config)
    world.powerOff(1, 2)
    world.start(1)
    return world.isBack(2_000)
  }),
  "lost-after-wan-outage": on("2x1", (config) => {
    const world = longAlone(config)
    world.heal()
    world.run(3_000)
    world.powerOff(1)
    return world.isBack(5_000)
  }),
  "lost-while-brief": on("2x1", (config) => {
    const world = new Watched(config)
    world.cut("north", "south")
    world.run(15_000)
    world.powerOff(1)
    return world.isBack(10_000)
  }),
  "lost-after-rejoin": on("1x2", (config) => {
    const world = new Watched(config)
    world.powerOff(2)
    world.run(10_000)
    const { counter } = world.core(1).witness
    world.runUntil(() => world.core(1).witness.counter > counter, 10_000)
    world.start(2)
    world.run(1_200)
    world.powerOff(1)
    return world.isBack(2_000)
  }),
  "outage-when-long-alone": on("2x1", (config) => {
    const world = longAlone(config)
    world.cut("north", "@witness")
    return world.staysUp(30_000)
  }),
  "outage-after-shutdown": on("2x1", (config) => {
    const world = new Watched(config)
    world.event(nodeId(2), { kind: "stop-requested" })
    world.run(10_000)
    world.witnessUp = false
    return world.staysUp(30_000)
  }),
  "ttl-lowered": on("2x1", () => {
    const file = twoSites(1)
    const world = new Watched(accepted(parse(file)))
    world.powerOff(2)
    world.run(10_000)
    const before = world.log.length
    const answer = change(world, 1, {
      ...file,
      version: 2,
      timings: { ...timingsOfNewClusters, voice_ttl_ms: 20_000 },
    })
    if (!answer.includes("is active")) return answer
    return (
      world.staysUp(10_000) ??
      world.log.slice(before).find(({ event }) => /mandate-lost|service-stopping/.test(event))?.event
    )
  }),
} as const satisfies Readonly<Record<string, Schedule>>
