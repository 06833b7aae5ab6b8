/**
 * Plays the same faults of the clients' network on a cluster with and without an additional link (SPEC CO). That
 * network also carries the first link, the replication, and the ways to the witness and to other sites.
 */
import { createRandom, draw } from "../../../node-agent/core/step/random.ts"
import { lengthOf } from "../../../node-agent/simulation/replicas/writes.ts"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { node, service } from "../../support/config-builder.ts"
import { configOf, ipService, selfLease } from "../../support/layouts.ts"
import { World } from "../world/world.ts"

export const addedLinks = ["network", "serial", "disk"] as const
export type AddedLink = (typeof addedLinks)[number]

/** The state of a node's switch port. `deaf` and `mute` pass packets one way, and `off` is a power failure. */
const ports = ["sound", "silent", "unplugged", "deaf", "mute", "off"] as const
export type Port = (typeof ports)[number]

export interface Setting {
  readonly layout: "1x2" | "1x3" | "1x4" | "2x2"
  readonly hasGateway: boolean
  readonly seed: number
  /** A node whose agent speaks protocol version 5. */
  readonly older?: number
  /** Limits the service `batch` to these nodes. */
  readonly batchNodes?: readonly string[]
}

/** A database and a plain service, each with and without a virtual IP. */
export const serviceNames = ["db", "store", "web", "batch"] as const
const withReplicas = ["db", "store"]
const withAddress = ["db", "web"]

/** In ms: long enough for a verdict, and for any failover of these clusters. */
const settleTime = { least: 15_000, most: 60_000 }

export class Plant {
  readonly world: World
  #ports: readonly Port[] = []

  constructor({ layout, hasGateway, seed, older, batchNodes }: Setting, added?: AddedLink) {
    const more = (id: number) => ({
      network: [`10.1.0.${id}`],
      serial: id > 2 ? [] : ["serial:/dev/ttyS0"],
      disk: ["disk:/dev/sdx"],
    })
    const config = configOf(layout, {
      profile: "relaxed",
      timings: { voice_ttl_ms: 12_000 },
      node: configOf(layout).nodes.map(({ id, site, wan }) =>
        node(id, site, {
          links: [`10.0.0.${id}`, ...(added ? more(id)[added] : [])],
          ...(wan && { wan: wan.host }),
        }),
      ),
      service: [
        service("db", { resource: [{ kind: "ip", name: "address", address: "10.0.0.101/24" }] }),
        service("store", selfLease),
        service("web", ipService),
        service("batch", { ...selfLease, ...(batchNodes && { nodes: batchNodes }) }),
      ],
    })
    const services = config.services.map((each) =>
      withReplicas.includes(each.name) ? { ...each, replicas: true as const } : each,
    )
    const world = new World({ ...config, services }, { seed, healthEvery: 1_000 })
    this.world = world
    world.replicas.sharesNetwork = true
    world.uplink.isRouted = ({ id }) => this.#portOf(id) === "sound"
    world.interfaces = ({ id }, link) => {
      return {
        hasCarrier: link > 0 || this.#portOf(id) !== "unplugged",
        gateway: hasGateway && link === 0 ? this.#portOf(id) === "sound" : undefined,
      }
    }
    if (older !== undefined) world.host(older).versions = { min: 2, max: 5 }
    world.start()
    if (!world.runUntil(() => serviceNames.every((name) => world.active(name).length > 0), 200_000))
      throw new Error("the services do not start")
    world.run(5_000)
  }

  #portOf(id: number): Port {
    return this.#ports[id - 1] ?? "sound"
  }

  /** Sets the port of each node, beginning with node 1, and runs for `duration` ms. */
  set(next: readonly Port[], duration: number): void {
    const { world } = this
    const before = this.#ports
    this.#ports = next
    world.cuts.clear()
    for (const [id, host] of world.hosts) {
      const port = this.#portOf(id)
      const was = before[id - 1] ?? "sound"
      for (const other of world.hosts.keys())
        for (const link of [0, "wan"]) {
          if (port !== "sound" && port !== "deaf") world.cuts.add(`${id}>${other}/${link}`)
          if (port !== "sound" && port !== "mute") world.cuts.add(`${other}>${id}/${link}`)
        }
      if (port === was) continue
      if (port === "off") world.powerOff(id)
      if (was === "off") world.start(id)
      for (const name of withAddress) world.services.setCarrier(host, serviceName(name), port !== "unplugged")
    }
    world.run(duration)
  }

  /** Sets the ports, waits for the wanted services, and returns those that are available. */
  settle(next: readonly Port[], wanted: readonly string[] = serviceNames): readonly string[] {
    const end = this.world.now + settleTime.most
    this.set(next, settleTime.least)
    for (;;) {
      const available = this.available()
      if (this.world.now >= end || wanted.every((name) => available.includes(name))) return available
    }
  }

  /** The services that clients can use: the owner's port works, and a database acknowledges writes. */
  available(): readonly string[] {
    const { world } = this
    const reached = serviceNames.flatMap((name) =>
      world
        .active(name)
        .filter((id) => this.#portOf(id) === "sound")
        .map((id) => {
          const instance = world.replicas.instance(nodeId(id), serviceName(name))
          return { name, instance, written: lengthOf(instance.data) }
        }),
    )
    world.run(1_000)
    return reached.filter(({ instance, written }) => instance.isWith(written)).map(({ name }) => name)
  }
}

/** Each state differs from the last in one port, or in all ports of the first site, as when a switch fails. */
export function drawCourse(seed: number): Setting & { readonly states: readonly (readonly Port[])[] } {
  const random = createRandom(seed)
  const pick = <T>(from: readonly [T, ...T[]]): T => from[Math.floor(draw(random) * from.length)] ?? from[0]
  const layout = pick(["1x2", "1x2", "1x3", "1x4", "2x2"] as const)
  let state = Array.from({ length: Number(layout.at(-1)) }, (): Port => "sound")
  const states = Array.from({ length: 3 }, () => {
    const index = Math.floor(draw(random) * state.length)
    const port = state[index] === "sound" ? pick(ports) : "sound"
    state = draw(random) < 0.2 && port !== "off" ? state.map(() => port) : state.with(index, port)
    return state
  })
  return { layout, hasGateway: draw(random) < 0.5, seed, states }
}

/** What an additional link has made worse in the course of this seed, and any violated invariants. */
export function harmOfLinks(seed: number): readonly string[] {
  const course = drawCourse(seed)
  const harm: string[] = []
  const play = (added?: AddedLink, wanted: readonly (readonly string[])[] = []) => {
    const plant = new Plant(course, added)
    const available = course.states.map((state, index) => plant.settle(state, wanted[index]))
    harm.push(...plant.world.violations)
    return available
  }
  const without = play()
  for (const added of addedLinks)
    for (const [index, available] of play(added, without).entries()) {
      const lost = without[index]?.filter((name) => !available.includes(name)) ?? []
      const states = course.states.slice(0, index + 1).join(" > ")
      const setting = `${course.layout}${course.hasGateway ? " with a gateway" : ""}`
      if (lost.length > 0) harm.push(`${setting}, ${states}: the ${added} link costs ${lost.join(", ")}`)
    }
  return harm
}
