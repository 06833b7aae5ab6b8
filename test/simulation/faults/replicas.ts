/** Faults that matter to the service with replicas: of whole sites, of its instances, and an operator who accepts a loss of writes. */

import { type Host, localTime } from "../../../node-agent/simulation/machine.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { serviceName, siteId } from "../../../protocol/units.ts"
import type { World } from "../world/world.ts"
import type { ReplicaFaultKind } from "./tables.ts"

const ledger = serviceName("ledger")

type Pick = <T>(from: readonly T[]) => T

export function doReplicaFault(world: World, kind: ReplicaFaultKind, pick: Pick): void {
  const { replicas } = world
  const hosts = [...world.hosts.values()].filter(({ suspendedAt }) => suspendedAt === undefined)
  if (hosts.length === 0) return
  // Half of the faults hit the primary.
  const primary = hosts.find(({ id }) => replicas.instance(id, ledger).role === "primary")
  const host = pick([pick(hosts), primary ?? pick(hosts)])
  switch (kind) {
    case "lose-site":
      // A machine that is set up for a change has not been switched on yet.
      for (const { id, site, life, node } of hosts)
        if (site === host.site && (life > 0 || node !== undefined)) world.powerOff(id)
      return
    case "cut-replication": {
      const other = pick(hosts)
      const way = pick([`${host.id}>${other.id}`, `${other.id}>${host.id}`])
      replicas.cuts.add(way)
      return world.after(pick([100, 900, 1_500, 8_000]), () => replicas.cuts.delete(way))
    }
    case "cut-agents-only":
      replicas.sharesNetwork = false
      return world.after(pick([2_000, 15_000]), () => {
        replicas.sharesNetwork = true
      })
    case "instance-ends":
      world.die(host.id, ledger)
      return replicas.end(host, ledger)
    case "cannot-start": {
      const key = `${host.id}:${ledger}`
      const broken = pick([replicas.unstartable, replicas.unpromotable])
      broken.add(key)
      world.die(host.id, ledger)
      replicas.end(host, ledger)
      return world.after(pick([1_000, 8_000, 30_000]), () => broken.delete(key))
    }
    case "accept-loss":
      return acceptLoss(world, pick)
  }
}

/** An operator moves the database, or its ticket, to a node on which a later resource is slow or fails. */
export function moveToFailingTarget(world: World, pick: <T>(from: readonly T[]) => T | undefined): void {
  const up = [...world.hosts.values()].filter(
    ({ node, frozen, suspendedAt }) => node && !frozen && suspendedAt === undefined,
  )
  const primary = up.find(({ id }) => world.replicas.instance(id, ledger).role === "primary")
  const target = pick(up.filter((host) => host !== primary))
  const ticket = primary?.config.services.find(({ name }) => name === ledger)?.ticket
  if (primary === undefined || target === undefined || ticket === undefined) return
  const { laterStarts } = world.services.resources
  const key = `${target.id}:${ledger}`
  const failing = pick([0, 1, 2])
  const starts = [0, 1].map((index) => ({
    takes: pick([5, 300, 2_000]) ?? 0,
    fails: index === failing,
    writes: pick([true, false]) === true,
  }))
  laterStarts.set(key, starts)
  world.after(pick([3_000, 20_000]) ?? 0, () => laterStarts.delete(key))
  if (target.site === primary.site)
    world.command(primary.id, { kind: "service-move", service: ledger, to: target.id, once: true })
  else world.command(primary.id, { kind: "ticket-move", ticket, to: siteId(target.site) })
}

/** The operator has seen that no primary runs and that the agents of all in-sync nodes are down. */
function acceptLoss(world: World, pick: Pick): void {
  const hosts = [...world.hosts.values()]
  const inSync = world.books.newest(ledger)?.nodes ?? []
  const mayWrite = ({ id, node }: Host) =>
    world.replicas.instance(id, ledger).role === "primary" || (node !== undefined && inSync.includes(id))
  const up = hosts.filter(({ node, frozen }) => node !== undefined && !frozen)
  if (up.length === 0 || hosts.some(mayWrite)) return
  const { id } = pick(up)
  world.command(id, { kind: "service-accept-loss", service: ledger, node: id })
}

/** Other services keep a shared ticket at a site without the data (SPEC RS21.2). An operator moves it. */
export function moveSharedTicket(world: World): void {
  const { services } = world.newest
  const { ticket } = services.find(({ name }) => name === ledger) ?? {}
  const [primary] = world.books.newest(ledger)?.nodes ?? []
  const isShared = services.some((each) => each.name !== ledger && each.ticket === ticket)
  if (ticket === undefined || primary === undefined || !isShared) return
  const to = siteId(world.host(primary).site)
  for (const { id, site, node } of world.hosts.values())
    if (site !== to && node?.tickets.get(ticket)?.gainedAt !== undefined)
      world.command(id, { kind: "ticket-move", ticket, to })
}

/**
 * A majority of the voters has lost its state (SPEC RS26). If a status at the last primary's site asks for it, an
 * operator names that node. Only the coordinator may know that the witness is one of those voters.
 */
export function decideIfAsked(world: World): void {
  const [primary] = world.books.newest(ledger)?.nodes ?? []
  const host = primary === undefined ? undefined : world.hosts.get(primary)
  if (host?.node === undefined) return
  const statuses = [...world.hosts.values()].flatMap((each) =>
    each.site === host.site && each.node ? [statusOf(each.node, localTime(each, world.now))] : [],
  )
  if (statuses.some(({ services }) => services.some(({ needs_decision }) => needs_decision)))
    world.command(host.id, { kind: "service-accept-loss", service: ledger, node: host.id })
}

/**
 * The operator chose a node before it had reported that it is empty, and no write was ever acknowledged. The
 * command is then repeated with `--create`, as its refusal asks (SPEC RS17.2).
 */
export function createIfChosenIsEmpty(world: World): void {
  if (world.books.last(ledger) !== undefined) return
  for (const { id, node } of world.hosts.values()) {
    const chosen = node?.ordered.services.find(({ service }) => service === ledger)?.lossAccepted
    if (chosen?.node === id && world.replicas.instance(id, ledger).data === undefined)
      world.command(id, { kind: "service-accept-loss", service: ledger, node: id, create: true })
  }
}

/**
 * An edit by hand has taken every node of the in-sync set out of the service. The operator names one that is left (SPEC RS17).
 * `files`: the first one, and all that were written by hand since.
 */
export function decideAfterEdit(world: World, files: readonly ClusterConfig[]): void {
  const nodesIn = ({ services }: ClusterConfig) => services.find(({ name }) => name === ledger)?.nodes ?? []
  const inSync = world.books.newest(ledger)?.nodes
  const named = files.flatMap(nodesIn)
  for (const { id, node } of world.hosts.values()) {
    const file = files.find(({ checksum }) => checksum === node?.config.checksum)
    const left = file === undefined ? [] : nodesIn(file)
    if (left[0] === id && inSync?.every((each) => named.includes(each) && !left.includes(each)))
      world.command(id, { kind: "service-accept-loss", service: ledger, node: id, create: true })
  }
}

/** Whether the primary acknowledges a write within `limit` ms. */
export function takesWrites(world: World, limit: number): boolean {
  const { books } = world
  const before = books.last(ledger)
  return world.runUntil(() => books.last(ledger) !== before && world.active(ledger).length === 1, limit)
}
