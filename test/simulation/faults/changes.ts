/**
 * Random live changes of the configuration (SPEC LC): an operator adds or removes a node, or changes votes, a policy or
 * timings, at some node, at any instant. Uses its own random source, so a seed keeps its faults. Ids are never reused.
 */

import { draw, type Random } from "../../../node-agent/core/step/random.ts"
import type { Host } from "../../../node-agent/simulation/machine.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { defaults } from "../../../protocol/configuration/profiles.ts"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { diskProgram } from "../world/oracle/resources.ts"
import type { World } from "../world/world.ts"
import { documentOf, readTables, type Tables } from "./documents.ts"
import { spare, withOtherSite, withOtherTicket, withOtherWitness } from "./sites.ts"
import { nodeTable, witnessTable } from "./topology.ts"

/** Nodes added in a run, at most. */
const addedMax = 4

export class Changes {
  readonly #random: Random
  /** The source of each configuration, by checksum. */
  readonly #tables: Map<string, Tables>
  readonly #configurations: ClusterConfig[] = []
  readonly #firstId: number
  #nextId: number
  /** The newest version seen in use. */
  activated = 0

  /** `known`: files that were edited by hand are changed live as well. */
  constructor(random: Random, tables: Tables, known = new Map<string, Tables>()) {
    this.#random = random
    this.#tables = known
    this.#note(tables)
    this.#firstId = Math.max(...nodesOf(tables).map(({ id }) => id)) + 1
    this.#nextId = this.#firstId
  }

  /** All that were ever offered, the first one included. */
  get offered(): readonly ClusterConfig[] {
    return this.#configurations
  }

  perhaps(world: World): void {
    if (draw(this.#random) >= 0.4) this.offer(world)
  }

  /** An operator asks some node for some change. */
  offer(world: World): void {
    const up = [...world.hosts.values()].filter((host) => host.node !== undefined && !host.frozen)
    const at = this.#pick(up)
    const tables = at?.node === undefined ? undefined : this.#tables.get(at.node.config.checksum)
    if (at === undefined || tables === undefined || !isAdvisable(world)) return
    const next = this.#next(world, tables, at.site)
    const config = this.#note(next)
    if (config === undefined) return
    world.command(at.id, { kind: "configure", document: documentOf(next) })
    for (const { id } of config.nodes) if (!world.hosts.has(nodeId(id))) world.install(config, id)
    this.activated = Math.max(this.activated, ...up.map((host) => host.node?.config.version ?? 0))
  }

  /**
   * Without a witness, two sites may each accept a change of their own (SPEC LC6.10). An operator then applies the
   * file of the first site again, with the next version. Returns false if no two sites have done so.
   */
  reunite(world: World): boolean {
    const cores = [...world.hosts.values()].flatMap(({ node }) => node ?? [])
    const [first] = cores
    const tables = this.#tables.get(first?.config.checksum ?? "")
    if (first === undefined || tables === undefined) return false
    const { version } = first.config
    const accepted = world.log.filter(
      ({ event, fields }) => event === "configuration-active" && fields.subject === `version ${version}`,
    )
    if (new Set(accepted.map(({ fields }) => fields.detail)).size < 2) return false
    const next = { ...tables, version: version + 1 }
    this.#note(next)
    world.command(first.self.id, { kind: "configure", document: documentOf(next) })
    return true
  }

  /** An operator stops a service, or asks some node to add, change or remove one (SPEC LC8). */
  changeServices(world: World): void {
    const at = this.#pick([...world.hosts.values()].filter((host) => host.node !== undefined && !host.frozen))
    const tables = at?.node === undefined ? undefined : this.#tables.get(at.node.config.checksum)
    const services = tables?.service as readonly ServiceTable[] | undefined
    const chosen = this.#pick(services ?? [])
    if (at === undefined || tables === undefined || services === undefined || chosen === undefined) return
    if (draw(this.#random) < 0.4) {
      world.command(at.id, { kind: "service-stop", service: serviceName(chosen.name) })
      return
    }
    if (!isAdvisable(world)) return
    const next = {
      ...tables,
      version: Number(tables.version) + 1,
      service: withDiskMoved(services, this.#withChange(services, chosen), Number(tables.version)),
    }
    // The cluster stops the service for every second version (SPEC LC24).
    const stopsServices = next.version % 2 === 0
    if (this.#note(next) !== undefined)
      world.command(at.id, { kind: "configure", document: documentOf(next), stopsServices })
  }

  /**
   * An operator gives a site one more network, or takes one away (SPEC LC9), or its nodes other addresses for the other sites
   * (SPEC LC13).
   */
  changeLinks(world: World): void {
    const at = this.#pick([...world.hosts.values()].filter((host) => host.node !== undefined && !host.frozen))
    const tables = at?.node === undefined ? undefined : this.#tables.get(at.node.config.checksum)
    const [first] = nodesOf(tables ?? { node: [] }).filter(({ site }) => site === at?.site)
    if (at === undefined || tables === undefined || first === undefined || !isAdvisable(world)) return
    const gone =
      first.links.length > 1 && draw(this.#random) < 0.6 ? this.#pick([...first.links.keys()]) : undefined
    const network = 1 + Math.floor(draw(this.#random) * 200)
    const changed = (links: readonly string[], id: number): readonly string[] => {
      const present = links.map(withPort)
      return gone === undefined
        ? [...present, `10.${network}.1.${id}:${6000 + network}`]
        : present.toSpliced(gone, 1)
    }
    const isBetweenSites = first.wan !== undefined && draw(this.#random) < 0.4
    const node = nodesOf(tables).map((each) => {
      if (each.site !== at.site) return each
      return isBetweenSites
        ? { ...each, wan: `203.0.${network}.${each.id}` }
        : { ...each, links: changed(each.links, each.id) }
    })
    const next = { ...tables, version: Number(tables.version) + 1, node }
    if (this.#note(next) !== undefined)
      world.command(at.id, { kind: "configure", document: documentOf(next) })
  }

  /** An operator gives a cluster of one site a witness, or takes it away (SPEC LC14). */
  changeWitness(world: World): void {
    const at = this.#pick([...world.hosts.values()].filter((host) => host.node !== undefined && !host.frozen))
    const tables = at?.node === undefined ? undefined : this.#tables.get(at.node.config.checksum)
    const [site, ...others] = (tables?.site ?? []) as readonly Tables[]
    if (at === undefined || tables === undefined || site === undefined || others.length > 0) return
    const { witness: previous, ...rest } = tables
    const { tie_breaker: breaker, policy, ...plain } = site
    const votes = nodesOf(tables).reduce((sum, node) => sum + Number(node.votes ?? 1), 0)
    const own =
      previous === undefined || votes % 2 === 1 ? plain : { ...plain, tie_breaker: nodesOf(tables)[0]?.name }
    const next = {
      ...rest,
      ...(previous === undefined ? { witness: witnessTable() } : {}),
      version: Number(tables.version) + 1,
      site: [own],
    }
    const config = this.#note(next)
    if (config === undefined) return
    world.command(at.id, { kind: "configure", document: documentOf(next) })
    if (config.witness !== undefined) world.after(registrationDelay, () => register(world))
  }

  /** An operator gives a cluster of several sites another ticket, site or witness, or takes it away (SPEC LC14, LC18). */
  changeSites(world: World): void {
    const at = this.#pick([...world.hosts.values()].filter((host) => host.node !== undefined && !host.frozen))
    const tables = at?.node === undefined ? undefined : this.#tables.get(at.node.config.checksum)
    if (at === undefined || tables === undefined || !isAdvisable(world)) return
    if ((tables.site as readonly Tables[]).length === 1) return
    const kind = draw(this.#random)
    const isThere = (tables.service as readonly ServiceTable[]).some(({ name }) => name === spare)
    if (kind < 0.3 && isThere) {
      world.command(at.id, { kind: "service-stop", service: serviceName(spare) })
      return
    }
    const id = this.#nextId
    const changed =
      kind < 0.7
        ? withOtherTicket(tables, (from) => this.#pick(from))
        : kind < 0.9
          ? withOtherSite(tables, id)
          : withOtherWitness(tables)
    const next = { ...changed, version: Number(tables.version) + 1 }
    const config = this.#note(next)
    if (config === undefined) return
    world.command(at.id, { kind: "configure", document: documentOf(next) })
    if (config.nodes.some((node) => node.id === id)) this.#nextId++
    for (const node of config.nodes) if (!world.hosts.has(node.id)) world.install(config, node.id)
    if (config.witness !== undefined) world.after(registrationDelay, () => register(world))
  }

  /** Only services that were added in the run are removed, because the others must be active at its end. */
  #withChange(services: readonly ServiceTable[], chosen: ServiceTable): readonly ServiceTable[] {
    const others = services.filter((each) => each !== chosen)
    const isExtra = chosen.name.startsWith("extra")
    if (isExtra && draw(this.#random) < 0.5) return others
    if (services.length < 4 && draw(this.#random) < 0.5) {
      const name = `extra${services.length}`
      return services.some((each) => each.name === name) ? services : [...services, { ...chosen, name }]
    }
    const isTimed = chosen.self_lease_margin_ms !== undefined && draw(this.#random) < 0.5
    const changed = isTimed
      ? { self_lease_margin_ms: this.#pick([20, 200, 1000]) }
      : { migration_threshold: this.#pick([2, 4, 5]) }
    return services.map((each) => (each === chosen ? { ...chosen, ...changed } : each))
  }

  #note(tables: Tables): ClusterConfig | undefined {
    const config = readTables(tables)
    if (config === undefined) return undefined
    this.#tables.set(config.checksum, tables)
    this.#configurations.push(config)
    return config
  }

  #next(world: World, tables: Tables, site: string): Tables {
    const version = Number(tables.version) + 1
    const nodes = nodesOf(tables)
    const kind = draw(this.#random)
    if (kind < 0.4) {
      const added = this.#added(world, nodes, site)
      if (added !== undefined) return withNodes({ ...tables, version }, [...nodes, added], site)
    }
    if (kind < 0.7) {
      const gone = this.#pick(nodes.filter(({ id }) => world.host(id).node === undefined))
      const rest = nodes.filter((each) => each !== gone)
      return withNodes({ ...tables, version }, rest, gone?.site ?? site)
    }
    if (kind < 0.85) {
      const chosen = this.#pick(nodes)
      const votes = this.#pick([1, 2, 3])
      return { ...tables, version, node: nodes.map((each) => (each === chosen ? { ...each, votes } : each)) }
    }
    if (kind < 0.92) return { ...tables, version, site: withPolicy(tables, site) }
    const [lease = 1, ttl = 1] = [this.#pick([1, 1.5, 2.25]), this.#pick([0.8, 1, 1.4])]
    return { ...tables, version, timings: scaled(world.config, lease, ttl) }
  }

  /** A node like the others at its site; a node whose addition failed earlier is offered again. */
  #added(world: World, nodes: readonly NodeTable[], site: string): NodeTable | undefined {
    const spare = [...world.hosts.values()].find((host) => isSpare(host) && host.site === site)
    const listed = spare !== undefined && nodes.some(({ id }) => id === spare.id)
    if ((spare === undefined || listed) && this.#nextId >= this.#firstId + addedMax) return undefined
    const id = spare === undefined || listed ? this.#nextId++ : spare.id
    const links = nodes.find((node) => node.site === site)?.links ?? [`10.0.0.${id}`]
    const own = links.map((link) => link.replace(/\.\d+(:\d+)?$/, (_, port = "") => `.${id}${port}`))
    return { ...nodeTable(id, site, 1, world.config.sites.length > 1), links: own }
  }

  #pick<T>(from: readonly T[]): T | undefined {
    return from[Math.floor(draw(this.#random) * from.length)]
  }
}

/** Time in ms after which an operator registers the configuration at a new witness. */
const registrationDelay = 3_000

/** The cluster's current configuration. A witness that knows a newer configuration would refuse it. */
export function register(world: World): void {
  const { newest } = world
  if (newest.witness !== undefined && newest.version > world.arbiter.rules.version)
    world.witness.register(newest)
}

interface ServiceTable extends Tables {
  readonly name: string
}

const disk = {
  kind: "command",
  name: "disk",
  start: [diskProgram, "/dev/sdb"],
  stop: ["/usr/bin/umount", "/dev/sdb"],
  monitor: ["/usr/bin/findmnt", "/dev/sdb"],
}

/**
 * The service that is changed or added gives the one disk up, or takes it (SPEC LC27). Every third version takes it
 * straight from its holder.
 */
function withDiskMoved(
  before: readonly ServiceTable[],
  next: readonly ServiceTable[],
  version: number,
): readonly ServiceTable[] {
  const resourcesOf = ({ resource }: ServiceTable) => resource as readonly Tables[]
  const changed = next.find((each) => !before.includes(each))
  if (changed === undefined) return next
  const holder = before.find((each) => resourcesOf(each).includes(disk))
  // Another resource would change the default of `proof`.
  const mayHold = changed.proof !== undefined || resourcesOf(changed).some(({ kind }) => kind === "command")
  const takes = mayHold && (holder === undefined || (holder.name !== changed.name && version % 3 === 0))
  return next.map((each) => {
    if (each !== changed && !takes) return each
    const others = resourcesOf(each).filter((resource) => resource !== disk)
    return { ...each, resource: each === changed && takes ? [...others, disk] : others }
  })
}

interface NodeTable extends Tables {
  readonly id: number
  readonly site: string
  readonly links: readonly string[]
}

/** An address without a port has that of its link's number, which may change. */
const withPort = (address: string, index: number): string =>
  address.includes(":") ? address : `${address}:${defaults.firstLinkPort + index}`

const nodesOf = ({ node }: Tables): readonly NodeTable[] => node as readonly NodeTable[]

/** A machine that was set up for a change that never happened. */
const isSpare = ({ node, disk, life }: Host): boolean =>
  node === undefined && disk?.configuration?.document == null && life === 0

/** Without a witness the tie-breaker of a site follows its nodes: an even number has one. */
function withNodes(tables: Tables, nodes: readonly NodeTable[], site: string): Tables {
  const ids = nodes.filter((each) => each.site === site).map(({ id }) => `n${id}`)
  const sites = (tables.site as readonly Tables[]).map(({ tie_breaker: before, ...each }) => {
    if (each.name !== site || tables.witness !== undefined)
      return before === undefined ? each : { ...each, tie_breaker: before }
    return ids.length % 2 === 0 ? { ...each, tie_breaker: ids[0] } : each
  })
  return { ...tables, node: nodes, site: sites }
}

function withPolicy(tables: Tables, site: string): readonly Tables[] {
  return (tables.site as readonly Tables[]).map((each) =>
    each.name === site
      ? { ...each, policy: each.policy === "last-man-standing" ? "split" : "last-man-standing" }
      : each,
  )
}

function scaled({ timings }: ClusterConfig, lease: number, ttl: number): Tables {
  return {
    lease_ms: Math.round(timings.lease * lease),
    // The clocks of the world keep to the first value.
    rho_ppm: Math.round(timings.rho * 1e6) * (lease > 1 ? 2 : 1),
    mandate_ttl_ms: Math.round(timings.mandateTtl * ttl),
  }
}

/**
 * Sites without a witness change one after another: nothing orders what two of them change at the same time (SPEC LC6), so an
 * operator first checks that all nodes are up and agree.
 */
function isAdvisable({ config, hosts }: World): boolean {
  if (config.witness !== undefined || config.sites.length === 1) return true
  const inUse = [...hosts.values()].flatMap(({ node }) => (node === undefined ? [] : [node]))
  const [first] = inUse
  if (first === undefined) return false
  const isSettled = ({ config: own, configuration: { prepared, request, adopting } }: typeof first) =>
    own.checksum === first.config.checksum &&
    [prepared, request, adopting].every((each) => each === undefined)
  return inUse.every(isSettled) && first.config.nodes.every(({ id }) => hosts.get(id)?.node !== undefined)
}
