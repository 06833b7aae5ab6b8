/**
 * An operator who edits the files by hand: one node after another, in any order, and often only some of them. Every setting
 * that a safety rule uses may change. The file takes effect at the next start of the agent. What a live change has made active
 * is not edited, because the record decides then (SPEC LC7).
 */

import { draw, type Random } from "../../../node-agent/core/step/random.ts"
import type { Host } from "../../../node-agent/simulation/machine.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import type { World } from "../world/world.ts"
import { readDocument, readTables, type Tables } from "./documents.ts"

/** Edits that the checks of the configuration refuse are drawn again. */
const attemptsMax = 10

type Pick = <T>(from: readonly T[]) => T
type Edit = (file: Tables, pick: Pick, site: string) => Tables

const listOf = (file: Tables, name: string): readonly Tables[] => (file[name] ?? []) as readonly Tables[]

/** One setting of `[timings]`, by the factor or the value that is drawn. */
const timing =
  (name: string, values: readonly number[]): Edit =>
  (file, pick) => ({ ...file, timings: { ...(file.timings as Tables | undefined), [name]: pick(values) } })

/** One entry of a list, or several. */
const entry =
  (name: string, change: (each: Tables, pick: Pick, file: Tables) => Tables): Edit =>
  (file, pick) => {
    const list = listOf(file, name)
    const chosen = pick(list)
    return { ...file, [name]: list.map((each) => (each === chosen ? change(each, pick, file) : each)) }
  }

const without = (table: Tables, ...names: readonly string[]): Tables =>
  Object.fromEntries(Object.entries(table).filter(([name]) => !names.includes(name)))

const watchdogs: readonly Tables[] = [2, 10].flatMap((seconds) => [
  { timeout_s: seconds },
  { timeout_s: seconds, on_demand: true },
])

const proofs: readonly Tables[] = [
  { proof: "operator" },
  { proof: "self-lease", self_lease_margin_ms: 20 },
  { proof: "self-lease", self_lease_margin_ms: 3000 },
]

/** By name, so that a run can be limited to some of them. */
export const edits = {
  lease: timing("lease_ms", [250, 400, 600, 1000, 2500]),
  heartbeat: timing("heartbeat_ms", [50, 100, 200, 400]),
  retransmit: timing("retransmit_ms", [10, 25, 50, 100]),
  misses: timing("misses", [2, 3, 4]),
  gather: timing("gather_wait_ms", [60, 100, 200, 400]),
  // The hardware is as good as ever, so no file may say that it is better than the first one said.
  rho: timing("rho_ppm", [1000, 2000, 5000]),
  "ticket-ttl": timing("mandate_ttl_ms", [3000, 4000, 6000, 10_000, 30_000]),
  "quorum-ttl": timing("voice_ttl_ms", [7000, 10_000, 20_000, 40_000]),
  renewal: timing("renewal_ms", [1000, 2000, 3000]),
  wan: timing("wan_heartbeat_ms", [250, 500, 1000]),
  silence: timing("wan_silent_ms", [1500, 3000, 4000]),
  stagger: timing("claim_stagger_ms", [1000, 2000, 4000]),
  votes: entry("node", (node, pick) => ({ ...node, votes: pick([1, 1, 2, 3, 5]) })),
  policy: entry("site", (site, pick) => ({ ...site, policy: pick(["split", "last-man-standing"]) })),
  "tie-breaker": entry("site", (site, pick, file) => {
    const own = listOf(file, "node").filter((node) => node.site === site.name)
    return { ...without(site, "tie_breaker"), ...pick([{}, { tie_breaker: pick(own).name }]) }
  }),
  witness: (file) => without(file, "witness"),
  "witness-url": (file) => ({
    ...file,
    ...(file.witness === undefined
      ? {}
      : { witness: { ...(file.witness as Tables), url: "https://other.example.net" } }),
  }),
  site: entry("node", (node, pick, file) => ({ ...node, site: pick(listOf(file, "site")).name })),
  margin: entry("service", (service, pick) => ({
    ...without(service, "proof", "self_lease_margin_ms"),
    ...(service.proof === "gate" ? { proof: "gate" } : pick(proofs)),
  })),
  watchdog: (file, pick) => ({
    ...file,
    node: listOf(file, "node").map((node) => ({ ...node, watchdog: pick(watchdogs) })),
    service: listOf(file, "service").map((service) => ({
      ...without(service, "self_lease_margin_ms"),
      proof: service.proof === "gate" ? "gate" : "watchdog",
    })),
  }),
  able: entry("service", (service, pick, file) => {
    const nodes = listOf(file, "node")
    const gone = pick(nodes)
    // A site that holds the ticket and has no able node would keep the service down.
    const isLast = nodes.every((node) => node === gone || node.site !== gone.site)
    return { ...service, nodes: nodes.filter((node) => isLast || node !== gone).map(({ name }) => name) }
  }),
  key: entry("node", (node, pick) => ({
    ...node,
    public_key: `${pick(["x", "y"])}${String(node.public_key).slice(1)}`,
  })),
} satisfies Readonly<Record<string, Edit>>

export type EditName = keyof typeof edits

const editNames = Object.keys(edits) as readonly EditName[]

export class Edits {
  readonly #random: Random
  readonly #names: readonly EditName[]
  /** The source of each configuration, by checksum. */
  readonly #tables: Map<string, Tables>
  /** All files that a node had. */
  readonly written: ClusterConfig[] = []
  /** The latest edited file, which the operator may copy to further nodes. */
  #draft: ClusterConfig | undefined

  constructor(random: Random, known: Map<string, Tables>, names: readonly EditName[] = editNames) {
    this.#random = random
    this.#names = names
    this.#tables = known
  }

  /** Some node starts again with another file: a new one, or that of the node edited last. */
  edit(world: World): void {
    const hosts = [...world.hosts.values()]
    // A record that is lost while files differ needs an operator's confirmation (SPEC V13).
    if (hosts.some(({ disk }) => disk === undefined || disk.forgot === true)) return
    // Machines that are set up for a live change have not started yet.
    const host = this.#pick(hosts.filter((each) => each.life > 0 && isEditable(each)))
    if (host === undefined) return
    const isCopied = this.#draft !== undefined && draw(this.#random) < 0.6
    const file = isCopied ? this.#draft : this.#edited(host)
    if (file === undefined || !file.nodes.some(({ id }) => id === host.id)) return
    this.#draft = file
    this.written.push(file)
    world.kill(host.id)
    write(host, file)
    const delay = this.#pick([0, 100, 1000, 10_000]) ?? 0
    world.after(delay, () => {
      if (host.node === undefined) world.start(host.id)
    })
  }

  /** The operator has finished: each node has the file that was edited last, or the one that a ring has ordered. */
  finish(world: World): void {
    const isOrdered = [...world.hosts.values()].some(({ disk }) => disk?.configuration?.document != null)
    const isUsable = ({ witness }: ClusterConfig) =>
      witness === undefined || witness.url === world.config.witness?.url
    const file = isOrdered ? world.newest : (this.written.findLast(isUsable) ?? world.config)
    const isTaken = !isOrdered && (this.#hasMovedNodes(world) || wasChanging(world, file))
    for (const host of world.hosts.values()) {
      world.resume(host.id)
      // A process may stop again in the middle of what it finishes first.
      for (let times = 0; host.frozen && times < 10; times++) world.thaw(host.id)
      const isWritten = host.config.checksum === file.checksum && host.taken === undefined && !isTaken
      if (!isEditable(host) || isWritten) continue
      if (host.node !== undefined) world.kill(host.id)
      write(host, file)
      if (isTaken) takeFile(host)
    }
  }

  /**
   * A site that gave a node away may never again have a majority by its old file. The operator then starts all agents with
   * `--take-file` (SPEC V13).
   */
  #hasMovedNodes({ config }: World): boolean {
    const siteOf = new Map(config.nodes.map(({ id, site }) => [id, site]))
    return this.written.some(({ nodes }) => nodes.some(({ id, site }) => siteOf.get(id) !== site))
  }

  #edited(host: Host): ClusterConfig | undefined {
    const file = this.#tables.get(host.config.checksum)
    if (file === undefined) return undefined
    for (let attempt = 0; attempt < attemptsMax; attempt++) {
      const edit: Edit = edits[this.#pick(this.#names) ?? "lease"]
      const config = this.#note(edit(file, (from) => this.#pick(from) as (typeof from)[number], host.site))
      if (config !== undefined && config.checksum !== host.config.checksum) return config
    }
    return undefined
  }

  #note(tables: Tables): ClusterConfig | undefined {
    const config = readTables(tables)
    if (config !== undefined) this.#tables.set(config.checksum, tables)
    return config
  }

  #pick<T>(from: readonly T[]): T | undefined {
    return from[Math.floor(draw(this.#random) * from.length)]
  }
}

/**
 * A live change was interrupted by a file without the witness. It could continue at one site, and another site that
 * missed it would learn of new addresses only from the witness (SPEC LC13).
 */
function wasChanging({ hosts }: World, { witness }: ClusterConfig): boolean {
  const prepared = [...hosts.values()].flatMap(({ disk }) => disk?.configuration?.prepared ?? [])
  return (
    witness === undefined && prepared.some(({ document }) => readDocument(document)?.witness !== undefined)
  )
}

/** The part of the record that `--take-file` keeps: how long earlier leases may last. */
function takeFile(host: Host): void {
  const { disk } = host
  if (disk?.configuration == null) return
  const { longest } = disk.configuration
  host.disk = {
    ...disk,
    configuration: { document: null, prepared: null, longest },
    configurationForgot: false,
  }
}

/** Also where the process runs with the file of the others. */
function write(host: Host, file: ClusterConfig): void {
  host.config = file
  host.taken = undefined
}

const isEditable = ({ disk, frozen, suspendedAt }: Host): boolean =>
  disk?.configuration?.document == null && !frozen && suspendedAt === undefined
