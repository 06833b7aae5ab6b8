/**
 * Lists the members that report their state directory as full or failing (SPEC D8). On a *full* disk, the
 * node still stores its state, in reserved space. On a *failing* disk, a write fails or hangs.
 *
 * A vote for a ticket or the assignment of a service takes effect only when every member has stored it, so
 * one failing disk can hold up a whole site. These reports let the status name that node, and let a site see
 * that it should leave its services to another. A wrong report can cause a needless or a late move, but never
 * a second owner: the ring waits for the real write, whatever a member has reported.
 */

import type { DiskFault } from "../../../../protocol/frames/health.ts"
import type { NodeId } from "../../../../protocol/units.ts"
import type { QuorumState } from "../../quorum/state.ts"
import { nameOf } from "../../step/step.ts"

export interface FaultyDisk {
  readonly node: string
  readonly fault: DiskFault
}

/** By default this looks at the current membership (`view`), or at this node if there is none. */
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
