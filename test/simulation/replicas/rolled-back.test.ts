/** Data that went back to a snapshot, with or without the agent's state (SPEC I9). */
import { expect, test } from "vitest"
import { replicaRoleOf } from "../../../node-agent/control/health/paths.ts"
import { type InstanceNote, startTopics } from "../../../node-agent/core/step/replica.ts"
import { contains, written } from "../../../node-agent/simulation/replicas/writes.ts"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { nodeId } from "../../../protocol/units.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { answerWith, statusAt } from "../world/status.ts"
import type { World } from "../world/world.ts"
import { everywhere } from "./chaos.ts"
import { acceptLoss, hasTicket, isActive, ledger, setAt, settled, started } from "./setup.ts"

const instance = (world: World, id: number) => world.replicas.instance(nodeId(id), ledger)
const status = (world: World, id: number) => statusAt(world, id)
const replicasAt = (world: World, id: number) => status(world, id).services[0]?.replicas ?? []
const alerts = (world: World) =>
  world.log.map(({ event }) => event).filter((each) => each.startsWith("writes-"))

const verdictAt = (world: World, id: number) => judge(answerWith(status(world, id)))

function pair(config = calmConfigOf("1x2")): World {
  const world = started(config)
  return settled(world, () => setAt(world, 1).length === 2, 2_000)
}

/** Both nodes are off, and one has lost the last `age` ms. */
function revert(world: World, id: number, what: "data" | "data-and-state", age = 4_000): World {
  const snapshot = world.snapshot(id, ledger)
  world.run(age)
  world.powerOff(3 - id)
  world.revert(snapshot, what)
  return world
}

function expectInSync(world: World, primary: number): void {
  const isInSync = () => isActive(world, primary) && setAt(world, primary).length === 2
  expect(world.runUntil(isInSync, 90_000)).toBe(true)
  expect(world.violations).toEqual([])
}

test.each([
  [2, "data", 4_000],
  [1, "data", 4_000],
  [2, "data-and-state", 100_000],
] as const)("[I9] [RS37] node %i waits for the other one after a rollback of its %s", (id, what, age) => {
  const world = revert(pair(), id, what, age)
  world.start(id)
  world.run(60_000)
  expect(verdictAt(world, id).not_running).toMatchObject([
    {
      text: expect.stringContaining(`n${id} has lost some of its data (it ends at`),
      fix: expect.stringMatching(`^Bring back n${3 - id}.* accept-loss ledger n${id}$`),
    },
  ])
  world.start(3 - id)
  expectInSync(world, 3 - id)
})

test("[RS37] another database is refused, however far it is", () => {
  const world = pair()
  world.powerOff(1, 2)
  const own = instance(world, 2)
  own.data = own.data && { ...own.data, identity: "other" }
  world.start(2)
  world.run(60_000)
  expect(status(world, 2).services[0]?.reason).toContain("n2 has a different database")
})

test("[RS37] a cold start waits for the last primary while it recovers", () => {
  const world = pair()
  world.powerOff(1, 2)
  world.replicas.unstartable.add(`1:${ledger}`)
  world.start()
  const note = (...notes: readonly InstanceNote[]) =>
    world.event(nodeId(1), { kind: "replica-told", service: ledger, told: { kind: "notes", notes } })
  world.run(5_000)
  note({ topic: startTopics.recovering, effect: "info", text: "is starting" })
  expect(world.runUntil(() => isActive(world, 2), 60_000)).toBe(false)
  note()
  expect(world.runUntil(() => isActive(world, 2), 20_000)).toBe(true)
})

test("[RS37] a site with rolled-back data leaves the ticket to the other site", () => {
  const world = revert(pair(everywhere(calmConfigOf("2x1"))), 1, "data-and-state")
  world.start()
  expectInSync(world, 2)
  expect(hasTicket(world, 1)).toBe(false)
})

test("[RS37] a rolled-back standby is out of the set and has no readers until it has caught up", () => {
  const world = pair()
  const { data } = world.snapshot(2, ledger)
  world.run(20_000)
  world.books.broke(nodeId(2), ledger)
  Object.assign(instance(world, 2), { data, speed: 2 })
  // As after each start of an instance.
  const set = `follow:${data?.epoch}`
  world.replicas.carryOut(world.host(2), {
    kind: "replicate",
    service: ledger,
    order: { kind: "tell-position", set },
  })
  world.run(100)
  expect(replicaRoleOf("n2", replicasAt(world, 2))).toEqual({ role: "none" })
  world.run(2_000)
  expect(setAt(world, 1)).toEqual([1])
  expectInSync(world, 1)
  expect(replicaRoleOf("n2", replicasAt(world, 2)).role).toBe("replica")
})

test.each(["accept-loss", "reinit"])("[RS38] writes that the primary lacks stay until %s", (way) => {
  // Too recent for the witness.
  const world = revert(pair(), 2, "data-and-state")
  const { data } = instance(world, 1)
  world.books.excuse(nodeId(2), ledger)
  world.start(2)
  expect(world.runUntil(() => isActive(world, 2), 90_000)).toBe(true)
  world.start(1)
  world.run(10_000)
  expect(alerts(world)).toEqual(["writes-missing"])
  world.powerOff(1, 2)
  world.start()
  world.run(30_000)
  expect(isActive(world, 2)).toBe(true)
  expect(instance(world, 1).data === data).toBe(true)
  expect(verdictAt(world, 2).faults.find(({ critical }) => critical)?.text).toContain(
    "on n1: it has acknowledged writes",
  )
  if (way === "reinit") world.reinit(nodeId(1), ledger)
  else {
    world.command(1, { kind: "service-stop", service: ledger })
    world.run(3_000)
    acceptLoss(world, 1)
    world.command(1, { kind: "service-start", service: ledger })
  }
  expectInSync(world, way === "reinit" ? 2 : 1)
  expect(contains(instance(world, 2).data, data)).toBe(way === "accept-loss")
  expect(instance(world, 2).setAside).toHaveLength(way === "reinit" ? 0 : 1)
  expect(alerts(world).at(-1)).toBe("writes-settled")
})

test("[RS38] an old primary is simply rewound after an ordinary failover", () => {
  const world = pair()
  instance(world, 1).write(10)
  world.powerOff(1)
  expect(world.runUntil(() => isActive(world, 2), 60_000)).toBe(true)
  world.start(1)
  expectInSync(world, 2)
  expect([instance(world, 1).setAside.length, alerts(world)]).toEqual([0, []])
})

test("[RS17] only --create starts an empty database", () => {
  const world = pair()
  world.powerOff(1)
  world.wipe(2, ledger)
  world.start(2)
  world.run(60_000)
  expect(verdictAt(world, 2).not_running[0]?.text).toContain("n2 has no data")
  acceptLoss(world, 2)
  expect(world.runUntil(() => isActive(world, 2), 5_000)).toBe(false)
  expect(world.answers.at(-1)?.result.message).toContain("n2 has no usable data")
  world.command(2, { kind: "service-accept-loss", service: ledger, node: nodeId(2), create: true })
  expect(world.runUntil(() => isActive(world, 2), 10_000)).toBe(true)
})

test("[RS17] a new service needs --create too, if its chosen node turns out to be empty", () => {
  const world = started(calmConfigOf("1x2"))
  world.loseControl(2)
  world.run(10_000)
  acceptLoss(world, 2)
  world.run(1_000)
  world.connectControl(2)
  expect(world.runUntil(() => world.active(ledger).length > 0, 60_000)).toBe(false)
  expect(verdictAt(world, 1).not_running[0]?.fix).toContain("quorumbeat service accept-loss ledger NODE")
  acceptLoss(world, 2)
  world.run(1_000)
  expect(world.answers.at(-1)?.result.message).toContain("add --create to start empty")
  world.command(2, { kind: "service-accept-loss", service: ledger, node: nodeId(2), create: true })
  expect(world.runUntil(() => isActive(world, 2), 10_000)).toBe(true)
})

test("[RS38] writes that the primary lacks also stay if their mark makes it begin a new history", () => {
  const world = revert(pair(), 2, "data-and-state")
  world.books.excuse(nodeId(2), ledger)
  world.start(2)
  expect(world.runUntil(() => isActive(world, 2), 90_000)).toBe(true)
  const { data } = instance(world, 1)
  world.host(1).marks = world.host(1).marks?.map(({ highest }) => {
    const later = { ...highest, history: 4e9 }
    return { highest: later, own: later }
  })
  world.start(1)
  world.run(10_000)
  expect(world.core(2).ordered.inSync?.[0]?.history).toBeGreaterThan(4e9)
  expect([alerts(world), instance(world, 1).data === data]).toEqual([["writes-missing"], true])
})

/** The core takes the model for this agent's resource. */
function ofAgent(layout: "1x2" | "1x4", agent: string): ClusterConfig {
  const config = calmConfigOf(layout)
  const services = config.services.map((each) => {
    return { ...each, resources: [{ ...each.resources[0], kind: "ocf", agent, parameters: {} }] }
  })
  return { ...config, services } as unknown as ClusterConfig
}

test("[RS17] a disk that was made usable by hand needs no --create", () => {
  const world = pair(ofAgent("1x2", "ocf:linbit:drbd"))
  const { data } = instance(world, 2)
  world.powerOff(1)
  world.wipe(2, ledger)
  world.start(2)
  expect(world.runUntil(() => isActive(world, 2), 60_000)).toBe(false)
  instance(world, 2).data = data
  acceptLoss(world, 2)
  expect(world.runUntil(() => isActive(world, 2), 10_000)).toBe(true)
})

test.each(["before", "after"])("[MD9] a new image that is reported %s the command needs --create", (when) => {
  const config = calmConfigOf("1x2")
  const mirror = { kind: "directory", paths: ["/srv/data"], images: "/images" }
  const services = config.services.map((each) => ({
    ...each,
    resources: [{ ...each.resources[0], ...mirror }],
  }))
  const world = pair({ ...config, services } as unknown as ClusterConfig)
  world.powerOff(1)
  world.revert({ ...world.snapshot(2, ledger), data: written(undefined, "0") }, "data")
  const carryOut = world.replicas.carryOut.bind(world.replicas)
  world.replicas.carryOut = (host, effect) => {
    if (when === "before" || effect.order.kind !== "tell-position") carryOut(host, effect)
  }
  world.start(2)
  world.run(60_000)
  world.replicas.carryOut = carryOut
  acceptLoss(world, 2)
  expect(world.runUntil(() => isActive(world, 2), 10_000)).toBe(false)
  if (when === "before") expect(world.answers.at(-1)?.result.message).toContain("n2 has a new image")
  world.command(2, { kind: "service-accept-loss", service: ledger, node: nodeId(2), create: true })
  expect(world.runUntil(() => isActive(world, 2), 10_000)).toBe(true)
})

test("[RS37] a failover of Redis waits a minute for a replica that gives no position", () => {
  const world = started(ofAgent("1x4", "ocf:heartbeat:redis"))
  settled(world, () => setAt(world, 1).length === 4, 2_000)
  const carryOut = world.replicas.carryOut.bind(world.replicas)
  world.replicas.carryOut = (host, effect) => {
    if (host.id !== 4 || effect.order.kind !== "tell-position") carryOut(host, effect)
  }
  world.powerOff(1)
  expect(world.runUntil(() => isActive(world, 2, 3), 55_000)).toBe(false)
  expect(world.runUntil(() => isActive(world, 2, 3), 30_000)).toBe(true)
})

test("[RS17] accept-loss at an asynchronous site moves the ticket once the holder has lost its data", () => {
  const world = started(calmConfigOf("2x1"))
  settled(world, () => isActive(world, 1), 10_000)
  acceptLoss(world, 2)
  expect(world.answers.at(-1)?.result.message).toContain("another site may still run ledger")
  world.wipe(1, ledger)
  world.start(1)
  world.run(40_000)
  expect([hasTicket(world, 1), world.active(ledger)]).toEqual([true, []])
  acceptLoss(world, 2)
  expect(world.runUntil(() => isActive(world, 2), 30_000)).toBe(true)
  const { data } = instance(world, 2)
  expect(world.runUntil(() => contains(instance(world, 1).data, data), 30_000)).toBe(true)
  expect(world.violations).toEqual([])
})
