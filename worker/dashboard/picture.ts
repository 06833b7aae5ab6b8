/**
 * What the pages show of a cluster. An agent makes it from its status, and the Worker from what the witness
 * knows. All times are readings of the wall clock in ms.
 */
import type { LaneChange } from "../../protocol/events/display.ts"

export type { Tone } from "../../protocol/events/entry.ts"

export interface Picture {
  readonly cluster: string
  /** Who knows this: the name of a node, or `the witness`. */
  readonly from: string
  readonly verdict: Verdict
  readonly services: readonly ServiceRow[]
  readonly nodes: readonly NodeRow[]
  /** Empty if the cluster has one site. */
  readonly sites: readonly SiteRow[]
  readonly tickets: readonly TicketRow[]
  /** Undefined if the cluster has no witness. */
  readonly witness: { readonly state: string; readonly detail: string } | undefined
  /** Services of this site are not started, stopped or moved. */
  readonly maintenance: boolean
  readonly links: readonly LinkRow[]
  /** Address of the links of each node at this site, in the order of the links. */
  readonly addresses: readonly { readonly node: string; readonly links: readonly string[] }[]
}

export interface Verdict {
  readonly kind: "healthy" | "degraded" | "no-rights" | "hangs"
  readonly problems: readonly Problem[]
  /** What the next failure would do. */
  readonly next: readonly string[]
}

export interface Problem {
  readonly text: string
  /** A command, or what else to do. */
  readonly fix: string | undefined
}

export interface ServiceRow {
  readonly name: string
  readonly state: string
  readonly owner: string | undefined
  readonly ticket: string
  /** Who would take over; undefined if nobody, or if that is not known. */
  readonly next: string | undefined
  readonly remarks: readonly string[]
  /** Of a service with replicas: the role of each node. */
  readonly replicas: readonly { readonly node: string; readonly role: string; readonly inSync: boolean }[]
  /** Nodes of this site to which an operator can move the service. */
  readonly targets: readonly { readonly id: number; readonly name: string }[]
  readonly maintenance: boolean
}

export interface NodeRow {
  readonly id: number
  readonly name: string
  readonly site: string
  readonly state: string
  readonly standby: boolean
  /** When it was last heard; undefined: never, or it is the node that answers. */
  readonly heardAt: number | undefined
  /** The node waits for somebody to confirm that it is off. */
  readonly needsConfirmation: boolean
  /** Whether the page's agent can set it to standby. */
  readonly isHere: boolean
}

export interface SiteRow {
  readonly name: string
  readonly state: string
  readonly heardAt: number | undefined
}

export interface TicketRow {
  readonly name: string
  readonly holder: string | undefined
  readonly epoch: number
  /** Sites that an operator can move the ticket to. */
  readonly targets: readonly string[]
}

/** One direction of one link. */
export interface LinkRow {
  readonly from: string
  readonly to: string
  /** Counted from 1. */
  readonly link: number
  readonly state: string
  readonly rttMs: number | undefined
  readonly jitterMs: number | undefined
  readonly lossPercent: number | undefined
  readonly reason: string | undefined
}

/** An entry of the timeline. */
export interface Happening {
  readonly at: number
  readonly text: string
  readonly severity: "info" | "warning" | "critical"
  /** Set if the entry changes a lane. */
  readonly lane?: LaneChange | undefined
}
