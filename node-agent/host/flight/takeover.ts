/**
 * Reconstructs how a service came to its node. The recorded events are replayed through the core and its
 * state changes are noted, so the explanation cannot contradict the code.
 */
import type { Instant, NodeId } from "../../../protocol/units.ts"
import type { NodeState } from "../../core/state.ts"
import type { FlightRecord } from "./record.ts"
import { type PlayedStep, playSteps } from "./replay.ts"

export interface Takeover {
  /** The node that ran the service before; undefined if the record does not show it. */
  readonly from: string | undefined
  readonly to: string
  readonly epoch: string
  /** If the old owner was lost: when the recording node last heard from it. */
  readonly lastHeard: Instant | undefined
  /** If the old owner was lost: when and why the recording node left the ring that they shared. */
  readonly left: { readonly at: Instant; readonly reason: string } | undefined
  /** The membership that decided. */
  readonly view:
    | {
        readonly at: Instant
        readonly members: readonly string[]
        readonly quorum: NonNullable<NodeState["view"]>["standing"]["kind"]
        /** Until this time, leases of an earlier membership could still be valid. */
        readonly activeAt: Instant
      }
    | undefined
  readonly assignedAt: Instant
  /** When the service was running; undefined if that is not within the record. */
  readonly ranAt: Instant | undefined
}

/** The service's last change of owner up to `until`, or undefined if the record has none. */
export function lastTakeover(record: FlightRecord, service: string, until: Instant): Takeover | undefined {
  let found: Takeover | undefined
  let left: Takeover["left"]
  let view: Takeover["view"]
  let ring: NodeState["view"]
  let known: { readonly owner: NodeId | undefined; readonly epoch: string | undefined } | undefined
  const heard = new Map<NodeId, Instant>()
  for (const segment of record.segments) {
    for (const { node, recorded, effects } of playSteps(segment)) {
      const { at } = recorded
      if (at > until) return found
      const nameOf = (id: NodeId): string =>
        node.config.nodes.find((each) => each.id === id)?.name ?? String(id)
      for (const [id, { heard: last }] of node.links.peers) if (last !== undefined) heard.set(id, last)
      const reason = leaveReason(effects)
      if (isMember(node, known?.owner)) left = undefined
      else if (reason !== undefined) left ??= { at, reason }
      if (node.view !== undefined && node.view.ring !== ring?.ring) {
        const { members, standing, activateAt } = node.view
        view = { at, members: members.map(nameOf), quorum: standing.kind, activeAt: activateAt }
        ring = node.view
      }
      const assignment = node.ordered.services.find((each) => each.service === service)?.assignment
      const isNew = assignment !== undefined && assignment.epoch !== known?.epoch
      if (isNew && known !== undefined && assignment.owner !== known.owner) {
        found = {
          from: known.owner === undefined ? undefined : nameOf(known.owner),
          to: nameOf(assignment.owner),
          epoch: assignment.epoch,
          view,
          assignedAt: at,
          ...(known.owner === undefined || left === undefined
            ? { left: undefined, lastHeard: undefined }
            : { left, lastHeard: heard.get(known.owner) }),
          ranAt: undefined,
        }
      }
      if (assignment !== undefined || known === undefined)
        known = { owner: assignment?.owner ?? known?.owner, epoch: assignment?.epoch ?? known?.epoch }
      if (found !== undefined && found.ranAt === undefined && runs(node, service, assignment?.owner))
        found = { ...found, ranAt: at }
    }
  }
  return found
}

/** Why the node left its ring in this step. A node left alone forms its next ring in the same step. */
function leaveReason(effects: PlayedStep["effects"]): string | undefined {
  if ("broken" in effects) return undefined
  const gather = effects.done.find((each) => each.kind === "log" && each.event === "gather")
  return gather?.kind === "log" ? String(gather.fields.reason) : undefined
}

/** Whether the node is in the current membership. */
function isMember({ membership, view }: NodeState, id: NodeId | undefined): boolean {
  return membership.kind === "operational" && id !== undefined && view?.members.includes(id) === true
}

function runs(node: NodeState, service: string, owner: NodeId | undefined): boolean {
  if (owner === undefined) return false
  const own = [...node.activations.values()].find((each) => each.service === service)
  if (owner === node.self.id) return own?.phase === "running"
  const phases = node.view?.phases.get(owner)
  return [...(phases ?? [])].some(([name, { phase }]) => name === service && phase === "running")
}
