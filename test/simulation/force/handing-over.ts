/** Courses in which the returning nodes must store what the force has done before they vote again. */

import { doubtedServices } from "../../../node-agent/core/force/doubts.ts"
import { service } from "../../support/config-builder.ts"
import { selfLease } from "../../support/layouts.ts"
import { ledger } from "../replicas/setup.ts"
import { forced, need, promoted } from "./course-steps.ts"
import { ForcedCluster } from "./troubles.ts"

export const handingOverCourses = {
  "[FQ8] after a lapse, the status tells the forced node's data from the others'"() {
    const cluster = promoted(forced(new ForcedCluster([2], "database"), 2, 1), 2)
    cluster.reboot(2)
    cluster.run(5)
    cluster.world.start(1)
    cluster.run(15)
    const { reason = "" } = cluster.status(1).services[0] ?? {}
    need(/n1 may lack writes that .*n2 has the data of a forced quorum/.test(reason), reason)
    return cluster
  },
  "[FQ15] a force waits for the leases of a survivor that had quorum meanwhile"() {
    const cluster = new ForcedCluster([1, 3])
    const { world } = cluster
    cluster.lose(1)
    cluster.run(10)
    cluster.isolate(4)
    need(cluster.force(4, 1)?.kind === "done", "refused")
    world.witnessUp = true
    need(cluster.runsWithin(18), "n2 and n3 do not continue")
    cluster.run(0.5)
    // The link works one way at a time, so the notices pass, and no common ring forms.
    for (const id of [2, 3]) world.cuts.delete(`4>${id}`)
    need(
      world.runUntil(() => [2, 3].every((id) => world.core(id).forced !== undefined), 3_000),
      "no notice",
    )
    cluster.isolate(4)
    for (const id of [2, 3]) world.cuts.delete(`${id}>4`)
    need(
      world.runUntil(() => world.core(4).forced?.uninformed.length === 0, 3_000),
      "no answer",
    )
    cluster.isolate(4)
    cluster.run(5)
    need(`${cluster.owners}` === "4", `the service runs on ${cluster.owners}`)
    return cluster
  },
  "[FQ15] so it does at another site, where closing the lease file may fail"() {
    const cluster = new ForcedCluster([1, 2])
    const { world } = cluster
    cluster.lose(3)
    cluster.run(10)
    cluster.isolate(1)
    need(cluster.force(1, 3)?.kind === "done", "refused")
    world.witnessUp = true
    need(cluster.runsWithin(19), "n2 does not continue")
    cluster.run(0.2)
    world.fillLeaseDisk(2, true)
    world.host(2).leases.delete = () => false
    world.services.stopDurations.set(`2:${ledger}`, 2_000)
    for (const path of ["1>2", "2>1"]) world.cuts.delete(path)
    cluster.run(25)
    need(`${cluster.owners}` === "1", `the service runs on ${cluster.owners}`)
    return cluster
  },
  "[FQ8] an earlier set of the force does not end the doubt when another site brings it back"() {
    const cluster = forced(new ForcedCluster([1, 5], "database"), 6, 2, 3, 4)
    const { world } = cluster
    cluster.run(20)
    promoted(cluster, 6).isolate(6)
    cluster.isolate(1)
    const isAlone = () =>
      world.host(6).disk?.inSync?.every(({ nodes, leaving }) => nodes.length === 1 && !leaving) === true
    need(world.runUntil(isAlone, 30_000), "n6 does not continue alone")
    cluster.run(0.05)
    world.powerOff(6)
    cluster.run(25)
    world.heal()
    // Neither n1 nor n5 learns of the lapse.
    for (const id of [1, 5]) cluster.isolate(id)
    world.start(6)
    cluster.run(5)
    world.start(2, 3, 4)
    cluster.run(8)
    world.powerOff(6)
    cluster.run(5)
    world.heal()
    cluster.run(8)
    cluster.isolate(1)
    world.witnessUp = true
    cluster.run(40)
    need(cluster.owners.length === 0, "promoted without accept-loss")
    // The wait for n6 (SPEC RS26.7) would also prevent a promotion here.
    need(doubtedServices(world.core(2)).length > 0, "the doubt has ended")
    return cluster
  },
  "[FQ8] a member that reboots under a live force leaves no lasting doubt"() {
    const cluster = promoted(forced(new ForcedCluster([2, 2], "database"), 4, 1, 2), 4)
    cluster.reboot(3)
    cluster.run(20)
    const inDoubt = cluster.live.filter((id) => doubtedServices(cluster.world.core(id)).length > 0)
    need(inDoubt.length === 0, `the set is in doubt on ${inDoubt}`)
    return cluster
  },
  "[FQ10] a doubt is above the histories that the replaced force has begun"() {
    const cluster = forced(new ForcedCluster([3], "database"), 3, 1, 2)
    const { world } = cluster
    world.start(1)
    need(
      world.runUntil(() => world.host(1).disk?.openForce !== undefined, 5_000),
      "n1 does not yield",
    )
    world.powerOff(1)
    cluster.run(15)
    const { history = 0 } = promoted(cluster, 3).world.host(3).disk?.inSync?.[0] ?? {}
    world.powerOff(3)
    world.start(1)
    const doubt = forced(cluster, 1, 2, 3).world.host(1).disk?.doubts?.[0]?.history ?? 0
    need(history > 0 && doubt > history, `a set of history ${history} would end the doubt of ${doubt}`)
    return cluster
  },
  "[FQ9] a force stays until a majority has its set, although the votes arrive"() {
    const cluster = promoted(forced(new ForcedCluster([1, 1], "database"), 2, 1), 2)
    const { world } = cluster
    const { network } = world
    const send = network.send.bind(network)
    // Only a message with a set is this long.
    network.send = (from, sent, ...rest) =>
      from.id === 2 && sent.bytes.length > 450 ? undefined : send(from, sent, ...rest)
    world.start(1)
    cluster.run(20)
    need(world.core(2).forced !== undefined, "the force has ended")
    network.send = send
    need(
      world.runUntil(() => world.core(2).forced === undefined, 20_000),
      "the force does not end",
    )
    return cluster
  },
  "[FQ9] [RS5] half a site does not end it with a set that the other half could not learn"() {
    const cluster = promoted(forced(new ForcedCluster([2, 1], "database"), 3, 1, 2), 3)
    const { world } = cluster
    const { network } = world
    const send = network.send.bind(network)
    // n1 votes, but gets the set only when it can no longer write its memo.
    network.send = (from, sent, ...rest) =>
      from.id === 3 && sent.bytes.length > 450 ? undefined : send(from, sent, ...rest)
    world.cut(3, "@witness")
    world.witnessUp = true
    world.start(1)
    cluster.run(30)
    world.cut(1, "@witness")
    network.send = send
    const hasEnded = () => world.core(3).forced === undefined
    need(!world.runUntil(hasEnded, 8_000), "the force has ended without the set in north's memo")
    world.heal()
    world.cut(3, "@witness")
    need(world.runUntil(hasEnded, 60_000), "the force does not end")
    world.powerOff(1, 3)
    world.start(2)
    need(!cluster.runsWithin(90), "promoted without the forced writes")
    return cluster
  },
  "[FQ9] it also does if its site has lost the ticket"() {
    const cluster = promoted(forced(new ForcedCluster([1, 1], "database"), 2, 1), 2)
    const { world } = cluster
    cluster.give(2, { kind: "service-stop", service: ledger })
    cluster.run(10)
    cluster.give(2, { kind: "maintenance-on", service: undefined, isLocal: true })
    world.freeze(2)
    cluster.run(8)
    world.thaw(2)
    cluster.run(15)
    world.start(1)
    need(
      world.runUntil(() => world.core(2).forced === undefined, 20_000),
      "the force does not end",
    )
    const [stored, made] = [1, 2].map((id) => world.host(id).disk?.inSync?.[0]?.number)
    need(stored === made, `the force has ended while n1 has the set ${stored}`)
    return cluster
  },
  "[FQ5] a lapsed force that a peer still passes on does not displace its successor"() {
    const ticket = [{ name: "main", sites: ["west", "north"] }]
    const services = [service(ledger, { ...selfLease, ticket: "main", nodes: ["n1", "n3", "n4"] })]
    const cluster = forced(new ForcedCluster([1, 1, 2], "self-lease", { ticket, service: services }), 4, 3)
    const { world } = cluster
    cluster.reboot(4)
    cluster.run(0.15)
    for (const path of ["4>1", "4>2"]) world.cuts.add(path)
    cluster.run(6)
    need(cluster.force(4, 3)?.kind === "done", "refused")
    const second = world.core(4).forced?.force.id
    const stored = () => world.host(1).disk?.openForce?.id
    // n1 cannot ask, and so does not learn that the first force has lapsed.
    for (const path of ["1>2", "1>4"]) world.cuts.add(path)
    cluster.run(0.1)
    world.cuts.delete("4>1")
    need(
      world.runUntil(() => stored() === second, 2_000),
      "n1 does not obey the second force",
    )
    world.cut(1, 4)
    cluster.reboot(1)
    world.cuts.delete("1>2")
    cluster.run(4)
    need(stored() === second, `n1 has stored the force ${stored()} in place of ${second}`)
    return cluster
  },
  "[FQ13] a node that has lost its record confirms a lapse again"() {
    // With a faster ring, the ticket has a holder before n1 has confirmed, as in the next course.
    const timings = {
      heartbeat_ms: 1_000,
      lease_ms: 1_200,
      voice_ttl_ms: 10_000,
      mandate_ttl_ms: 4_000,
      wan_silent_ms: 3_000,
    }
    const cluster = promoted(forced(new ForcedCluster([1, 1], "database", { timings }), 2, 1), 2)
    const { world } = cluster
    const isShown = () => cluster.status(2).peers.every(({ state }) => state === "alive")
    cluster.reboot(2)
    cluster.run(5)
    world.cut(1, "@witness")
    world.start(1)
    need(world.runUntil(isShown, 9_000), "n1 is not shown as alive")
    world.powerOff(1)
    cluster.run(10)
    world.loseDisk(1)
    world.start(1)
    need(world.runUntil(isShown, 9_000), "n1 is not shown as alive again")
    need(
      (world.host(1).disk?.doubts ?? []).length > 0,
      "n1 is shown as alive without the doubt in its record",
    )
    return cluster
  },
  "[FQ13] a node that loses its record after the ticket had a holder again is not promoted"() {
    const cluster = promoted(forced(new ForcedCluster([1, 1], "database"), 2, 1), 2)
    const { world } = cluster
    cluster.reboot(2)
    cluster.run(5)
    world.start(1)
    need(
      world.runUntil(() => world.host(2).disk?.forceNews === undefined, 30_000),
      "the news is kept",
    )
    world.powerOff(1)
    cluster.run(10)
    world.loseDisk(1)
    world.witnessUp = true
    world.start(1)
    cluster.run(15)
    // Without the witness's vote, n1 could not get the ticket whatever its data.
    need(cluster.give(1, { kind: "witness-accept" })?.kind === "done", "the witness is not accepted")
    cluster.run(15)
    cluster.isolate(2)
    cluster.run(40)
    need(cluster.status(1).witness.state === "ok", "n1 does not trust the witness")
    need(cluster.owners.length === 0, "promoted without accept-loss")
    return cluster
  },
  "[FQ1] a site does not replace a force whose database it cannot take over"() {
    const ticket = [{ name: "south", sites: ["south"] }]
    const services = [service(ledger, { ...selfLease, ticket: "south", nodes: ["n3", "n4"] })]
    const cluster = forced(new ForcedCluster([2, 2], "database", { ticket, service: services }), 4, 3)
    cluster.lose(2, 4)
    const { message = "" } = cluster.force(1, 2, 3, 4) ?? {}
    need(message.includes("this site cannot take that service over"), `the answer is: ${message}`)
    return cluster
  },
  "[FQ1] nor does it after that force has lapsed"() {
    const ticket = [{ name: "south", sites: ["south"] }]
    const services = [service(ledger, { ...selfLease, ticket: "south", nodes: ["n3", "n4"] })]
    const cluster = forced(new ForcedCluster([2, 2], "database", { ticket, service: services }), 4, 3)
    promoted(cluster, 4).reboot(4)
    cluster.run(10)
    cluster.lose(2, 4)
    const { message = "" } = cluster.force(1, 2, 3, 4) ?? {}
    need(message.includes("this site cannot take that service over"), `the answer is: ${message}`)
    return cluster
  },
  "[FQ3] a forced site passes on an epoch above a lapsed force, even for a ticket that it cannot hold"() {
    const ticket = [{ name: "main", sites: ["west", "south"] }]
    const services = [service(ledger, { ...selfLease, ticket: "main", nodes: ["n3", "n4", "n5"] })]
    const cluster = forced(new ForcedCluster([2, 2, 1], "self-lease", { ticket, service: services }), 4, 5)
    const { world } = cluster
    need(cluster.runsWithin(10), "south runs nothing")
    cluster.reboot(4)
    cluster.run(15)
    // Only the record of n1 is left of the first force.
    world.powerOff(2, 3, 4)
    cluster.reboot(1)
    forced(cluster, 1, 2, 3, 4, 5).world.start(5)
    const isShown = () => cluster.status(1).peers.some(({ id, state }) => id === 5 && state === "alive")
    need(world.runUntil(isShown, 9_000), "n5 is not shown as alive")
    cluster.isolate(1)
    world.witnessUp = true
    need(cluster.runsWithin(70), "west runs nothing")
    cluster.run(1)
    return cluster
  },
  "[FQ10] a doubt passes through a forced site that has no replica"() {
    const ticket = [{ name: "main", sites: ["south", "north"] }]
    const services = [service(ledger, { ...selfLease, ticket: "main", nodes: ["n3", "n4", "n5"] })]
    const cluster = new ForcedCluster([1, 4], "database", { ticket, service: services })
    const { world } = cluster
    promoted(forced(cluster, 5, 2, 3, 4), 5).isolate(5)
    cluster.run(1)
    cluster.lose(5)
    world.heal()
    forced(cluster, 1, 2, 3, 4, 5).world.start(2, 3, 4)
    // The anchor's datagrams to a node are lost from the moment at which that node has yielded.
    const { network } = world
    const send = network.send.bind(network)
    network.send = (from, sent, ...rest) =>
      from.id === 1 && world.host(sent.to).disk?.openForce ? undefined : send(from, sent, ...rest)
    const areShown = () => cluster.status(1).peers.every(({ id, state }) => id === 5 || state === "alive")
    need(world.runUntil(areShown, 9_000), "south is not shown as alive")
    forced(cluster, 3, 1, 5).world.witnessUp = true
    cluster.run(70)
    need(cluster.owners.length === 0, "promoted without accept-loss")
    return cluster
  },
  "[FQ13] a later history of the returning nodes is doubted too"() {
    const cluster = new ForcedCluster([3], "database")
    const { world } = cluster
    cluster.lose(3)
    world.powerOff(1, 2)
    world.wipe(1, ledger)
    world.loseWrites(world.host(2), ledger, 50)
    world.start(1, 2)
    cluster.run(15)
    promoted(cluster, 2).world.powerOff(1, 2)
    world.host(3).wallOffset = -3_600_000
    world.start(3)
    promoted(forced(cluster, 3, 1, 2), 3).reboot(3)
    cluster.run(5)
    world.start(1, 2)
    cluster.run(30)
    need(cluster.owners.length === 0, "promoted without accept-loss")
    return cluster
  },
  "[FQ14] a node answers the anchor only once it has stored the force"() {
    const cluster = forced(new ForcedCluster([1, 2]), 3, 1)
    const { world } = cluster
    world.cut(2, 3)
    cluster.run(3)
    // The anchor's handshake reaches n1, but its notices are lost.
    const { network } = world
    const send = network.send.bind(network)
    network.send = (from, sent, ...rest) =>
      from.id === 3 && sent.to === 1 && sent.bytes.length > 180 ? undefined : send(from, sent, ...rest)
    world.start(1)
    const isShown = () => cluster.status(3).peers.some(({ id, state }) => id === 1 && state === "alive")
    need(!world.runUntil(isShown, 5_000), "n1 is shown as alive without the force in its record")
    network.send = send
    need(world.runUntil(isShown, 5_000), "n1 is never shown as alive")
    return cluster
  },
  "[FQ10] a force that ends in doubt leaves the doubt in each voter's record"() {
    const cluster = new ForcedCluster([1, 3], "database")
    const { world } = cluster
    forced(cluster, 4, 1).isolate(4)
    cluster.run(3)
    promoted(cluster, 4).lose(4)
    world.heal()
    cluster.run(15)
    forced(cluster, 3, 1, 4)
    const { marks } = world.host(1)
    world.start(1)
    const hasEnded = () =>
      world.host(1).disk?.pastForce?.outcome === "completed" && !world.host(1).disk?.openForce
    need(world.runUntil(hasEnded, 40_000), "the force does not end")
    world.powerOff(1, 2, 3)
    // Nothing waits for a write of `marks.json`.
    world.host(1).marks = marks
    world.witnessUp = true
    world.start(1)
    cluster.run(50)
    need(cluster.owners.length === 0, "promoted without accept-loss")
    return cluster
  },
}
