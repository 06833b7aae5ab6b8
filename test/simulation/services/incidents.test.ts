/**
 * [A6] Incidents end when their causes do, and not before, whatever happens to the nodes that report them. The
 * histories are generated: nodes and their paths to the witness and to each other fail and come back.
 */
import * as fc from "fast-check"
import { expect, test } from "vitest"
import { nodeId } from "../../../protocol/units.ts"
import { calmVotes } from "../../support/calm.ts"
import { configOf } from "../../support/layouts.ts"
import { WitnessedWorld } from "../../support/witnessed-world.ts"

/** The profile with the fewest datagrams takes the least CPU time. */
const config = configOf("2x2", { profile: "relaxed", timings: calmVotes })
const nodes = [1, 2, 3, 4]
const faults = ["dead", "uplink", "gate", "clock"] as const
type Fault = (typeof faults)[number]

/** Something fails or comes back, and then some time passes. Node 0: the connection of the sites. */
interface Step {
  readonly fault: Fault
  readonly node: number
  readonly begins: boolean
  readonly wait: number
}

const step: fc.Arbitrary<Step> = fc.record({
  fault: fc.constantFrom(...faults),
  node: fc.constantFrom(0, ...nodes),
  begins: fc.boolean(),
  wait: fc.integer({ min: 1, max: 60 }),
})

/** The incident that a fault causes. */
const caused: Readonly<Record<Fault, string>> = {
  dead: "node-down",
  uplink: "witness-unreachable",
  gate: "gate-missing",
  clock: "clock-out-of-bounds",
}

class History {
  readonly cluster = new WitnessedWorld(config, { seed: 7, healthEvery: 2_000 })
  /** `fault node`, for all that last. */
  readonly #lasting = new Set<string>()

  constructor() {
    for (const node of nodes) this.cluster.world.host(node).gate = "ready"
    this.cluster.world.start()
    this.cluster.run(30)
  }

  apply({ fault, node, begins, wait }: Step): void {
    if (node === 0) this.#connectSites(!begins)
    else this.#set(fault, node, begins)
    const firing = this.#firing()
    this.cluster.run(wait, () => {
      for (const each of firing) expect(this.#firing(), "its cause lasts").toContain(each)
    })
  }

  #connectSites(isConnected: boolean): void {
    const { world } = this.cluster
    if (!isConnected) return world.cut("north", "south")
    for (const way of ["north>south", "south>north"]) world.cuts.delete(way)
  }

  #set(fault: Fault, node: number, begins: boolean): void {
    const { world } = this.cluster
    const name = `${fault} ${node}`
    if (begins === this.#lasting.has(name)) return
    if (begins) this.#lasting.add(name)
    else this.#lasting.delete(name)
    switch (fault) {
      case "dead":
        return begins ? world.kill(node) : world.start(node)
      case "uplink":
        if (begins) return world.cut(node, "@witness")
        for (const way of [`${node}>@witness`, `@witness>${node}`]) world.cuts.delete(way)
        return
      case "gate":
        if (this.#lasting.has(`dead ${node}`)) world.host(node).gate = begins ? "missing" : "ready"
        else world.setGate(node, begins ? "missing" : "ready")
        return
      case "clock":
        world.host(node).wallOffset = begins ? 80 : 0
    }
  }

  /** Incidents whose cause lasts. They may not end before it. */
  #firing(): readonly string[] {
    const lasting = [...this.#lasting].flatMap((name) => {
      const [fault, node] = name.split(" ")
      return faults.flatMap((each) => (each === fault ? [`${caused[each]} n${node}`] : []))
    })
    return this.cluster.live.flatMap(({ kind, labels, phase }) => {
      const name = `${kind} ${labels.node}`
      return phase !== "pending" && lasting.includes(name) ? [name] : []
    })
  }

  heal(): void {
    const { world } = this.cluster
    this.#connectSites(true)
    for (const fault of faults) for (const node of nodes) this.#set(fault, node, false)
    // A clock must be right for a minute.
    this.cluster.run(90)
    // Without news, a site that another one reports for would post only after five minutes.
    for (const node of [1, 3]) world.command(node, { kind: "node-online", node: nodeId(node) })
    this.cluster.run(40)
  }
}

test("[A6] when the cluster is healthy again, no incident remains open; none is resolved while its cause lasts", async () => {
  await fc.assert(
    fc.property(fc.array(step, { minLength: 1, maxLength: 10 }), (steps) => {
      const history = new History()
      for (const each of steps) history.apply(each)
      history.heal()
      const { cluster } = history
      // The longest time that an incident which kept coming back has to stay away.
      cluster.wait(7_200)
      expect(cluster.live.map(({ title, phase }) => `${title}: ${phase}`)).toEqual([])
    }),
    { numRuns: Number(process.env.SEEDS ?? 2), seed: 1, endOnFailure: true },
  )
})

/** The node that runs the service. */
const owner = ({ world }: WitnessedWorld): number => world.active("ledger")[0] ?? 0

test.each<[string, (cluster: WitnessedWorld) => void, readonly string[]]>([
  ["the service dies", (cluster) => cluster.world.die(owner(cluster), "ledger"), ["service-failed"]],
  [
    "another node runs the service too",
    (cluster) => cluster.world.startByHand(owner(cluster) === 1 ? 2 : 1, "ledger"),
    ["dual-active"],
  ],
  [
    "the agent stands still for 40 s",
    (cluster) => {
      cluster.world.freeze(1)
      cluster.run(40)
      cluster.world.thaw(1)
    },
    ["node-down", "mandate-lost"],
  ],
  [
    "the witness is away for a minute",
    (cluster) => {
      cluster.world.witness.up = false
      cluster.run(60)
      cluster.world.witness.up = true
    },
    ["witness-unreachable"],
  ],
])("[A6] %s: its incidents are resolved without an operator", (_, fail, kinds) => {
  const cluster = new WitnessedWorld(config, { seed: 7, healthEvery: 2_000 })
  cluster.world.start()
  cluster.run(30)
  fail(cluster)
  cluster.run(90)
  cluster.wait(7_200)
  expect(cluster.incidents.map(({ kind }) => kind)).toEqual(expect.arrayContaining([...kinds]))
  expect(cluster.live.map(({ title, phase }) => `${title}: ${phase}`)).toEqual([])
})
