/** Courses of a forced quorum that each need one rule. The operator tells the truth in all of them. */

import { compareActivations } from "../../../node-agent/core/replicated/activation-epoch.ts"
import { nodeId, siteId, ticketName } from "../../../protocol/units.ts"
import { calmRing } from "../../support/calm.ts"
import { service } from "../../support/config-builder.ts"
import { install, cluster as siteOfSize } from "../../support/configurations.ts"
import { selfLease } from "../../support/layouts.ts"
import { ledger } from "../replicas/setup.ts"
import { Broken, forced, need, promoted, takenBack } from "./course-steps.ts"
import { handingOverCourses } from "./handing-over.ts"
import { missedChangeCourses } from "./missed-changes.ts"
import { removedAnchorCourses } from "./removed-anchor.ts"
import { rivalCourses } from "./rivals.ts"
import { ForcedCluster } from "./troubles.ts"

/** n4 acknowledges writes without n3 and dies, before n3 has given up on it. Then n3 is forced. */
function forcedTwice(): ForcedCluster {
  const cluster = promoted(forced(new ForcedCluster([4], "database"), 4, 1, 2), 4)
  cluster.isolate(4)
  cluster.run(6)
  return forced(cluster, 3, 1, 2, 4)
}

const ownServices = (south: readonly string[]) => ({
  ticket: ["north", "south"].map((site) => ({ name: site, sites: [site] })),
  service: [
    service("shop", { ...selfLease, ticket: "north", nodes: ["n1"] }),
    service(ledger, { ...selfLease, ticket: "south", nodes: south }),
  ],
})

/** The anchor n3 is cut off while the end of its force goes round the ring. */
function cutDuringEnd(isReached: (cluster: ForcedCluster) => boolean): ForcedCluster {
  const cluster = forced(new ForcedCluster([3]), 3, 1, 2)
  cluster.world.start(1, 2)
  need(
    cluster.world.runUntil(() => isReached(cluster), 20_000),
    "the force did not end",
  )
  cluster.isolate(3)
  cluster.run(40)
  return cluster
}

/** North has a service of its own, so it is active while south is forced. */
const busyNorth = {
  ticket: [
    { name: "north", sites: ["north"] },
    { name: "main", sites: ["south", "north"] },
  ],
  service: [
    service("shop", { ...selfLease, ticket: "north", nodes: ["n1"] }),
    service(ledger, { ...selfLease, ticket: "main" }),
  ],
}

/** The last node is promoted unnoticed, and dies. After `seconds`, the named nodes return to a survivor. */
function promotedUnnoticed(sizes: readonly number[], off: readonly number[], seconds: number): ForcedCluster {
  const cluster = new ForcedCluster(sizes, "database")
  const { world } = cluster
  const anchor = cluster.ids.length
  forced(cluster, anchor, ...off).isolate(anchor)
  cluster.run(3)
  promoted(cluster, anchor).world.powerOff(anchor)
  cluster.run(seconds)
  world.witnessUp = true
  world.start(...off)
  cluster.run(40)
  // The others cannot know the forced epochs (SPEC FQ11.2).
  world.tolerate((rule, what) => ["I3", "I7"].includes(rule) || what.startsWith("set "))
  promoted(cluster, 1).world.powerOff(1)
  need(
    world.runUntil(() => cluster.owners.some((id) => id !== 1), 60_000),
    "the doubt has outlasted the accepted loss",
  )
  return cluster
}

/** n2 and n3 return as a majority of south while n4 is cut off. n1 at north has obeyed the force. */
function returnedBesideAbstainer(): ForcedCluster {
  const cluster = forced(new ForcedCluster([1, 3]), 4, 2, 3)
  cluster.isolate(4)
  cluster.run(30)
  // No rule can keep a majority from its own site's quorum (SPEC FQ11.1).
  cluster.world.tolerate((rule, what) => rule === "I2" && what.startsWith("voice:south"))
  cluster.world.start(2, 3)
  cluster.run(40)
  need(`${cluster.owners}` === "4", `the service runs on ${cluster.owners}`)
  return cluster
}

export const courses = {
  "[FQ2] a node that has returned no longer counts as off"() {
    const cluster = forced(new ForcedCluster([4], "operator"), 4, 1, 2, 3)
    cluster.world.start(2)
    cluster.run(8)
    cluster.give(4, { kind: "service-move", service: ledger, to: nodeId(2) })
    cluster.run(5)
    need(`${cluster.owners}` === "2", "the service did not move")
    cluster.world.kill(2)
    cluster.run(10)
    cluster.world.start(1)
    cluster.run(20)
    return cluster
  },
  "[FQ2] a force waits for no watchdog of a named node, and the earlier stop announces no reset"() {
    const cluster = new ForcedCluster([2], "watchdog")
    forced(cluster, 1, 2)
    need(`${cluster.owners}` === "1", "the service still waits")
    need(
      cluster.world.log.every(({ event }) => event !== "watchdog-hungry"),
      "a reset was announced",
    )
    return cluster
  },
  "[FQ3] a force is above one that its node has missed"() {
    const cluster = forced(new ForcedCluster([2]), 1, 2)
    cluster.world.witnessUp = true
    cluster.run(20)
    cluster.reboot(1)
    need(cluster.runsWithin(60), "n1 did not continue")
    cluster.lose(1)
    cluster.world.start(2)
    need(forced(cluster, 2, 1).runsWithin(5), "n2 runs nothing")
    return cluster
  },
  "[FQ8] moving the ticket lifts the tokens above those of a force that has lapsed"() {
    const cluster = forced(new ForcedCluster([1, 1]), 2, 1)
    const { world } = cluster
    const forcedToken = world.epochOf(2, ledger) ?? ""
    cluster.lose(2)
    // The others cannot know the forced epochs (SPEC FQ11.2).
    world.tolerate((rule) => rule === "I3")
    world.witnessUp = true
    world.start(1)
    takenBack(cluster).world.start(2)
    cluster.run(15)
    cluster.give(1, { kind: "ticket-move", ticket: ticketName("main"), to: siteId("south") })
    cluster.run(15)
    need(compareActivations(world.epochOf(2, ledger) ?? "0.0.0.0", forcedToken) > 0, "the token is lower")
    return cluster
  },
  "[FQ10] a second force needs its own accepted loss"() {
    const cluster = forcedTwice()
    cluster.run(25)
    return promoted(cluster, 3)
  },
  "[FQ10] votes that end a second force do not replace the accepted loss"() {
    const cluster = forcedTwice()
    cluster.world.start(1, 2)
    cluster.run(40)
    need(cluster.status(3).forced === undefined, "the force did not end")
    return promoted(cluster, 3)
  },
  "[FQ9] a force ends beside a node that was reinstalled"() {
    const cluster = forced(new ForcedCluster([2]), 2, 1)
    const epoch = cluster.world.epochOf(2, ledger)
    cluster.world.loseDisk(1)
    cluster.world.start(1)
    cluster.run(60)
    need(cluster.status(2).forced === undefined, "the force did not end")
    need(cluster.world.epochOf(2, ledger) === epoch, "the service was stopped")
    return cluster
  },
  "[FQ9] an anchor that has stored the end is not forced again": () =>
    cutDuringEnd(({ world }) =>
      [1, 2].some(
        (id) => world.core(id).durable.state.pastForce !== undefined && world.core(id).forced === undefined,
      ),
    ),
  "[FQ9] an end that the anchor has missed frees no vote": () =>
    cutDuringEnd(({ world }) => world.core(1).durable.state.pastForce !== undefined),
  "[FQ14] another site does not keep a dead force alive"() {
    const cluster = forced(new ForcedCluster([1, 3], "self-lease", ownServices(["n2", "n3", "n4"])), 4, 2, 3)
    cluster.lose(4)
    // The others cannot know the forced epochs (SPEC FQ11.2).
    cluster.world.tolerate((rule) => rule === "I3")
    cluster.world.start(2, 3)
    need(cluster.runsWithin(40), "the majority runs nothing")
    return cluster
  },
  "[FQ14] a majority continues beside a node that knew the dead anchor"() {
    const cluster = forced(new ForcedCluster([5]), 5, 1, 2, 3)
    cluster.lose(5)
    cluster.world.start(1, 2, 3)
    need(cluster.runsWithin(40), "the majority runs nothing")
    cluster.run(10)
    cluster.lose(1)
    need(cluster.runsWithin(10), "n4 has not got its vote back")
    return cluster
  },
  "[FQ14] survivors that lose the anchor abstain, also after a reboot"() {
    const cluster = forced(new ForcedCluster([1, 3]), 4, 1)
    cluster.isolate(4)
    cluster.world.witnessUp = true
    cluster.run(40)
    cluster.reboot(2, 3)
    cluster.run(40)
    need(`${cluster.owners}` === "4", `the service runs on ${cluster.owners}`)
    need(forced(cluster, 2, 1, 4).runsWithin(20), "a second force does not help")
    return cluster
  },
  "[FQ14] another site that loses the anchor leaves it the ticket"() {
    const cluster = forced(new ForcedCluster([2, 2]), 4, 1)
    cluster.isolate(4)
    // The witness must not learn of the force from n3.
    cluster.run(5)
    cluster.world.witnessUp = true
    cluster.run(70)
    return cluster
  },
  "[FQ15] a force waits for the survivors to learn of it"() {
    const cluster = new ForcedCluster([1, 3])
    cluster.lose(1)
    cluster.isolate(4)
    need(cluster.force(4, 1)?.kind === "done", "refused")
    cluster.world.witnessUp = true
    cluster.run(50)
    need(cluster.status(4).forced === undefined, "the force did not lapse")
    return cluster
  },
  "[FQ1] a second site is refused until the first force has ended"() {
    const cluster = forced(new ForcedCluster([2, 2], "self-lease", ownServices(["n3", "n4"])), 1, 2, 4)
    need(cluster.status(3).forceable === undefined, "the status advises a second force")
    need(cluster.force(3, 2, 4)?.message.startsWith("quorum is forced on n1, and"), "not refused")
    cluster.world.start(2)
    need(forced(cluster, 3, 4).runsWithin(10), "south runs nothing")
    return cluster
  },
  "[FQ16] no node is left out of a rotation during a force"() {
    const cluster = forced(new ForcedCluster([3]), 3, 1, 2)
    cluster.give(3, { kind: "key-rotate" })
    need(cluster.give(3, { kind: "key-leave-out", node: nodeId(1) })?.kind === "refused", "not refused")
    cluster.world.start(1, 2)
    cluster.run(20)
    need(
      cluster.ids.every((id) => cluster.world.host(id).ringKeys.key.startsWith("2.")),
      "not rotated",
    )
    return cluster
  },
  "[FQ16] an anchor gives way to nodes that cannot read its notices"() {
    const cluster = new ForcedCluster([3])
    cluster.lose(3)
    cluster.give(1, { kind: "key-rotate" })
    cluster.give(1, { kind: "key-leave-out", node: nodeId(3) })
    cluster.run(10)
    cluster.lose(1, 2)
    cluster.world.start(3)
    forced(cluster, 3, 1, 2)
    // The others cannot know the forced epochs (SPEC FQ11.2).
    cluster.world.tolerate((rule) => rule === "I3")
    cluster.world.start(1, 2)
    cluster.run(20)
    need(cluster.force(3, 1, 2)?.message.includes("another ring key: n1, n2"), "not refused")
    return cluster
  },
  "[FQ10] an anchor that returns only for a moment leaves the sets in doubt"() {
    const cluster = forced(new ForcedCluster([5], "database"), 5, 1, 2, 3)
    cluster.isolate(5)
    cluster.run(5)
    promoted(cluster, 5).lose(5)
    const { world } = cluster
    world.heal()
    cluster.run(10)
    world.start(5)
    need(
      world.runUntil(() => world.core(4).durable.state.openForce === undefined, 5_000),
      "n4 still abstains",
    )
    world.powerOff(5)
    world.start(1, 2)
    cluster.run(40)
    need(cluster.owners.length === 0, "promoted without accept-loss")
    need(cluster.status(4).services[0]?.forked_on === "n5", "the status does not name n5")
    return cluster
  },
  "[FQ1] a witness that answers and grants nothing has no veto"() {
    const cluster = new ForcedCluster([2])
    const { witness } = cluster.world
    const receive = witness.receive.bind(witness)
    witness.receive = (summary, answer) => receive({ ...summary, claims: [] }, answer)
    cluster.world.powerOff(1)
    cluster.run(10)
    need(cluster.force(2, 1)?.message.includes("stop the witness"), "the refusal names no way out")
    cluster.run(25)
    need(cluster.force(2, 1)?.kind === "done" && cluster.runsWithin(5), "still refused")
    return cluster
  },
  "[FQ1] a witness whose vote the other node renews prevents a force"() {
    const cluster = new ForcedCluster([2])
    cluster.world.cut(1, 2)
    cluster.run(60)
    const [owner = 0] = cluster.owners
    need(cluster.force(3 - owner, owner)?.message.startsWith("enough voters answer"), "not refused")
    return cluster
  },
  "[FQ1] a quarantined witness is not believed to be old"() {
    const cluster = new ForcedCluster([2])
    cluster.world.witness.replace()
    cluster.world.witness.relaysForce = false
    cluster.world.powerOff(1)
    cluster.run(20)
    need(cluster.world.core(2).witness.quarantine !== undefined, "not quarantined")
    return forced(cluster, 2, 1)
  },
  "[FQ1] the operator can vouch for a witness that seemed old"() {
    const cluster = new ForcedCluster([2])
    cluster.world.witness.relaysForce = false
    cluster.world.powerOff(1)
    cluster.run(20)
    cluster.lose(1)
    need(cluster.force(2, 1)?.message.includes("add @witness"), "not refused")
    cluster.give(2, { kind: "quorum-force", off: [nodeId(1)], isWitnessOff: true })
    need(cluster.runsWithin(5), "still refused")
    return cluster
  },
  "[FQ10] a lapse without a promotion leaves no set in doubt"() {
    const cluster = forced(new ForcedCluster([4], "database"), 4, 1, 2)
    cluster.reboot(4)
    cluster.run(5)
    cluster.world.start(1, 2)
    need(cluster.runsWithin(40), "the database waits")
    return cluster
  },
  "[FQ7] a survivor at another site does not refute the force at the witness"() {
    const cluster = forced(new ForcedCluster([1, 3], "self-lease", busyNorth), 4, 2, 3)
    cluster.world.witnessUp = true
    cluster.run(5)
    cluster.isolate(4)
    cluster.run(60)
    need(`${cluster.owners}` === "4", `the service runs on ${cluster.owners}`)
    return cluster
  },
  "[FQ7] drifting clocks do not make a survivor refute an old force"() {
    const timings = {
      ...calmRing,
      voice_ttl_ms: 10_000,
      mandate_ttl_ms: 4_000,
      wan_silent_ms: 3_000,
      rho_ppm: 10_000,
    }
    const cluster = new ForcedCluster([1, 3], "self-lease", { ...busyNorth, timings })
    const { world } = cluster
    for (const [id, rate] of [
      [1, 1.0095],
      [4, 0.9905],
    ] as const) {
      const host = world.host(id)
      host.offset += world.now * (host.rate - rate)
      host.rate = rate
    }
    forced(cluster, 4, 2, 3).world.witnessUp = true
    cluster.run(620)
    cluster.isolate(4)
    cluster.run(70)
    need(`${cluster.owners}` === "4", `the service runs on ${cluster.owners}`)
    return cluster
  },
  "[FQ7] a node that was off does not refute the force with a survivor's uptime"() {
    const cluster = forced(new ForcedCluster([2, 2], "self-lease", busyNorth), 4, 2, 3)
    cluster.world.start(2)
    cluster.run(5)
    cluster.isolate(4)
    cluster.run(25)
    cluster.world.heal()
    cluster.run(10)
    need(`${cluster.owners}` === "4", "the force was refuted")
    return cluster
  },
  "[FQ7] nor does a node that only joins the survivor after the anchor was cut off"() {
    const cluster = forced(new ForcedCluster([2, 2], "self-lease", busyNorth), 4, 2, 3)
    cluster.run(10)
    cluster.isolate(4)
    cluster.run(25)
    cluster.world.start(2)
    cluster.run(10)
    cluster.world.heal()
    cluster.run(10)
    need(`${cluster.owners}` === "4", "the force was refuted")
    return cluster
  },
  "[FQ10] a named node that knew the first anchor doubts its sets"() {
    const cluster = forced(new ForcedCluster([4], "database"), 4, 1, 2)
    cluster.lose(3)
    promoted(cluster, 4).lose(4)
    cluster.world.start(1)
    forced(cluster, 1, 2, 3, 4).world.start(2, 3)
    cluster.run(40)
    return promoted(cluster, 3)
  },
  "[FQ10] a reinstalled anchor that is forced again leaves the sets in doubt"() {
    const cluster = forced(new ForcedCluster([4], "database"), 4, 1, 2)
    cluster.lose(3)
    promoted(cluster, 4).lose(4)
    cluster.world.loseDisk(4)
    cluster.world.host(4).marks = []
    cluster.world.start(4)
    forced(cluster, 4, 1, 2, 3).world.start(1, 2, 3)
    cluster.run(40)
    return promoted(cluster, 4)
  },
  "[FQ10] a majority that hears of a lost anchor doubts its sets": () =>
    promotedUnnoticed([5], [1, 2, 3], 20),
  "[FQ10] another site that hears of a lost anchor doubts its sets": () =>
    promotedUnnoticed([2, 2], [1, 2], 20),
  "[FQ10] another site that has obeyed a lost anchor doubts its sets": () =>
    promotedUnnoticed([2, 2], [1, 2], 0),
  "[FQ10] a repeated force prefers the primary of the first"() {
    const cluster = new ForcedCluster([4], "database")
    cluster.lose(4)
    cluster.lose(1, 2, 3)
    cluster.world.start(4)
    promoted(forced(cluster, 4, 1, 2, 3), 4).reboot(4)
    cluster.world.start(1)
    need(!forced(cluster, 4, 2, 3).acceptLoss(1), "the node without the forced writes is accepted")
    return promoted(cluster, 4)
  },
  "[FQ17] no force stands beside a node that the anchor does not know"() {
    const cluster = forced(new ForcedCluster([3]), 3, 1, 2)
    install(cluster.world, siteOfSize(4, 2), 4)
    cluster.world.start(4)
    cluster.run(15)
    need(cluster.owners.length === 0, "the force did not lapse")
    need(cluster.force(3, 1, 2)?.message.includes("id 4 is running"), "not refused")
    cluster.world.powerOff(4)
    need(forced(cluster, 3, 1, 2).runsWithin(5), "still refused")
    return cluster
  },
  "[FQ14] another site gives no vote to named nodes that return without the anchor": returnedBesideAbstainer,
  "[FQ14] nodes that lack the vote of an abstaining site can be forced": () =>
    takenBack(forced(returnedBesideAbstainer(), 2, 4)),
  ...missedChangeCourses,
  ...handingOverCourses,
  ...removedAnchorCourses,
  ...rivalCourses,
} satisfies Record<string, () => ForcedCluster>

export type Course = keyof typeof courses

/** Returns what went wrong, if anything. */
export function playCourse(course: Course): string | undefined {
  try {
    return courses[course]().world.violations[0]
  } catch (cause) {
    if (cause instanceof Broken) return cause.message
    throw cause
  }
}
