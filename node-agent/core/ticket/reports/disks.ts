/**
 * Which members say that their state directory is full or failing (SPEC D8).
 *
 * A vote for a ticket or the assignment of a service takes effect only when every member has stored it, so
 * one bad disk can hold up a whole site. These reports let the status name that node, and let a site see that
 * it should leave its services to another. No right depends on them: the ring waits for the real write,
 * whatever a member has reported. A `view` is a membership.
 */

import type { DiskFault } from "../../../../protocol/frames/health.ts"
import type { NodeId } from "../../../../protocol/units.ts"
import type { QuorumState } from "../../quorum/state.ts"
import { nameOf } from "../../step/step.ts"

export interface FaultyDisk {
  readonly node: string
  readonly fault: DiskFault
}

export function faultyDisks(
  node: QuorumState,
  members: readonly NodeId[] = node.view?.members ?? [node.self.id],
): readonly FaultyDisk[] {
  return members.flatMap((id) => {
    const fault = (id === node.self.id ? node : node.peers.get(id))?.health?.disk
    return fault === undefined ? [] : [{ node: nameOf(node, id), fault }]
  })
}

/** The first member that cannot write its state file. A decision that all members must store waits for it. */
export function unableToStore(node: QuorumState, members?: readonly NodeId[]): string | undefined {
  return faultyDisks(node, members).find(({ fault }) => fault === "failing")?.node
}

export function cannotStoreText(name: string): string {
  return `${name} cannot write to its state directory`
}
