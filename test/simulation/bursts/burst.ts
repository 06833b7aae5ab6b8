/**
 * A random burst of two to four faults, and how long the service stays off after its last fault or repair. A quorum and
 * an eligible node always remain. Nothing here reads the state of a node.
 */
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import type { Plain } from "../../support/config-builder.ts"
import { configOf, type LayoutName } from "../../support/layouts.ts"
import { ignoredTicket } from "../faults/ignored-tickets.ts"
import { World } from "../world/world.ts"

/** Long enough for everything that a cold start leaves behind to expire. */
const warmUp = 60_000
/** The faults of a burst begin within this time. */
const burstSpan = 20_000
/** A burst is over when the service has run this long after its last event, which outlasts every lease. */
const settled = 45_000
const giveUp = 180_000
const tick = 10

/** Its own generator, so that a change of the product never changes the bursts. */
function randomOf(seed: number) {
  let state = Math.imul(seed, 0x9e3779b1)
  const next = (): number => {
    state = (state + 0x6d2b79f5) | 0
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state)
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32
  }
  const between = (low: number, high: number) => Math.round(low + (high - low) * next())
  const pick = <T>(from: readonly T[]) => from[Math.floor(next() * from.length)] as T
  return { next, between, pick }
}

/** A world with faults that may overlap, and with what its users see. */
class Cluster {
  readonly world: World
  readonly ids: readonly number[]
  readonly sites: readonly string[]
  posts = 0
  /** Time without the service, in ms. */
  off = 0
  /** Activations that ended although no fault had hit their node. */
  needless = 0
  /** When the witness last refused a node because it may be a copy (SPEC CP3). */
  refusedAt = 0
  readonly #cuts = new Map<string, number>()
  #outages = 0
  readonly #hitUntil = new Map<number, number>()
  #running: { readonly node: number; readonly epoch: string | undefined; readonly since: number } | undefined

  constructor(config: ClusterConfig, seed: number) {
    const calm = config.witness === undefined ? 5_000 : warmUp
    const world = new World(config, { seed })
    this.world = world
    this.ids = config.nodes.map(({ id }) => id)
    this.sites = config.sites.map(({ name }) => name)
    // As the real witness does.
    world.witness.window = 50
    world.witness.lookForCopies()
    const post = world.uplink.post.bind(world.uplink)
    world.uplink.post = (...parts) => {
      this.posts += 1
      post(...parts)
    }
    const receive = world.witness.receive.bind(world.witness)
    world.witness.receive = (summary, answer, random) => {
      const noted: typeof answer = (reply) => {
        if (reply.barred === true) this.refusedAt = world.now
        answer(reply)
      }
      receive(summary, noted, random)
    }
    world.start()
    world.run(calm + (seed % 30) * 1_000)
    this.run(tick)
  }

  get owner(): number | undefined {
    return this.world.active("ledger")[0]
  }

  nodesOf(site: string): readonly number[] {
    return this.ids.filter((id) => this.world.host(id).site === site)
  }

  run(time: number): void {
    for (const end = this.world.now + time; this.world.now < end;) {
      this.world.run(tick)
      const { owner: node, world } = this
      if (node === undefined) {
        this.off += tick
        continue
      }
      const [before, epoch] = [this.#running, world.epochOf(node, "ledger")]
      if (before?.node === node && before.epoch === epoch) continue
      if (before !== undefined && (this.#hitUntil.get(before.node) ?? 0) < before.since) this.needless += 1
      this.#running = { node, epoch, since: world.now }
    }
  }

  hit(id: number, time: number): void {
    this.#hitUntil.set(id, Math.max(this.#hitUntil.get(id) ?? 0, this.world.now + time))
  }

  cut(a: string | number, b: string | number, time: number): void {
    for (const way of [`${a}>${b}`, `${b}>${a}`]) {
      const count = (change: number) => {
        const left = (this.#cuts.get(way) ?? 0) + change
        this.#cuts.set(way, left)
        if (left > 0) this.world.cuts.add(way)
        else this.world.cuts.delete(way)
      }
      count(1)
      if (time < Number.POSITIVE_INFINITY) this.world.after(time, () => count(-1))
    }
  }

  /** A witness that is away either refuses connections or drops packets. */
  witnessAway(time: number, isSilent: boolean): void {
    if (isSilent) for (const site of this.sites) this.cut(site, "@witness", time)
    else {
      this.world.witnessUp = ++this.#outages === 0
      this.world.after(time, () => {
        this.world.witnessUp = --this.#outages === 0
      })
    }
  }
}

const never = Number.POSITIVE_INFINITY

export interface Burst {
  readonly seed: number
  /** In seconds: without the service after the last event, and from the first fault on. */
  readonly after: number
  readonly total: number
  readonly needless: number
  readonly posts: number
  /** The service waited for a node that the witness refused as a possible copy. */
  readonly isCopyWait: boolean
  /** Broken invariants, and anything that is still wrong when the burst is over. */
  readonly violations: readonly string[]
  readonly story: readonly string[]
}

export function runBurst(layout: LayoutName, file: Plain, seed: number): Burst {
  const cluster = new Cluster(configOf(layout, file), seed)
  const { world, ids, sites } = cluster
  const { next, between, pick } = randomOf(seed)
  const first = world.now
  const postsBefore = cluster.posts
  const story: string[] = []
  /** When each node is usable again. */
  const busyUntil = new Map<number, number>()
  let last = first

  const tell = (what: string, time: number) => {
    const length = time === never ? "permanently" : `for ${(time / 1000).toFixed(1)}`
    story.push(`${((world.now - first) / 1000).toFixed(1)} ${what} ${length}`)
    last = Math.max(last, world.now + (time === never ? 0 : time))
  }
  /** Refuses a fault of a node that has one, and a loss that would leave no quorum. */
  const take = (nodes: readonly number[], time: number): boolean => {
    if (nodes.length === 0 || nodes.some((id) => (busyUntil.get(id) ?? 0) > world.now)) return false
    const left = ids.filter((id) => busyUntil.get(id) !== never && !nodes.includes(id))
    if (time === never && left.length < (layout === "1x3" ? 2 : 1)) return false
    for (const id of nodes) {
      busyUntil.set(id, world.now + time + 1)
      cluster.hit(id, time)
    }
    return true
  }
  const stop = (what: string, nodes: readonly number[], time: number, how: "powerOff" | "kill"): boolean => {
    if (!take(nodes, time)) return false
    world[how](...nodes)
    if (time !== never) world.after(time, () => world.start(...nodes))
    tell(what, time)
    return true
  }
  const alive = (site: string) => cluster.nodesOf(site).filter((id) => busyUntil.get(id) !== never)

  type Fault = (node: number, site: string, length: (low: number, high: number) => number) => boolean
  const nodeFaults: readonly Fault[] = [
    (node) => stop(`n${node} dies`, [node], never, "powerOff"),
    (node, _, length) => stop(`n${node} is off`, [node], length(2_000, 12_000), "powerOff"),
    (node, _, length) => stop(`agent n${node} is killed`, [node], length(200, 3_000), "kill"),
    (node, _, length) => {
      const time = length(300, 3_000)
      if (!take([node], time)) return false
      world.freeze(node)
      world.after(time, () => world.thaw(node))
      tell(`n${node} stalls`, time)
      return true
    },
    (node, _, length) => {
      const time = length(300, 6_000)
      if (!take([node], time)) return false
      for (const other of [...ids, "@witness"]) if (other !== node) cluster.cut(node, other, time)
      tell(`n${node} is unplugged`, time)
      return true
    },
  ]
  const witnessFault: Fault = (node, _, length) => {
    const time = length(2_000, 10_000)
    cluster.witnessAway(time, (node + time) % 2 === 0)
    tell("witness is away", time)
    return true
  }
  const wanFault: Fault = (_, __, length) => {
    const time = length(500, 8_000)
    cluster.cut(sites[0] ?? "", sites[1] ?? "", time)
    tell("WAN is cut", time)
    return true
  }
  const siteFaults: readonly Fault[] = [
    (_, site) => stop(`${site} dies`, alive(site), never, "powerOff"),
    (_, site, length) => stop(`${site} is off`, alive(site), length(2_000, 12_000), "powerOff"),
  ]
  const faults = [
    ...nodeFaults,
    ...(layout === "1x3" ? [] : [witnessFault, witnessFault]),
    ...(sites.length > 1 ? [wanFault, wanFault, wanFault] : []),
    ...(layout === "2x2" ? siteFaults : []),
  ]

  const times = Array.from({ length: pick([1, 2, 3]) }, () => between(0, burstSpan)).sort((a, b) => a - b)
  for (const [index, at] of [0, ...times].entries()) {
    cluster.run(first + at - world.now)
    const drawn = randomOf(seed * 8 + index + Math.floor(next() * 1e6))
    for (let attempt = 0; attempt < 20; attempt++) {
      // Half of the faults aim at the owner.
      const [any, isAimed] = [drawn.pick(ids), drawn.next() < 0.5]
      const node = isAimed ? (cluster.owner ?? any) : any
      if (drawn.pick(faults)(node, world.host(node).site, drawn.between)) break
    }
  }
  cluster.run(last - world.now)
  const offBefore = cluster.off
  for (let quiet = 0; quiet < settled && world.now < last + giveUp;) {
    cluster.run(tick)
    quiet = cluster.owner === undefined ? 0 : quiet + tick
  }
  const { off, needless } = cluster
  const [after, total] = [(off - offBefore) / 1000, off / 1000]
  const posts = cluster.posts - postsBefore
  const isCopyWait = after > 5 && Math.abs(cluster.refusedAt - last - 1000 * after) < 5_000
  const stuck = cluster.owner === undefined ? "the service has not returned" : ignoredTicket(world)
  const violations = [...world.violations, ...(stuck === undefined ? [] : [stuck])]
  return { seed, after, total, needless, posts, isCopyWait, violations, story }
}
