/** Moves counters forward, as if the cluster had counted up to there by itself. */

import type { NodeState } from "../../../node-agent/core/state.ts"
import type { DurableState } from "../../../node-agent/core/step/durable.ts"
import { epoch } from "../../../protocol/units.ts"
import { type LeaseName, quorumLease, ticketLease } from "../../../protocol/witness/lease.ts"
import type { LeaseEntry } from "../../../worker/portable/arbiter/lease-rules.ts"
import { entryOf, leaseSummaries } from "../../../worker/portable/arbiter/state.ts"
import type { WorldWitness } from "../world/witness.ts"
import type { World } from "../world/world.ts"

/** When a counter can be moved without breaking a rule, and how. */
export interface Setter {
  /** On the disks, before the first start. */
  readonly stored?: (world: World, to: number) => void
  /** In the witness's storage, before the first start. */
  readonly atWitness?: (witness: WorldWitness, to: number) => void
  /** In each agent that has just started. */
  readonly started?: (node: NodeState, to: number) => void
  /** Tried again and again, for counters that begin with each session or ring. It never lowers one. */
  readonly running?: (node: NodeState, to: number, world: World) => void
}

function changeDisks(world: World, change: Partial<DurableState>): void {
  for (const host of world.hosts.values()) host.disk &&= { ...host.disk, ...change }
}

function changeLeases(witness: WorldWitness, names: readonly LeaseName[], change: Partial<LeaseEntry>): void {
  const { state } = witness
  const changed = names.map((name) => [name, { ...entryOf(state, name), ...change }])
  witness.state = { ...state, leases: { ...state.leases, ...Object.fromEntries(changed) } }
}

const quorumLeases = ({ state }: WorldWitness) => state.rules.sites.map(quorumLease)

export const ringSequence: Setter = { stored: (world, to) => changeDisks(world, { ringSequence: to }) }

export const quorumEpoch: Setter = {
  stored: (world, to) => changeDisks(world, { voiceEpoch: epoch(to) }),
  atWitness: (witness, to) => changeLeases(witness, quorumLeases(witness), { epoch: epoch(to) }),
}

/** The last holder of each ticket has released it. */
export const ticketEpoch: Setter = {
  stored: (world, to) => {
    const { tickets, sites } = world.config
    if (sites.length === 1) return
    const released = { epoch: epoch(to), releasedEpoch: epoch(to) }
    changeDisks(world, {
      tickets: tickets.map(({ name }) => ({ ticket: name, pledgeNumber: 0, ...released })),
    })
    const leases = tickets.map(({ name }) => ticketLease(name))
    changeLeases(world.witness, leases, released)
  },
}

export const leaseRenewals: Setter = {
  atWitness: (witness, to) => {
    const names = leaseSummaries(witness.state).map(({ name }) => name)
    changeLeases(witness, names, { seq: to })
  },
}

export const memoVersion: Setter = {
  atWitness: (witness, to) =>
    changeLeases(witness, quorumLeases(witness), { memo: { version: to, text: "" } }),
}

export const writes: Setter = {
  running: (node, to) => {
    const { ordered, written } = node.durable
    if (written === ordered && ordered < to) Object.assign(node.durable, { ordered: to, written: to })
  },
}

export const sessionFrames: Setter = {
  running: ({ sessions }, to) => {
    for (const { proven } of sessions.peers.values())
      if (proven !== undefined) proven.framesSent = Math.max(proven.framesSent, to)
  },
}

export const linkFrames: Setter = {
  started: ({ links }, to) => {
    for (const link of [...links.peers.values()].flatMap((peer) => peer.links)) link.sent = to
  },
}

export const tokenNumber: Setter = {
  running: (node, to) => {
    const holding = node.ring?.holding
    if (holding === undefined || holding.token.number >= to) return
    Object.assign(holding.token, { number: to })
  },
}

/** All members move together, while the token is held and every message is delivered. */
export const messageNumber: Setter = {
  running: (node, to, world) => {
    const holding = node.ring?.holding
    if (node.ring === undefined || holding === undefined || holding.token.seq >= to) return
    const { id, members } = node.ring
    const nodes = members.map((member) => world.host(member).node)
    const isAtRest = (member: NodeState | undefined): member is NodeState =>
      member?.membership.kind === "operational" &&
      member.ring?.id.sequence === id.sequence &&
      member.ring.delivered === holding.token.seq
    if (!nodes.every(isAtRest) || holding.token.messages.length > 0) return
    Object.assign(holding.token, { seq: to, aru: to })
    for (const { ring = {} } of nodes) Object.assign(ring, { received: to, delivered: to, aruSent: to })
  },
}

export const ringKeyId: Setter = {
  stored: (world, to) => {
    const key = `${to}.0`
    for (const host of world.hosts.values()) {
      host.ringKeys = { kind: "settled", key }
      const sealing = host.disk?.sealing
      if (host.disk !== undefined && sealing?.floor !== undefined)
        host.disk = { ...host.disk, sealing: { ...sealing, floor: { ...sealing.floor, key } } }
    }
  },
}

/** For a counter that is one field of the agent's state. */
export function field<K extends string>(holder: (node: NodeState) => Record<K, number>, key: K): Setter {
  return { started: (node, to) => Object.assign(holder(node), { [key]: to }) }
}

/** For a counter that the agent has for each peer. */
export function fields<K extends string>(
  holders: (node: NodeState) => Iterable<Record<K, number>>,
  key: K,
): Setter {
  return {
    started: (node, to) => {
      for (const holder of holders(node)) Object.assign(holder, { [key]: to })
    },
  }
}
