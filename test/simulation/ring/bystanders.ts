/** Powers off nodes that run nothing, in a ring whose hops take as long as those of real agents. */
import { localTime } from "../../../node-agent/simulation/machine.ts"
import type { SimulatorOptions } from "../../../node-agent/simulation/options.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import type { RenewalGap } from "../../../protocol/proof-sheet/next-ring.ts"
import { World } from "../world/world.ts"

/** With the acknowledgement, the token and the network, a hop takes 0.78 ms. */
const cpu = { step: 0.45 }
const lanDelay = 0.1

/** The longest gaps of all survivors, because each of them could be an owner. */
export interface Death extends RenewalGap {
  readonly stops: number
}

export class Site {
  readonly world: World
  readonly #config: ClusterConfig

  constructor(config: ClusterConfig, options: SimulatorOptions = {}) {
    this.#config = config
    this.world = new World(config, { seed: config.nodes.length, lanDelay, jitter: 0.2, ...options })
    this.world.start()
    // A membership that forms soon after a cold start waits for more nodes.
    this.world.run(1_000)
    this.settle()
  }

  /** The running nodes of the site of node 1, in the order of the ring. */
  get members() {
    const { site } = this.world.host(1)
    return [...this.world.hosts.values()].flatMap((host) =>
      host.node === undefined || host.site !== site ? [] : [{ host, node: host.node }],
    )
  }

  get idle(): readonly number[] {
    return this.members.filter(({ host }) => host.running.size === 0).map(({ host }) => host.id)
  }

  /** Runs until the ring is whole and all services run, and then charges CPU time. */
  settle(): void {
    const { world } = this
    const { timings, services } = this.#config
    const isWhole = (): boolean =>
      this.members.every(
        ({ node }, _, all) =>
          node.membership.kind === "operational" && node.view?.members.length === all.length,
      ) &&
      services.every(({ name }) =>
        this.members.some(({ node }) => node.activations.get(name)?.phase === "running"),
      )
    world.processors.cost = undefined
    for (const end = world.now + 60_000; !isWhole(); world.run(50))
      if (world.now > end) throw new Error("the site has no ring with all services")
    world.run(timings.lease)
    world.processors.cost = cpu
    world.run(2 * timings.heartbeat)
  }

  /** `phase` is the part of the heartbeat interval that has passed. The node returns afterwards. */
  dies(victim: number, phase: number): Death {
    const { world } = this
    const { heartbeat, lease } = this.#config.timings
    const representative = this.members[0]?.node
    const { cycleStart, id: old } = representative?.ring ?? {}
    world.runUntil(() => representative?.ring?.cycleStart !== cycleStart, 2 * heartbeat)
    world.run(phase * heartbeat)
    const logged = world.log.length
    world.powerOff(victim)
    const gap = { reported: 0, renewed: 0 }
    const waiting = new Set(this.members.map((member) => ({ ...member, leasedAt: 0, hasReported: false })))
    const follow = (): boolean => {
      for (const member of waiting) {
        const { ring, membership } = member.node
        if (ring === undefined) continue
        const age = localTime(member.host, world.now) - member.leasedAt
        if (ring.id.sequence === old?.sequence) member.leasedAt = (ring.lease ?? 0) - lease
        else if (membership.kind === "operational" && ring.lease !== undefined) {
          gap.renewed = Math.max(gap.renewed, age)
          waiting.delete(member)
        } else if (membership.kind === "recovery" && membership.reported && !member.hasReported) {
          gap.reported = Math.max(gap.reported, age)
          member.hasReported = true
        }
      }
      return waiting.size === 0
    }
    if (!world.runUntil(follow, 10_000)) throw new Error(`no ring formed after the death of n${victim}`)
    // A right that does not return ends the service within this time (SPEC S6).
    world.run(2 * lease + 200)
    const stops = world.log.slice(logged).filter(({ event }) => event === "service-stopping").length
    world.processors.cost = undefined
    world.start(victim)
    this.settle()
    if (world.violations.length > 0) throw new Error(world.violations.join("\n"))
    return { ...gap, stops }
  }
}
