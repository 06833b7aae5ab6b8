/**
 * A world that also checks what W11 rests on: no node's deadline outlasts the witness's entry. That shows a broken rule
 * at once, while the oracle sees it only if the other site happens to claim in time.
 */

import { trueTime } from "../../../node-agent/simulation/machine.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { timingsOfNewClusters } from "../../../protocol/configuration/profiles.ts"
import { sameRing } from "../../../protocol/units.ts"
import { type Plain, service, witness } from "../../support/config-builder.ts"
import { ipService, type LayoutName } from "../../support/layouts.ts"
import { readDocument } from "../faults/documents.ts"
import type { Schedule } from "../schedules.ts"
import { World } from "../world/world.ts"

/** A virtual IP, with the timings that `quorumbeat init` writes. */
export const newCluster: Plain = { service: [service("ledger", ipService)], timings: timingsOfNewClusters }

export function withBriefVotes(brief_votes: "always" | "never"): Plain {
  return { ...newCluster, witness: { ...witness, brief_votes } }
}

export function on(layout: LayoutName, play: Schedule["play"], config = newCluster): Schedule {
  return { layout, config, play }
}

export class Watched extends World {
  readonly broken: string[] = []
  /** By lease: the tag of the entry, and the earliest true time at which a rival can have waited it out. */
  readonly #free = new Map<string, { readonly seq: number; readonly at: number }>()
  /** Votes up to this epoch were released, so M11 voids them. */
  #released = 0
  replyDelay: (node: number) => number = () => 0

  /** North's clocks are as slow as rho allows, and south's as fast. */
  constructor(config: ClusterConfig, seed = 1) {
    super(config, { seed, readConfiguration: readDocument })
    const { rho } = config.timings
    for (const host of this.hosts.values()) host.rate = host.site === "north" ? 1 - rho : 1 + rho
    this.replicas.sharesNetwork = true
    this.witness.window = 50
    const receive = this.witness.receive.bind(this.witness)
    this.witness.receive = (summary, answer, random) =>
      receive(
        summary,
        (reply) => {
          this.#check()
          this.after(this.replyDelay(summary.node), () => answer(reply))
        },
        random,
      )
    this.start()
    this.run(10_000)
  }

  override event(...parts: Parameters<World["event"]>): void {
    super.event(...parts)
    this.#check()
  }

  #check(): void {
    for (const { name, seq, ttl, grant, epoch } of Object.values(this.arbiter.leases)) {
      const at = this.now + ttl / (1 - this.config.timings.rho)
      if (this.#free.get(name)?.seq !== seq) this.#free.set(name, { seq, at })
      if (grant === undefined && name === "mandate:main") this.#released = epoch
    }
    for (const host of this.hosts.values()) {
      const { view, tickets } = host.node ?? {}
      const relied = (name: string, until: number, isOwn: boolean) => {
        const free = isOwn ? (this.#free.get(name)?.at ?? 0) : 0
        if (until <= Math.max(free, this.now) + 0.01 || this.broken.length > 0) return
        const more = Math.round(until - Math.max(free, this.now))
        this.broken.push(`t=${this.now.toFixed(0)} n${host.id} relies on ${name} ${more} ms beyond its entry`)
      }
      if (view?.voice.deadline !== undefined) {
        const name = `voice:${host.site}` as const
        const voice = this.arbiter.leases[name]?.grant?.holder
        if (voice?.kind === "view" && sameRing(voice.ring, view.ring))
          relied(name, trueTime(host, view.voice.deadline), true)
      }
      for (const { ticket, votes } of tickets?.values() ?? []) {
        const vote = votes.get("@witness")
        if (vote === undefined || vote.epoch <= this.#released) continue
        const name = `mandate:${ticket}` as const
        const holder = this.arbiter.leases[name]?.grant?.holder
        relied(name, trueTime(host, vote.until), holder?.kind === "site" && holder.site === host.site)
      }
    }
  }

  get entryTtl(): number {
    return this.arbiter.leases["mandate:main"]?.ttl ?? 0
  }

  get problem(): string | undefined {
    return this.broken[0] ?? this.violations[0]
  }

  /** The service must run for this long without a pause. */
  staysUp(time: number): string | undefined {
    const pauses = this.runUntil(() => this.active("ledger").length === 0, time)
    return pauses ? `the service paused at ${this.now}` : this.problem
  }

  /** The service must run again within this time. */
  isBack(time: number): string | undefined {
    const runs = this.runUntil(() => this.active("ledger").length === 1, time)
    return runs ? this.problem : `the service is off for more than ${time} ms`
  }

  isolate(id: number): void {
    for (const other of [...this.hosts.keys(), "@witness"]) if (other !== id) this.cut(id, other)
  }

  join(a: string | number, b: string | number): void {
    this.cuts.delete(`${a}>${b}`)
    this.cuts.delete(`${b}>${a}`)
  }

  /** North is cut off from everything, so that south takes whatever the witness offers. Then all is repaired. */
  finish(): string | undefined {
    this.heal()
    this.cut("north", "south")
    this.cut("north", "@witness")
    this.run(12_000)
    this.heal()
    this.witnessUp = true
    this.uplink.faults = { replyLost: 0, relayed: 0, late: 0 }
    this.replyDelay = () => 0
    for (const { id, node } of this.hosts.values()) if (node === undefined) this.start(id)
    return this.isBack(120_000)
  }
}

/** North has depended on the witness for so long that its vote has the full TTL. */
export function longAlone(config: ClusterConfig, seed?: number): Watched {
  const world = new Watched(config, seed)
  world.cut("north", "south")
  world.run(50_000)
  return world
}
