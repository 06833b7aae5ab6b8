/** Connects a node's pager to its site's pages, and reports them to the witness (SPEC A31, A32). Pure. */
import type { WallTime } from "../../../protocol/units.ts"
import { type PageReport, reportedPageLimits } from "../../../protocol/witness/reported-pages.ts"
import { destinationDigest } from "../../../worker/portable/alerts/outbox/other-senders.ts"
import type { Receiver } from "../page.ts"
import type { Observation, Pager } from "../pager.ts"
import { type Membership, shareQueue } from "./own-queue.ts"
import { pagesToReport } from "./pages.ts"
import { standIn } from "./stand-in.ts"

export type Destinations = Membership["destinations"]

export function destinationsOf(cluster: string, receivers: readonly Receiver[]): Destinations {
  return new Map(receivers.map((receiver) => [receiver.name, destinationDigest(cluster, receiver)]))
}

/** Call between `observe` and `takeDue`. */
export function share(
  pager: Pager,
  { ring, listed, isMachineRefused }: Observation,
  destinations: Destinations,
  now: WallTime,
): Pager {
  if (ring === undefined) return pager
  const membership = { ...ring, destinations, isMachineRefused, now }
  // The second pass compares what has just been relayed with the delivered pages.
  return shareQueue(standIn(shareQueue(pager, membership), membership, listed), membership)
}

export function pageReportOf(
  { pages, awayAt }: Pager,
  destinations: Destinations,
  now: WallTime,
): PageReport {
  return {
    destinations: [...destinations.values()].slice(0, reportedPageLimits.destinations),
    pages: pagesToReport(pages, awayAt, now),
  }
}
