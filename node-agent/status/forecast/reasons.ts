/** Why a failure is not survived, is in doubt, or takes longer: the codes, and the sentence for each. */
import { leads } from "../../../protocol/public-phrases.ts"
import { onThisNode, type Viewpoint } from "../../../protocol/verdict.ts"
import { type Reason, reasonText } from "../../core/service/coordinator/reasons.ts"
import { cannotStoreText } from "../../core/ticket/reports/disks.ts"

export type FailoverReason =
  | { readonly code: keyof typeof fixed | "confirm-stopped" | "writes-only-here" | "vote-awake" }
  | { readonly code: "voter-needs-witness" | "claimant-may-not-run"; readonly site: string }
  | { readonly code: "sites-unreachable" | "state-lost"; readonly names: readonly string[] }
  | { readonly code: "ticket-by-witness" | "too-few-votes" | "earlier-holder"; readonly ticket: string }
  | { readonly code: "witness-ahead"; readonly ticket: string }
  | { readonly code: "vote-not-renewed"; readonly ticket: string; readonly names: readonly string[] }
  | { readonly code: "cannot-store"; readonly node: string }
  | { readonly code: "placement"; readonly reason: Reason }
  /** Words that a driver, a check of the witness's path or another site has supplied. */
  | {
      readonly code: "reported" | "site-not-ready"
      readonly text: string
      readonly site?: string | undefined
    }
  | { readonly code: "path-cut"; readonly text: string; readonly effect: FailoverReason }
  | { readonly code: "at-both-sites"; readonly here: FailoverReason; readonly there: FailoverReason }

export function reported(text: string | undefined, site?: string): FailoverReason | undefined {
  return text === undefined ? undefined : { code: "reported", text, site }
}

const fixed = {
  "confirm-off": "an operator has to confirm that it is off",
  "no-other-site": "no other site may run it",
  "sites-in-minority": "the other sites have no majority of the votes for its ticket",
  "sites-unable-to-vote": "too few of the other sites are able to vote for its ticket",
  "no-other-node": "the site has no other node",
  "no-node-up": "no other node of the site is up",
  "no-quorum": "the other nodes have no quorum",
  "quorum-by-witness": "the site has quorum only with its vote",
  "earlier-membership": "the witness's vote for an earlier membership may have to expire first",
  "either-side": "either side may get the witness's vote, and only one of them could run it",
  "single-cable":
    "if its cable is pulled, that node may keep quorum while the virtual IP is unreachable; add a second ring link",
  "lease-too-short": "it may restart, as lease_ms is too short for this site",
  "too-few-replicas": 'too few replicas are left, so it takes no writes (alone = "wait")',
}

export function failoverText(reason: FailoverReason, from: Viewpoint = onThisNode): string {
  switch (reason.code) {
    case "confirm-stopped":
      return `an operator has to confirm that it stopped ${from.here}`
    case "writes-only-here":
      return `its last writes would be at ${from.site} only`
    case "vote-awake":
      return `the witness's vote for ${from.site} has to expire first`
    case "voter-needs-witness":
      return `${reason.site} would need the witness for its quorum, and ${from.site} needs its vote`
    case "claimant-may-not-run":
      return `${reason.site} would get its ticket, and may not run it`
    case "sites-unreachable":
      return `no node of ${reason.names.join(" or ")} that may run it is reachable`
    case "state-lost":
      return `the vote of ${reason.names.join(" and ")} does not count yet, after a join or a loss of state`
    case "ticket-by-witness":
      return `the site has ticket ${reason.ticket} only with its vote`
    case "too-few-votes":
      return `too few votes are left for ticket ${reason.ticket}`
    case "earlier-holder":
      return `the witness's vote would be needed, and may still be bound to an earlier holder of ticket ${reason.ticket}`
    case "witness-ahead":
      return `the witness would refuse its vote, because it remembers another claim of ticket ${reason.ticket}; move the ticket to another site once`
    case "vote-not-renewed":
      return `the vote of ${reason.names.join(" and ")} for ticket ${reason.ticket} has not been renewed`
    case "cannot-store":
      return cannotStoreText(reason.node)
    case "placement":
      return reasonText(reason.reason)
    case "reported":
      return reason.site === undefined ? reason.text : `at ${reason.site}, ${reason.text}`
    case "site-not-ready":
      return `site ${reason.site} ${leads.notReady}: ${reason.text}`
    case "path-cut":
      return `${reason.text}; ${failoverText(reason.effect, from)}`
    case "at-both-sites": {
      const { here, there } = reason
      const isSame = here.code === "reported" && there.code === "reported" && here.text === there.text
      return `${failoverText(here, from)}, and ${isSame ? `at ${there.site} too` : failoverText(there, from)}`
    }
    default:
      return fixed[reason.code]
  }
}
