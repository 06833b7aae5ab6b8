/** Courses in which the forced node, or the nodes that return, have missed what the other side decided. */

import { hasQuorum } from "../../../node-agent/core/quorum/rights.ts"
import { nodeId, siteId, ticketName } from "../../../protocol/units.ts"
import { service } from "../../support/config-builder.ts"
import { change } from "../../support/configurations.ts"
import { selfLease } from "../../support/layouts.ts"
import { ledger } from "../replicas/setup.ts"
import { forced, need, promoted } from "./course-steps.ts"
import { ForcedCluster } from "./troubles.ts"

const ownTickets = ["north", "south"].map((site) => ({ name: site, sites: [site] }))

/** While n4 and the nodes `away` are off, the service moves from south's own ticket to north's. Then all others fail. */
function movedToNorth(...away: readonly number[]): ForcedCluster {
  const atSouth = service(ledger, { ...selfLease, ticket: "south", nodes: ["n2", "n3", "n4"] })
  const atNorth = service(ledger, { ...selfLease, ticket: "north", nodes: ["n1"] })
  const cluster = new ForcedCluster([1, 3], "self-lease", { ticket: ownTickets, service: [atSouth] })
  const { world, file } = cluster
  world.powerOff(4, ...away)
  cluster.run(20)
  cluster.give(2, { kind: "fence-confirm", node: nodeId(4) })
  cluster.give(2, { kind: "service-stop", service: ledger })
  cluster.run(5)
  need(change(world, 2, { ...file, version: 2, service: [] }).startsWith("done"), "not removed")
  cluster.run(10)
  need(change(world, 2, { ...file, version: 3, service: [atNorth] }).startsWith("done"), "not added")
  cluster.give(2, { kind: "service-start", service: ledger })
  cluster.run(20)
  cluster.lose(1, 2, 3)
  // Each ticket counts its own epochs.
  world.tolerate((rule) => rule === "I3")
  return cluster
}

/**
 * North releases the ticket and fails before south has it. South is forced, and n3 gets a service that needs
 * fencing.
 */
function forcedAfterRelease(): ForcedCluster {
  const cluster = new ForcedCluster([2, 2], "operator")
  const { world } = cluster
  const main = ticketName("main")
  world.command(1, { kind: "ticket-move", ticket: main, to: siteId("south") })
  need(
    world.runUntil(() => world.core(1).tickets.get(main)?.releasedEpoch === 1, 20_000),
    "not released",
  )
  for (const id of [3, 4]) for (const other of [1, 2, "@witness"]) world.cut(id, other)
  cluster.run(0.5)
  cluster.lose(1, 2)
  world.heal()
  need(forced(cluster, 4, 1, 2).runsWithin(10), "the force did not start the service")
  cluster.give(4, { kind: "service-move", service: ledger, to: nodeId(3) })
  cluster.run(10)
  return cluster
}

/** In `lapse`, n3's agent dies and n4 reboots. Then north gets the ticket without having heard a heartbeat. */
function afterRelease(lapse: (cluster: ForcedCluster) => void): ForcedCluster {
  const cluster = forcedAfterRelease()
  const { world } = cluster
  lapse(cluster)
  cluster.isolate(4)
  world.witnessUp = true
  cluster.run(45)
  need(cluster.status(1).services[0]?.state === "blocked", "north does not wait for the fencing of n3")
  return cluster
}

/** Forces quorum while the primary still has the witness's vote, so that it never stops. */
function isForcedSoon(cluster: ForcedCluster, anchor: number, ...off: readonly number[]): boolean {
  for (let attempt = 0; attempt < 40; attempt++) {
    if (cluster.force(anchor, ...off)?.kind === "done") return true
    cluster.run(0.25)
  }
  return false
}

export const missedChangeCourses = {
  "[FQ9] a force stays while a lost ticket may still have an owner"() {
    const cluster = new ForcedCluster([1, 2], "operator")
    const { world } = cluster
    const main = ticketName("main")
    for (const id of [2, 3]) world.cut(id, "@witness")
    world.command(1, { kind: "ticket-move", ticket: main, to: siteId("south") })
    need(
      world.runUntil(() => world.core(1).tickets.get(main)?.releasedEpoch === 1, 20_000),
      "not released",
    )
    cluster.isolate(1)
    world.cuts.delete("1>@witness")
    world.cuts.delete("@witness>1")
    cluster.run(1)
    cluster.lose(1)
    world.heal()
    forced(cluster, 3, 1).give(3, { kind: "service-move", service: ledger, to: nodeId(2) })
    cluster.run(5)
    world.kill(2)
    cluster.give(3, { kind: "maintenance-on", service: undefined, isLocal: true })
    cluster.run(2)
    world.freeze(3)
    cluster.run(6)
    world.thaw(3)
    world.witnessUp = true
    cluster.run(30)
    need(cluster.status(3).forced !== undefined, "the force has ended although n2 is not fenced")
    world.powerOff(2)
    cluster.give(3, { kind: "fence-confirm", node: nodeId(2) })
    need(
      world.runUntil(() => cluster.status(3).forced === undefined, 30_000),
      "the force does not end",
    )
    return cluster
  },
  "[FQ13] after a lapse, a node is shown as alive only once it has stored the doubts"() {
    const cluster = promoted(forced(new ForcedCluster([1, 1], "database"), 2, 1), 2)
    const { world } = cluster
    const isShown = () => cluster.status(2).peers.every(({ state }) => state === "alive")
    const hasDoubt = () => (world.host(1).disk?.doubts ?? []).length > 0
    cluster.reboot(2)
    cluster.run(5)
    world.loss = 0.3
    world.start(1)
    need(world.runUntil(isShown, 30_000), "n1 is never shown as alive")
    need(hasDoubt(), "n1 is shown as alive without the doubt in its record")
    world.loss = 0
    cluster.isolate(2)
    cluster.reboot(1)
    world.witnessUp = true
    cluster.run(40)
    need(cluster.owners.length === 0, "promoted without accept-loss")
    return cluster
  },
  "[FQ20] a newer configuration waits until a lost owner is fenced"() {
    const cluster = new ForcedCluster([5], "operator")
    const { world, file } = cluster
    world.powerOff(4, 5)
    cluster.run(20)
    for (const id of [4, 5]) cluster.give(1, { kind: "fence-confirm", node: nodeId(id) })
    cluster.give(1, { kind: "service-stop", service: ledger })
    cluster.run(5)
    const narrowed = service(ledger, { proof: "operator", nodes: ["n1", "n2", "n3"] })
    need(change(world, 1, { ...file, version: 2, service: [narrowed] }).startsWith("done"), "not changed")
    cluster.give(1, { kind: "service-start", service: ledger })
    cluster.run(10)
    cluster.lose(1, 2, 3)
    world.start(4, 5)
    forced(cluster, 5, 1, 2, 3).give(5, { kind: "service-move", service: ledger, to: nodeId(4) })
    cluster.run(10)
    world.kill(4)
    cluster.run(10)
    world.witnessUp = true
    world.start(1, 2, 3)
    cluster.run(40)
    need(cluster.status(5).services[0]?.state === "blocked", "the anchor does not wait for the fencing of n4")
    world.powerOff(4)
    cluster.give(5, { kind: "fence-confirm", node: nodeId(4) })
    need(
      world.runUntil(() => cluster.owners.some((id) => id <= 3), 60_000),
      "the newer configuration does not prevail",
    )
    return cluster
  },
  "[FQ5] a site with another configuration yields its own tickets too"() {
    const cluster = movedToNorth()
    const { world } = cluster
    world.start(4)
    forced(cluster, 4, 1, 2, 3).world.start(1)
    need(
      world.runUntil(() => world.core(1).forced !== undefined, 5_000),
      "n1 does not yield",
    )
    cluster.run(0.05)
    cluster.isolate(4)
    cluster.run(40)
    need(`${cluster.owners}` === "4", `the service runs on ${cluster.owners}`)
    world.heal()
    world.start(2, 3)
    need(
      world.runUntil(() => `${cluster.owners}` === "1", 60_000),
      "the newer configuration does not prevail",
    )
    return cluster
  },
  "[FQ5] so does a site that gets another configuration after it has lost the anchor"() {
    const cluster = movedToNorth(1)
    const { world } = cluster
    world.start(1, 4)
    forced(cluster, 4, 2, 3).isolate(1)
    world.start(2, 3)
    const hasYielded = (id: number) => world.host(id).disk?.openForce !== undefined
    need(
      world.runUntil(() => [2, 3].every(hasYielded), 5_000),
      "n2 and n3 do not yield",
    )
    cluster.isolate(4)
    cluster.run(30)
    world.heal()
    cluster.isolate(4)
    cluster.run(40)
    cluster.give(1, { kind: "service-start", service: ledger })
    cluster.run(10)
    need(world.core(1).config.version === 3, "n1 has not got the newer configuration")
    need(`${cluster.owners}` === "4", `the service runs on ${cluster.owners}`)
    return cluster
  },
  "[FQ10] a doubt outlasts a power failure right after the lapse"() {
    const cluster = forced(new ForcedCluster([3], "database"), 3, 1, 2)
    const { world } = cluster
    const named = [1, 2].map((id) => world.host(id))
    world.start(1, 2)
    world.runUntil(() => named.every(({ disk }) => disk?.openForce !== undefined), 5_000)
    cluster.isolate(3)
    cluster.run(5)
    promoted(cluster, 3).lose(3)
    cluster.run(15)
    world.heal()
    const marksFiles = named.map(({ marks }) => marks)
    world.start(3)
    need(
      world.runUntil(() => named.every(({ disk }) => disk?.openForce === undefined), 8_000),
      "no lapse",
    )
    world.powerOff(1, 2, 3)
    // Nothing waits for a write of `marks.json`.
    for (const [index, host] of named.entries()) host.marks = marksFiles[index] ?? []
    world.start(1, 2)
    cluster.run(40)
    need(cluster.owners.length === 0, "promoted without accept-loss")
    return cluster
  },
  "[FQ8] a set that shrank under the force is doubted after a lapse"() {
    const cluster = new ForcedCluster([2], "database")
    const { world } = cluster
    world.powerOff(2)
    world.runUntil(
      () => world.core(1).view?.members.length === 1 && world.core(1).view?.voice.deadline !== undefined,
      20_000,
    )
    world.witnessUp = false
    need(isForcedSoon(cluster, 1, 2), "refused")
    cluster.run(20)
    need(`${cluster.owners}` === "1", "the primary has stopped")
    world.cut(1, "@witness")
    cluster.reboot(1)
    cluster.run(10)
    world.start(2)
    cluster.run(0.5)
    world.cut(1, 2)
    world.witnessUp = true
    cluster.run(60)
    world.heal()
    cluster.run(20)
    return promoted(cluster, 1)
  },
  "[FQ8] so is one that grew, and shrank to what it was"() {
    const cluster = new ForcedCluster([1, 2], "database")
    const { world } = cluster
    cluster.give(1, { kind: "service-move", service: ledger, to: nodeId(3) })
    cluster.run(20)
    world.powerOff(1, 2)
    cluster.run(40)
    world.witnessUp = false
    need(isForcedSoon(cluster, 3, 1, 2), "refused")
    cluster.run(15)
    world.start(2)
    cluster.run(25)
    world.powerOff(2)
    need(
      world.runUntil(() => world.host(3).disk?.inSync?.[0]?.nodes.length === 1, 40_000),
      "n2 stays in the set",
    )
    cluster.run(0.08)
    world.powerOff(3)
    cluster.run(15)
    world.witnessUp = true
    world.start(3)
    need(
      world.runUntil(() => hasQuorum(world.core(3), world.core(3).steppedAt), 60_000),
      "n3 gets no quorum",
    )
    world.cut(3, "@witness")
    world.start(2)
    need(
      world.runUntil(() => world.host(2).disk?.openForce === undefined, 8_000),
      "n2 does not learn of the lapse",
    )
    world.powerOff(3)
    cluster.run(60)
    need(cluster.owners.length === 0, "promoted without accept-loss")
    return cluster
  },
  "[FQ8] so is one that has dropped a survivor, which then loses its record"() {
    const cluster = new ForcedCluster([4], "database")
    const { world } = cluster
    cluster.give(1, { kind: "service-move", service: ledger, to: nodeId(4) })
    cluster.run(15)
    world.powerOff(1, 2)
    cluster.run(25)
    world.witnessUp = false
    need(isForcedSoon(cluster, 4, 1, 2), "refused")
    cluster.run(5)
    cluster.lose(3)
    cluster.run(10)
    cluster.reboot(4)
    cluster.run(10)
    world.loseDisk(3)
    world.start(1, 2, 3)
    cluster.run(0.3)
    world.powerOff(4)
    world.witnessUp = true
    cluster.run(90)
    return cluster
  },
  "[FQ10] an anchor without quorum tells other sites of its lapsed writes"() {
    const cluster = promoted(forced(new ForcedCluster([2, 2], "database"), 4, 1, 2, 3), 4)
    const { world } = cluster
    cluster.reboot(4)
    cluster.run(10)
    world.cut(4, "@witness")
    world.witnessUp = true
    world.start(1, 2)
    cluster.run(60)
    need(cluster.owners.length === 0, "promoted without accept-loss")
    return cluster
  },
  "[FQ10] a doubt is above a history that the doubter has missed"() {
    const cluster = new ForcedCluster([5], "database")
    const { world } = cluster
    cluster.lose(4, 5)
    promoted(forced(cluster, 1, 2, 3, 4, 5), 1).world.start(2, 3)
    cluster.run(40)
    cluster.lose(1, 2, 3)
    world.start(4, 5)
    forced(cluster, 5, 1, 2, 3).isolate(5)
    cluster.run(3)
    promoted(cluster, 5).lose(5)
    cluster.run(15)
    forced(cluster, 4, 1, 2, 3, 5).world.start(1, 2)
    cluster.run(60)
    need(cluster.owners.length === 0, "promoted without accept-loss")
    return cluster
  },
  "[FQ8] a release from before a lapsed force spares no fencing": () =>
    afterRelease((cluster) => {
      const { world } = cluster
      const abstaining = () => [1, 2].filter((id) => world.core(id).durable.state.openForce !== undefined)
      world.start(1, 2)
      need(
        world.runUntil(() => abstaining().length === 2, 5_000),
        "north does not yield",
      )
      cluster.isolate(3)
      cluster.isolate(4)
      cluster.run(2)
      world.kill(3)
      cluster.reboot(4)
      cluster.run(5)
      world.heal()
      need(
        world.runUntil(() => abstaining().length === 0, 9_000),
        "north does not learn of the lapse",
      )
    }),
  "[FQ8] neither does it for nodes that only hear of the lapse": () =>
    afterRelease((cluster) => {
      cluster.world.kill(3)
      cluster.run(2)
      cluster.reboot(4)
      cluster.run(3)
      cluster.world.start(1, 2)
      cluster.run(0.05)
    }),
  "[FQ8] nor does it after a force that replaced the first one, and lapsed"() {
    const cluster = forcedAfterRelease()
    const { world } = cluster
    world.start(1)
    const isShown = () => cluster.status(4).peers.some(({ id, state }) => id === 1 && state === "alive")
    need(world.runUntil(isShown, 5_000), "n1 does not yield")
    cluster.isolate(1)
    world.services.stopFailing.add(`3:${ledger}`)
    world.powerOff(4)
    cluster.run(3)
    world.heal()
    cluster.run(8)
    world.cut(1, 3)
    need(cluster.force(1, 2, 4)?.kind === "done", "refused")
    cluster.run(2)
    cluster.reboot(1)
    cluster.run(5)
    world.witnessUp = true
    cluster.run(45)
    cluster.give(1, { kind: "fence-confirm", node: nodeId(2) })
    cluster.run(15)
    need(cluster.status(1).services[0]?.state === "blocked", "north does not wait for the fencing of n3")
    return cluster
  },
  "[FQ10] a reinstalled anchor does not vouch that nothing was written": () => reinstalledAnchor(0),
  "[FQ10] an anchor that has quorum after a reinstallation does not vouch either": () => reinstalledAnchor(3),
  "[FQ8] a lapse is reported only when the forced leases have ended"() {
    const cluster = forced(new ForcedCluster([2, 2]), 4, 1, 2)
    const { world } = cluster
    cluster.give(4, { kind: "service-move", service: ledger, to: nodeId(3) })
    cluster.run(10)
    for (const other of [1, 2, "@witness"]) world.cut(3, other)
    world.cut(4, "@witness")
    world.witnessUp = true
    world.start(1, 2)
    cluster.run(30)
    need(`${cluster.owners}` === "3", `the service runs on ${cluster.owners}`)
    cluster.isolate(3)
    world.kill(4)
    cluster.run(0.1)
    // North cannot know the forced epochs (SPEC FQ11.2).
    world.tolerate((rule) => rule === "I3")
    world.start(4)
    cluster.run(20)
    return cluster
  },
}

/** The anchor returns without its record, and reaches the other site `aloneFor` seconds after its start. */
function reinstalledAnchor(aloneFor: number): ForcedCluster {
  const cluster = forced(new ForcedCluster([2, 1], "database"), 3, 2)
  const { world } = cluster
  cluster.isolate(3)
  cluster.run(3)
  promoted(cluster, 3).world.powerOff(3)
  cluster.run(30)
  world.loseDisk(3)
  world.host(3).marks = []
  world.start(3)
  cluster.run(aloneFor)
  world.heal()
  cluster.run(10)
  world.witnessUp = true
  world.start(2)
  cluster.run(40)
  need(cluster.owners.length === 0, "promoted without accept-loss")
  return cluster
}
