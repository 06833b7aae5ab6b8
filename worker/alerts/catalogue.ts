/**
 * All kinds of events: their severity, what they are about, which incident they open or end, and how long a
 * condition must last. A kind that is missing here comes from a newer agent. If its severity is `info`, it is
 * only recorded. Otherwise it opens an incident that ends by itself.
 *
 *   opens     a condition; its incident lasts until an event that `ends` it
 *   happens   a single occurrence that people should know about; its incident ends by itself after `lastsMs`
 *   ends      the end of a condition
 *   noted     recorded only; opens no incident
 */

import type { Millis } from "../../protocol/units.ts"
import { millis } from "../../protocol/units.ts"
import type { Severity } from "../../protocol/witness/summaries.ts"

/** What the subject of an event names. Texts have this word before the name. */
export type Noun =
  | "node"
  | "site"
  | "service"
  | "ticket"
  | "lease"
  | "link"
  | "receiver"
  | "witness"
  | "credential"
  | "cluster"

interface Described {
  readonly noun: Noun
  /** Follows the subject in the title of an incident: `is down` in `node a2 is down`. */
  readonly predicate: string
  readonly severity: Severity
}

export type CatalogueEntry =
  | (Described & {
      readonly effect: "opens"
      /** The condition must last this long before its incident opens. */
      readonly forMs: Millis
      /** The condition must be gone this long before its incident is resolved. */
      readonly clearMs: Millis
    })
  | (Described & { readonly effect: "happens"; readonly lastsMs: Millis })
  | (Described & { readonly effect: "ends"; readonly ends: readonly string[] })
  | (Described & { readonly effect: "noted" })

const atOnce = millis(0)
/**
 * Long enough that a node which restarts twice is one incident, and short enough that "resolved" is not late.
 */
const settled = millis(30_000)
/** How long an occurrence without an end is shown as an open incident. */
const aWhile = millis(900_000)

function opens(
  severity: Severity,
  noun: Noun,
  predicate: string,
  { forMs = atOnce, clearMs = settled }: { readonly forMs?: Millis; readonly clearMs?: Millis } = {},
): CatalogueEntry {
  return { effect: "opens", severity, noun, predicate, forMs, clearMs }
}
const happens = (severity: Severity, noun: Noun, predicate: string): CatalogueEntry => {
  return { effect: "happens", severity, noun, predicate, lastsMs: aWhile }
}
const ends = (noun: Noun, predicate: string, ...kinds: readonly string[]): CatalogueEntry => {
  return { effect: "ends", severity: "info", noun, predicate, ends: kinds }
}
const noted = (noun: Noun, predicate: string): CatalogueEntry => {
  return { effect: "noted", severity: "info", noun, predicate }
}

export const catalogue: Readonly<Record<string, CatalogueEntry>> = {
  // Nodes and sites.
  "node-down": opens("critical", "node", "is down"),
  "node-up": ends("node", "is up again", "node-down"),
  "node-copied": opens("critical", "node", "runs twice: a copy of its machine posts to the witness"),
  "node-copy-gone": ends("node", "no longer runs twice", "node-copied"),
  "site-silent": opens("critical", "site", "is silent: none of its nodes reaches the witness"),
  "site-back": ends("site", "reaches the witness again", "site-silent"),
  "site-unreachable": opens("warning", "site", "cannot be reached", { forMs: millis(30_000) }),
  "site-reachable": ends("site", "can be reached again", "site-unreachable"),
  "wan-cut": opens(
    "critical",
    "cluster",
    "has no connection between two sites, which both reach the witness",
  ),
  "wan-healed": ends("cluster", "has a connection between the two sites again", "wan-cut"),
  "link-suspect": opens(
    "warning",
    "link",
    "is unreliable: packets are late, get lost or pass in one direction only",
    { forMs: millis(10_000) },
  ),
  "link-down": opens("warning", "link", "is down", { forMs: millis(5_000) }),
  "link-up": ends("link", "works again", "link-suspect", "link-down"),
  // Quorum and tickets.
  "voice-lost": opens("critical", "site", "has lost quorum: it may not run services"),
  "voice-gained": ends("site", "has quorum again", "voice-lost"),
  "voice-granted": noted("lease", "was granted"),
  "voice-released": noted("lease", "was released"),
  // The subject is `TICKET/SITE`.
  "mandate-lost": opens("critical", "ticket", "was lost: the site may not run the ticket's services", {
    forMs: millis(2_000),
  }),
  "mandate-gained": ends("ticket", "is held by the site", "mandate-lost"),
  "mandate-granted": noted("lease", "was granted"),
  "mandate-released": noted("lease", "was released"),
  "mandate-moved": happens("warning", "ticket", "moved to another site"),
  "dual-active": opens("critical", "service", "was active on two nodes"),
  "service-found-active": happens("warning", "service", "was active on a node that had not started it"),
  "dual-active-ended": ends("service", "is active on one node only", "dual-active"),
  // Services and fencing.
  // Only `info`, because the cause of a takeover has an incident of its own.
  takeover: happens("info", "service", "runs on another node"),
  "service-assigned": noted("service", "was assigned to a node"),
  "service-started": ends(
    "service",
    "runs",
    "service-failed",
    "service-stop-failed",
    "service-blocked",
    "service-lapsed",
    "service-down",
    // A primary opens only when its writes do not wait.
    "service-stalled",
  ),
  "service-failed": opens("critical", "service", "has failed"),
  "service-stop-failed": opens("critical", "service", "cannot be stopped"),
  // A service that moves between nodes is placed again within a moment.
  "service-down": opens("critical", "service", "is down: no node is able to run it", {
    forMs: millis(5_000),
  }),
  "service-unable": happens("warning", "service", "cannot run on one of its nodes"),
  "service-able": noted("service", "can run on the node again"),
  "service-lapsed": opens("critical", "service", "lost the right to run"),
  "service-blocked": opens("critical", "service", "is blocked: it may still run on another node"),
  "service-alone": opens(
    "warning",
    "service",
    "has no replica in sync: if its node fails, it waits for that node",
    {
      forMs: millis(30_000),
    },
  ),
  "service-waits": opens("critical", "service", "takes no writes: too few replicas are in sync"),
  "service-in-sync": ends("service", "has replicas in sync again", "service-alone", "service-waits"),
  "service-exposed": opens("warning", "service", "would not survive the loss of its site", {
    forMs: millis(30_000),
  }),
  "service-covered": ends("service", "no longer lacks a site that takes over", "service-exposed"),
  "service-stalled": opens("critical", "service", "takes no writes: it cannot go on without another site"),
  "service-unstalled": ends("service", "no longer waits for another site", "service-stalled"),
  "data-diverged": opens("warning", "node", "keeps writes that may be acknowledged and are nowhere else"),
  "diverged-data-removed": ends("node", "keeps no diverged data any more", "data-diverged"),
  "service-unblocked": ends("service", "is no longer blocked", "service-blocked"),
  "service-cleared": ends("service", "was cleaned up", "service-failed", "service-stop-failed"),
  "fence-needed": opens("critical", "node", "must be fenced"),
  "fence-failed": opens("critical", "node", "could not be fenced"),
  "fence-confirmed": ends("node", "is fenced", "fence-needed", "fence-failed"),
  "fence-device-failed": opens("warning", "node", "has a fence device that does not answer"),
  "fence-device-ok": ends("node", "has a fence device that answers", "fence-device-failed"),
  "watchdog-missing": opens("warning", "node", "has no armed watchdog"),
  "watchdog-failed": opens("critical", "node", "cannot arm its watchdog"),
  "watchdog-not-fed": opens("critical", "node", "cannot feed its watchdog"),
  "watchdog-hungry": happens(
    "critical",
    "service",
    "has no right to run and did not stop: the watchdog will reset its node",
  ),
  "watchdog-armed": ends(
    "node",
    "has an armed watchdog",
    ...["watchdog-missing", "watchdog-failed", "watchdog-not-fed"],
  ),
  "gate-missing": opens("critical", "node", "has lost its gate: floating addresses may work without a lease"),
  "gate-restored": ends("node", "has its gate again", "gate-missing"),
  // Files of a node.
  "lease-file-failed": opens("critical", "node", "cannot write lease files: it can start no service"),
  "lease-file-written": ends("node", "can write lease files again", "lease-file-failed"),
  "state-file-failed": opens(
    "critical",
    "node",
    "cannot store its state: it may drop out when another node comes or goes",
  ),
  "state-file-written": ends("node", "can store its state again", "state-file-failed"),
  "file-unusable": happens("warning", "node", "cannot use one of its files"),
  // Health and administration.
  // Nodes report these two conditions only after they have lasted for some time.
  "configuration-mismatch": opens("warning", "node", "has a different configuration than the other nodes"),
  "configuration-agreed": ends(
    "node",
    "has the same configuration as the other nodes",
    "configuration-mismatch",
  ),
  "clock-out-of-bounds": opens("warning", "node", "has a clock out of bounds"),
  "clock-in-bounds": ends("node", "has a clock in bounds", "clock-out-of-bounds"),
  "clock-rate-off": opens("warning", "node", "has a hardware clock that runs at a wrong rate"),
  "clock-rate-right": ends("node", "has a hardware clock that runs at the right rate", "clock-rate-off"),
  "clock-adjusted-too-far": opens("critical", "node", "had its clock slowed further than leases allow for"),
  "clock-adjusted-in-bounds": ends(
    "node",
    "has its clock slowed no further than leases allow for",
    "clock-adjusted-too-far",
  ),
  "machine-fault": opens("warning", "node", "has a fault in its machine"),
  "machine-sound": ends("node", "has no fault in its machine any more", "machine-fault"),
  "node-late": happens("warning", "node", "is slow: its agent runs late"),
  suspended: happens("critical", "node", "was suspended and has given up its leases"),
  "credential-expiring": opens("warning", "credential", "expires soon", { clearMs: atOnce }),
  "credential-ended": ends("credential", "is no longer valid", "credential-expiring"),
  "configuration-active": noted("cluster", "has a new configuration"),
  "node-removed": noted("node", "was removed from the configuration"),
  "operator-command": noted("cluster", "was given a command"),
  // The witness and its notifications.
  "witness-unreachable": opens("warning", "node", "cannot reach the witness", { forMs: millis(10_000) }),
  "witness-reachable": ends("node", "reaches the witness again", "witness-unreachable"),
  "witness-quarantined": opens(
    "critical",
    "witness",
    "is in quarantine: it is not the witness that this cluster knows",
  ),
  "witness-accepted": ends("witness", "was accepted by an operator", "witness-quarantined"),
  "witness-known": ends("witness", "was replaced by the one that the cluster knows", "witness-quarantined"),
  "witness-rolled-back": happens(
    "critical",
    "lease",
    "has an older state at the witness than nodes have seen",
  ),
  "witness-alarm-lost": happens("warning", "witness", "had lost its alarm; it was set again"),
  "quota-near": happens("warning", "witness", "has used most of the daily quota"),
  "incidents-overflow": happens("warning", "witness", "has more incidents than it can keep"),
  "receiver-failing": opens("critical", "receiver", "does not accept notifications"),
  "receiver-works": ends("receiver", "accepts notifications again", "receiver-failing"),
  "receiver-replaced": ends("receiver", "was removed or has new settings", "receiver-failing"),
  "delivery-failed": happens("warning", "receiver", "did not get a notification"),
}

/** The kinds of events that end a condition. */
export function endsOf(kind: string): readonly string[] {
  return Object.entries(catalogue).flatMap(([name, entry]) =>
    entry.effect === "ends" && entry.ends.includes(kind) ? [name] : [],
  )
}

/** The entry of a kind. An unknown kind gets one that fits its severity. */
export function entryOfKind(kind: string, severity: Severity): CatalogueEntry {
  const known = catalogue[kind]
  if (known !== undefined) return known
  const predicate = kind.replaceAll("-", " ")
  return severity === "info" ? noted("cluster", predicate) : happens(severity, "cluster", predicate)
}
