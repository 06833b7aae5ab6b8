/** An in-sync set is not applied to other data than it is about (SPEC RS35). The database is the model. */

import { describe, expect, test } from "vitest"
import { localTime } from "../../../node-agent/simulation/machine.ts"
import { type Data, written } from "../../../node-agent/simulation/replicas/writes.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { nodeId } from "../../../protocol/units.ts"
import { accepted, type Plain, parse, service, sitesOf, witness } from "../../support/config-builder.ts"
import { change } from "../../support/configurations.ts"
import { readDocument } from "../faults/documents.ts"
import { World } from "../world/world.ts"
import { acceptLoss, ledger, setAt } from "./setup.ts"

/** Data that no primary of the cluster has written. */
function own(length: number): Data {
  return length === 0 ? undefined : written(own(length - 1), "0")
}

class Cluster {
  readonly world: World
  readonly #sites: Readonly<Record<string, number>>
  #version = 0

  constructor(sites: Readonly<Record<string, number>> = { north: 3 }) {
    this.#sites = sites
    this.world = new World(accepted(parse(this.#file("/srv/first"))), {
      seed: 1,
      readConfiguration: readDocument,
    })
    this.world.start()
  }

  #file(data?: string): Plain {
    this.#version += 1
    const resource = [{ kind: "postgresql", name: "data", data }]
    return {
      ...{ ...sitesOf(this.#sites), version: this.#version, witness },
      ticket: [{ name: "main", sites: Object.keys(this.#sites) }],
      service: data === undefined ? [] : [service(ledger, { ticket: "main", replicas: true, resource })],
    }
  }

  /** `isFinal`: as `service remove` does it, and not `config apply`. */
  remove(isFinal: boolean): void {
    const { world } = this
    world.command(1, { kind: "service-stop", service: ledger })
    world.run(4_000)
    if (isFinal)
      world.command(1, { kind: "service-accept-loss", service: ledger, node: nodeId(1), ifComplete: true })
    world.run(3_000)
    expect(change(world, 1, this.#file())).toContain("is active")
  }

  run(): this {
    expect(this.world.runUntil(() => this.world.active(ledger)[0] === 1, 60_000)).toBe(true)
    this.world.run(8_000)
    return this
  }

  put(...all: readonly Data[]): void {
    for (const [index, data] of all.entries()) {
      const instance = this.world.replicas.instance(nodeId(index + 1), ledger)
      instance.end()
      instance.data = data
    }
  }

  dataOn(id: number): Data {
    return this.world.replicas.instance(nodeId(id), ledger).data
  }

  /** Returns the nodes that run the service afterwards. */
  add(data: string): readonly number[] {
    expect(change(this.world, 1, this.#file(data))).toContain("is active")
    this.world.run(10_000)
    return this.world.active(ledger)
  }
}

describe("[RS35] a service that returns under its name", () => {
  test.each([
    ["service remove", "/srv/first", true],
    ["service remove", "/srv/second", true],
    ["config apply", "/srv/second", false],
  ])("after %s, in %s, starts on the only node with data", (_, data, isFinal) => {
    const cluster = new Cluster().run()
    cluster.remove(isFinal)
    cluster.put(undefined, own(5), undefined)
    expect(cluster.add(data)).toEqual([2])
  })

  test("waits for a node that missed the removal, whose old set then has no effect", () => {
    const cluster = new Cluster().run()
    cluster.world.powerOff(3)
    cluster.world.run(5_000)
    cluster.remove(true)
    cluster.put(undefined, undefined, own(5))
    expect(cluster.add("/srv/second")).toEqual([])
    cluster.world.start(3)
    cluster.world.run(30_000)
    expect(cluster.world.active(ledger)).toEqual([3])
  })

  test.each([
    ["a new database if no node has data", undefined, [1]],
    ["nothing while only the other site has data", own(5), []],
  ])("at two sites, starts %s", (_, data, active) => {
    const cluster = new Cluster({ north: 1, south: 1 }).run()
    cluster.remove(true)
    cluster.put(undefined, data)
    expect(cluster.add("/srv/second")).toEqual(active)
  })

  test.each(["/srv/first", "/srv/second"])(
    "in %s continues with the released node, whatever its epoch",
    (data) => {
      const cluster = new Cluster().run()
      cluster.remove(true)
      cluster.put(written(cluster.dataOn(1), "0"))
      expect(cluster.add(data)).toEqual([1])
    },
  )

  test("after an upgrade, passes over the longer data of an earlier attempt", () => {
    const cluster = new Cluster().run()
    cluster.remove(true)
    cluster.put(own(5), cluster.dataOn(2), undefined)
    expect(cluster.add("/srv/second")).toEqual([1])
  })

  test("does not go back to an older copy in another directory", () => {
    const cluster = new Cluster().run()
    const old = written(undefined, cluster.dataOn(2)?.epoch ?? "")
    cluster.remove(false)
    cluster.put(undefined, old, undefined)
    expect(cluster.add("/srv/second")).toEqual([])
  })

  test("waits for an operator if a standby has written more than the released node", () => {
    const cluster = new Cluster().run()
    cluster.remove(true)
    cluster.put(cluster.dataOn(1), written(cluster.dataOn(1), "0"))
    expect(cluster.add("/srv/first")).toEqual([])
    cluster.world.command(1, { kind: "service-accept-loss", service: ledger, node: nodeId(2) })
    cluster.world.run(5_000)
    expect(cluster.world.active(ledger)).toEqual([2])
  })

  test("creates no database in a mistyped directory, and continues when that is corrected", () => {
    const cluster = new Cluster().run()
    cluster.remove(false)
    const before = [1, 2, 3].map((id) => cluster.dataOn(id))
    cluster.put(undefined, undefined, undefined)
    expect(cluster.add("/srv/frist")).toEqual([])
    cluster.remove(false)
    cluster.put(...before)
    expect(cluster.add("/srv/first")).toEqual([1])
  })

  test("does not start from a stale replica that alone has data in the new directory", () => {
    const cluster = new Cluster().run()
    cluster.world.replicas.cuts.add("1>3").add("3>1")
    cluster.world.run(5_000)
    cluster.remove(false)
    cluster.put(undefined, undefined, cluster.dataOn(3))
    expect(cluster.add("/srv/second")).toEqual([])
  })

  test("creates no database beside real data after a first primary that never opened", () => {
    const cluster = new Cluster()
    cluster.world.replicas.unopened.add(`1:${ledger}`)
    expect(cluster.world.runUntil(() => setAt(cluster.world, 1).length > 0, 60_000)).toBe(true)
    cluster.world.replicas.cuts.add("1>2").add("2>1")
    expect(cluster.world.runUntil(() => !setAt(cluster.world, 1).includes(2), 20_000)).toBe(true)
    cluster.remove(false)
    cluster.world.replicas.unopened.clear()
    cluster.put(undefined, own(5), undefined)
    expect(cluster.add("/srv/first")).toEqual([])
  })
})

describe("at two sites", () => {
  const shownAt = (world: World, id: number) =>
    statusOf(world.core(id), localTime(world.host(id), world.now)).services[0]

  test("[RS21] the ticket of a new database goes to the site with the data", () => {
    const cluster = new Cluster({ north: 2, south: 2 })
    cluster.put(undefined, undefined, undefined, own(5))
    cluster.world.run(60_000)
    expect(cluster.world.active(ledger)).toEqual([4])
    expect(cluster.world.violations).toEqual([])
  })

  test("[RS18] a node at the other site that has given no position does not count as empty", () => {
    const cluster = new Cluster({ north: 1, south: 1 })
    const { world } = cluster
    cluster.put(undefined, own(5))
    const pass = world.event.bind(world)
    const details = { kind: "details", details: { timeline: 1 } } as const
    world.event = (id, event) =>
      pass(
        id,
        id === 2 && event.kind === "replica-told" && event.told.kind === "position"
          ? { ...event, told: details }
          : event,
      )
    world.run(60_000)
    expect(world.active(ledger)).toEqual([])
    expect(shownAt(world, 1)?.reason).toContain("waiting for the replication position of n2")
  })

  test("[RS17] while the service is stopped, an operator can choose the data of the other site", () => {
    const { world } = new Cluster({ north: 1, south: 1 }).run()
    world.command(1, { kind: "service-stop", service: ledger })
    world.run(5_000)
    expect(shownAt(world, 2)?.replicas?.[1]?.position).toBeDefined()
    acceptLoss(world, 2)
    world.run(10_000)
    world.command(2, { kind: "service-start", service: ledger })
    world.run(30_000)
    expect(world.active(ledger)).toEqual([2])
    expect(world.violations).toEqual([])
  })

  test("[RS18] a conflict names the nodes that have data", () => {
    const cluster = new Cluster({ north: 2, south: 2 })
    cluster.put(undefined, own(3), undefined, own(5))
    cluster.world.run(60_000)
    expect(shownAt(cluster.world, 1)?.reason).toMatch(/: n2 is not the only node with data.*on n2 and n4\)$/)
  })

  test("[RS21] a site suggests accepting a loss only once the silent holder has stopped renewing", () => {
    const { world } = new Cluster({ north: 1, south: 1 }).run()
    const isSuggested = () => shownAt(world, 2)?.reason_code === "data-elsewhere"
    world.cut(1, 2)
    for (let second = 0; second < 90; second++) {
      world.run(1_000)
      expect(isSuggested()).toBe(false)
    }
    world.powerOff(1)
    world.run(60_000)
    expect(isSuggested()).toBe(true)
  })
})
