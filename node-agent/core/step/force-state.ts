/** What a node knows of a forced quorum (SPEC FQ). `core/force/` changes it, and all layers read it. */

import type { Epoch, Instant, NodeId, SiteId, WallTime } from "../../../protocol/units.ts"
import type { InSyncSet } from "./replica.ts"

/** An operator's assertion, as nodes tell it to each other. */
export interface Force {
  readonly id: string
  /** The node that took the command. The force lasts only as long as that agent runs. */
  readonly anchor: NodeId
  readonly site: SiteId
  /** The nodes that are said to be powered off. */
  readonly off: readonly NodeId[]
  /** The quorum epoch of the forced memberships. */
  readonly epoch: Epoch
  /** Checksum of the anchor's configuration at the command. Missing before protocol 6. */
  readonly checksum?: string
  /** When the command was given. */
  readonly at: WallTime
}

/** A force that this node obeys. */
export interface HeldForce {
  readonly force: Force
  readonly since: Instant
  /** The nodes in `off` that have not yielded yet. Only notices pass between them and this node. */
  readonly unmet: readonly NodeId[]
  /** On the anchor: the nodes outside `off` that do not obey yet. The force waits for them (SPEC FQ15). */
  readonly uninformed: readonly NodeId[]
  /** The peers that have restarted since their last notice, perhaps without their record. */
  readonly restarted?: readonly NodeId[]
  /** No notice is sent before this write is on the disk. */
  readonly storedBy: number
  /** The latest sign of the anchor: the age in its notice, and when that was on this node's clock. */
  readonly sign: { readonly age: number; readonly at: Instant }
  readonly nextNotice: Instant
  /** The force is being undone. The agent restarts when this write is on the disk. */
  readonly undoneBy: number | undefined
}

/** A node that obeys a force, and calls from an address that the configuration does not have. */
export interface ForcedStranger {
  readonly id: NodeId
  readonly firstHeard: Instant
  readonly lastHeard: Instant
}

/** `completed`: the votes are back. `refuted`: a node was not off. `lapsed`: the anchor has restarted. */
export type ForceOutcome = "completed" | "refuted" | "lapsed"

export interface PastForce {
  readonly id: string
  readonly outcome: ForceOutcome
}

/** Both sides of a force have acted. `site` is the forced one. */
export interface Overlap extends Pick<Force, "id" | "site"> {
  readonly detail: string
}

/** The anchor has restarted, so only the named nodes can tell whether there was an overlap. */
interface Lapse extends Pick<Force, "id" | "site"> {
  readonly from: WallTime
  readonly until: WallTime
  readonly hasPromoted: boolean
  /** The named nodes. Missing before protocol 6, when only they get the news. */
  readonly off?: readonly NodeId[]
}

export type ForceNews = Overlap | Lapse

/** Whether the set follows from a loss that was accepted under the force. `before`: the earlier sets. */
export function isForcedSet(set: InSyncSet, force: Force, before: readonly InSyncSet[] = []): boolean {
  const found = before.find(({ service }) => service === set.service)
  return isSetSince(set, force) && set.history !== found?.history
}

/** Whether the set was ordered at the quorum epoch of the force, or a later one. */
export function isSetSince(set: InSyncSet, { epoch }: Force): boolean {
  return Number(set.number.split(".").at(-3)) >= epoch
}
