/**
 * All kinds of events. Agents and the witness report only these, and alerts, `quorumbeat explain`, the
 * history and the table in docs/reference/alerts.md follow from them. Operators' rules match on kinds,
 * nouns and severities, so those never change.
 */
import { millis } from "../units.ts"
import type { Severity } from "../witness/summaries.ts"
import { catalogueOf, type Entry, ends, happens, lastsMs, noted, opens } from "./entry.ts"
import { seeStatus, statusKinds } from "./status-kinds.ts"
import { witnessKinds } from "./witness-kinds.ts"

const restoreReplicas = "`quorumbeat status` shows whether its other nodes are down or catching up."
const clockRate = "how-to/recover/node.md#a-clock-runs-at-a-wrong-rate"
/** Long enough for a server to reboot. */
const rebootMs = millis(600_000)

export const catalogue = catalogueOf({
  // Nodes, sites and links.
  "node-down": opens("critical", "node", "is down", {
    advice: "Check the machine, its network and its agent (`systemctl status quorumbeat`).",
    plannedMs: rebootMs,
  }),
  "node-up": ends(["node-down", "fence-needed", "fence-failed"], "node", "is up"),
  "node-flapping": happens("warning", "node", "is flapping: it loses frames or keeps breaking the ring", {
    advice: "Check its cable, interface and switch port. `quorumbeat ping NODE` measures the loss.",
    manual: "how-to/recover/network.md#a-node-is-flapping",
  }),
  "node-copied": opens("critical", "node", "has a duplicate: a copy of its machine posts to the witness", {
    advice: "Shut down the cloned or restored machine, then run `quorumbeat status`.",
    manual: "how-to/recover/node.md#clones-templates-and-new-hardware",
  }),
  "node-copy-gone": ends(["node-copied"], "node", "no longer has a duplicate"),
  "site-restarted": happens("critical", "site", "was down completely and has restarted", {
    advice:
      "Check the services with `quorumbeat status`. Then look for a power failure or a crash in the nodes' journals.",
    lastsMs: millis(120_000),
  }),
  "site-silent": opens("critical", "site", "is silent: none of its nodes reaches the witness", {
    advice:
      "Check the power and the uplink of its machines, and run `quorumbeat status` there. Any services may still be running.",
    despiteSilentSite: true,
  }),
  "site-back": ends(["site-silent"], "site", "reaches the witness again"),
  "site-unreachable": opens("warning", "site", "is unreachable", {
    advice: "Check the network between the sites.",
    forMs: millis(30_000),
    explainedBy: ["site-silent", "wan-cut"],
  }),
  "site-reachable": ends(["site-unreachable"], "site", "is reachable again"),
  "wan-cut": opens("critical", "cluster", "is partitioned: two sites reach the witness but not each other", {
    advice: "Check the WAN between the sites, and that the firewalls allow UDP.",
  }),
  "wan-healed": ends(["wan-cut"], "cluster", "is no longer partitioned"),
  "site-configuration-differs": noted("site", "has a different configuration than another site", {
    severity: "warning",
  }),
  "wan-mtu-too-small": noted("link", "drops large frames", { severity: "warning" }),
  "wan-mtu-restored": noted("link", "carries large frames again"),
  "link-suspect": opens("warning", "link", "is unreliable: high latency, packet loss or one-way traffic", {
    advice:
      "Look for a bad cable, a saturated link or an overloaded node. `quorumbeat ping` measures the link.",
    forMs: millis(10_000),
    explainedBy: ["node-down", "link-down"],
  }),
  "link-down": opens("warning", "link", "is down", {
    advice: "Check the link's cable, interface and switch.",
    forMs: millis(5_000),
    explainedBy: ["node-down"],
  }),
  "link-up": ends(["link-suspect", "link-down"], "link", "is up again"),

  // Quorum and tickets.
  "voice-lost": opens("critical", "site", "has lost quorum and may not run services", {
    advice: "Bring the site's other nodes back, or restore its connection to the witness.",
  }),
  "voice-gained": ends(["voice-lost"], "site", "has quorum again"),
  "quorum-forced": opens("critical", "site", "runs services without a quorum, on an operator's command", {
    advice: "Bring the missing voters back. Repair the network before you power a node on.",
    manual: "how-to/recover/emergency.md#bring-the-others-back",
    despiteSilentSite: true,
  }),
  "quorum-force-ended": ends(["quorum-forced"], "site", "no longer has a forced quorum"),
  "forced-overlap": happens("critical", "site", "had a forced quorum while other nodes ran (split brain)", {
    advice: "Check the data of the services on both sides.",
    manual: "how-to/recover/emergency.md#when-services-run-twice",
    despiteSilentSite: true,
  }),
  "voice-granted": noted("lease", "was granted"),
  "voice-released": noted("lease", "was released"),
  // The subject is `TICKET/SITE`.
  "mandate-lost": opens("critical", "ticket", "was lost: the site may not run the ticket's services", {
    advice: "Check the network between the sites, and from each site to the witness.",
    forMs: millis(2_000),
  }),
  "mandate-gained": ends(["mandate-lost"], "ticket", "is held by the site"),
  "mandate-granted": noted("lease", "was granted"),
  "mandate-released": noted("lease", "was released"),
  "mandate-moved": happens("warning", "ticket", "moved to another site", {
    advice:
      "Unless this was a planned switchover, find out what happened to the old site before you fail back.",
  }),
  "ticket-move-cancelled": happens("warning", "ticket", "was not moved", {
    advice: "The ticket stays at its site. Resolve the cause, then repeat the move.",
  }),

  // Services.
  "dual-active": opens("critical", "service", "was active on two nodes (split brain)", {
    advice:
      "Check the service's data. If `service-found-active` was reported too, it was started by hand or at boot, and the agent stops that copy. A wrong `fence confirm` can also cause it. Otherwise keep the flight records of both nodes for a bug report.",
    despiteSilentSite: true,
  }),
  "dual-active-ended": ends(["dual-active"], "service", "is active on one node only"),
  "service-found-active": happens("warning", "service", "was active on a node that had not started it", {
    advice: "Make sure that only Quorumbeat starts the service.",
  }),
  // Only `info`, because the cause of a failover has an incident of its own.
  takeover: happens("info", "service", "moved to another node", {
    advice: "Run `quorumbeat explain SERVICE` to see the cause of the failover or switchover.",
    explainedBy: ["node-down"],
    sentence: (service, fromTo) => `service ${service} moved ${fromTo}`,
  }),
  "service-assigned": noted("service", "was assigned to a node", {
    sentence: (service, node) => `service ${service} was assigned to ${node}`,
  }),
  // It ends `service-stalled` because a primary opens only when its writes do not wait.
  "service-started": ends(
    [
      "service-failed",
      "service-stop-failed",
      "service-blocked",
      "service-lapsed",
      "service-down",
      "service-stalled",
    ],
    "service",
    "is running",
  ),
  "service-failed": opens("critical", "service", "has failed", {
    advice: "Read the service's log, fix the cause, then run `quorumbeat service cleanup SERVICE`.",
  }),
  "service-stop-failed": opens("critical", "service", "failed to stop", {
    advice: "Stop the service on that node manually, or power the node off.",
  }),
  "service-cleared": ends(["service-failed", "service-stop-failed"], "service", "was cleaned up"),
  "service-down": opens("critical", "service", "is down", {
    advice: `${seeStatus} If the service has failed, fix the cause, then run \`quorumbeat service cleanup SERVICE\`.`,
    // A service that moves between nodes is placed again within a moment.
    forMs: millis(5_000),
  }),
  "service-incomplete": opens("critical", "service", "is running without a preferred resource", {
    advice: seeStatus,
    manual: "explanation/placement.md#minor-resources",
  }),
  "service-complete": ends(["service-incomplete"], "service", "runs all its preferred resources"),
  "service-unable": happens("warning", "service", "cannot run on one of its nodes", {
    advice: seeStatus,
    sentence: (service, where) => `service ${service} cannot run ${where}`,
  }),
  "service-able": noted("service", "can run on the node again", {
    sentence: (service, where) => `service ${service} can run ${where}`,
  }),
  "service-lapsed": opens("critical", "service", "lost its lease", {
    advice: "The lease was not renewed in time. Look for `node-late` and for packet loss on the links.",
  }),
  "service-blocked": opens("critical", "service", "is blocked: it may still run on another node", {
    advice: "Make sure that the lost node is powered off, then run `quorumbeat fence confirm NODE --yes`.",
  }),
  "service-unblocked": ends(["service-blocked"], "service", "is no longer blocked"),
  "pointer-wrong": opens("critical", "service", "is running, but a pointer does not lead clients to it", {
    advice: "Check the name server or API and the node's credentials. The agent retries automatically.",
    manual: "how-to/set-up/clients.md#pointers",
  }),
  "pointer-right": ends(["pointer-wrong"], "service", "has no wrong pointer"),
  "pointer-unable": happens("warning", "service", "has a pointer that one of its nodes cannot set", {
    advice: "Clients would not follow the service to that node. `quorumbeat status` gives the reason.",
    manual: "how-to/set-up/clients.md#pointers",
  }),
  "pointer-able": noted("service", "has pointers that the node can set again"),
  "check-failing": opens("warning", "check", "is failing", {
    advice: "Repair what the check looks at. `quorumbeat status` shows its output.",
    manual: "how-to/set-up/add-service.md#health-checks",
    forMs: millis(10_000),
    explainedBy: ["node-down"],
  }),
  "check-passing": ends(["check-failing"], "check", "no longer fails", {
    history: "omit-after-start",
    // A check's first success is reported too. Only a removal has a detail.
    sentence: (check, detail) => (detail === "" ? `check ${check} passes` : `check ${check}: ${detail}`),
  }),

  // Replication.
  "service-alone": opens("warning", "service", "has no in-sync replica and cannot fail over", {
    advice: restoreReplicas,
    forMs: millis(30_000),
    plannedMs: rebootMs,
    isOftenBrief: true,
  }),
  "service-waits": opens("critical", "service", "accepts no writes: too few replicas are in sync", {
    advice: restoreReplicas,
    manual: "explanation/replicas.md#services-with-replicas",
  }),
  "service-in-sync": ends(["service-alone", "service-waits"], "service", "has in-sync replicas again"),
  "service-exposed": opens("warning", "service", "would not survive the loss of its site", {
    advice: "The `site loss` line of `quorumbeat status` gives the reason and the next step.",
    manual: "how-to/postgresql/two-sites.md#read-the-status",
    forMs: millis(30_000),
  }),
  "service-covered": ends(["service-exposed"], "service", "no longer lacks a failover site"),
  "service-stalled": opens("critical", "service", "accepts no writes: it is waiting for another site", {
    advice: "Restore the connection between the sites, or to the witness. See `quorumbeat status`.",
    manual: "how-to/recover/database.md#writes-wait",
  }),
  "service-unstalled": ends(["service-stalled"], "service", "no longer waits for another site"),
  "replica-fault": happens("warning", "service", "has an instance with a fault", {
    advice: "`quorumbeat status` says what the fault means for a failover, and how to repair it.",
    manual: "explanation/replicas.md#services-with-replicas",
  }),
  "writes-missing": opens("critical", "node", "has acknowledged writes that the primary lacks", {
    advice:
      "The primary runs on data that was rolled back. Run `quorumbeat service stop SERVICE`, then decide which history to keep.",
    manual: "how-to/recover/database.md#the-primary-lacks-acknowledged-writes",
  }),
  "writes-settled": ends(["writes-missing"], "node", "no longer conflicts with the primary"),
  "data-diverged": opens("warning", "node", "has diverged data that may contain acknowledged writes", {
    advice: "Read the `README` in the directory that the event names, recover what you need, then delete it.",
    manual: "how-to/recover/database.md#diverged-data",
  }),
  "diverged-data-removed": ends(["data-diverged"], "node", "no longer has diverged data"),

  // Fencing.
  "fence-needed": opens("critical", "node", "must be fenced", {
    advice:
      "If its fence device does not power it off, do so yourself and run `quorumbeat fence confirm NODE --yes`.",
  }),
  "fence-failed": opens("critical", "node", "could not be fenced", {
    advice: "Power the node off manually, then run `quorumbeat fence confirm NODE --yes`.",
  }),
  "fence-confirmed": ends(["fence-needed", "fence-failed"], "node", "is fenced"),
  "fence-device-failed": opens("warning", "node", "has a fence device that does not respond", {
    advice: "Check the device's address, password and network.",
    explainedBy: ["node-down"],
  }),
  "fence-device-ok": ends(["fence-device-failed"], "node", "has a fence device that responds again"),
  "watchdog-missing": opens("warning", "node", "has no armed watchdog", {
    advice: "Load the watchdog's driver, or `softdog`.",
    explainedBy: ["node-down"],
  }),
  "watchdog-failed": opens("critical", "node", "cannot arm its watchdog", {
    advice: "Check that the device exists and that no other program has opened it.",
  }),
  "watchdog-not-fed": opens("critical", "node", "cannot feed its watchdog", {
    advice: "Run `quorumbeat node standby NODE`, because the watchdog may reset the machine at any moment.",
  }),
  "watchdog-hungry": happens("critical", "service", "outlived its lease: the watchdog will reset its node", {
    advice: "Read the service's log from before the reset to find out why it did not stop.",
  }),
  "watchdog-armed": ends(
    ["watchdog-missing", "watchdog-failed", "watchdog-not-fed"],
    "node",
    "has an armed watchdog",
  ),
  "gate-missing": opens("critical", "node", "has lost its gate: a virtual IP may outlive its lease", {
    advice:
      "`quorumbeat status` gives the reason. The gate needs Linux 5.4 with nf_tables, CAP_NET_ADMIN, CAP_NET_RAW, and `lo` up. The agent retries automatically.",
    despiteSilentSite: true,
  }),
  "gate-restored": ends(["gate-missing"], "node", "has its gate again"),
  "saved-firewall-has-gate": opens(
    "critical",
    "node",
    "has the gate's tables in its saved firewall, which may fail to load",
    {
      advice: "`quorumbeat status` on that node prints the command that saves the file without them.",
      manual: "explanation/virtual-ips.md#save-the-firewall",
    },
  ),
  "saved-firewall-clean": ends(
    ["saved-firewall-has-gate"],
    "node",
    "has no gate tables in its saved firewall",
    {
      history: "omit-after-start",
    },
  ),

  // Files and health of a node.
  "lease-file-failed": opens("critical", "node", "cannot write lease files and cannot start services", {
    advice: "Free up space in /run, or repair it. The agent retries automatically.",
  }),
  "lease-file-written": ends(["lease-file-failed"], "node", "can write lease files again", {
    history: "omit-after-start",
  }),
  "state-file-failed": opens("critical", "node", "cannot save its state and may drop out of the cluster", {
    advice: "Free up space, or repair the disk. The agent retries automatically.",
  }),
  "state-file-written": ends(["state-file-failed"], "node", "can save its state again", {
    history: "omit-after-start",
  }),
  "file-unusable": happens("warning", "node", "cannot use one of its files", {
    advice: "Correct the file or address that the event names.",
  }),
  // Nodes report this and `clock-out-of-bounds` only after they have lasted for some time.
  "configuration-mismatch": opens("warning", "node", "has a different configuration than the other nodes", {
    advice: "Give all nodes the same file with `quorumbeat config apply FILE --yes`.",
    explainedBy: ["node-down"],
  }),
  "configuration-agreed": ends(
    ["configuration-mismatch"],
    "node",
    "has the same configuration as the others",
    {
      history: "omit-after-start",
    },
  ),
  "clock-out-of-bounds": opens("warning", "node", "has a clock out of bounds", {
    advice: "Its offset exceeds `[clock] limit_ms`. Check the node's NTP or PTP daemon.",
    explainedBy: ["node-down"],
  }),
  "clock-in-bounds": ends(["clock-out-of-bounds"], "node", "has a clock in bounds", {
    history: "omit-after-start",
  }),
  "clock-rate-off": opens("warning", "node", "has a hardware clock that drifts too much", {
    advice: "Raise `rho_ppm` to more than twice the clock's drift, or replace the machine.",
    manual: clockRate,
    explainedBy: ["node-down"],
  }),
  "clock-rate-right": ends(["clock-rate-off"], "node", "has a hardware clock with normal drift"),
  "clock-adjusted-too-far": opens("critical", "node", "had its clock slewed further than leases allow for", {
    advice:
      "Run only one time daemon on the node. A service may have outlived its lease: look for `dual-active`.",
    manual: clockRate,
    despiteSilentSite: true,
  }),
  "clock-adjusted-in-bounds": ends(["clock-adjusted-too-far"], "node", "has its clock slewed within limits", {
    history: "omit-after-start",
  }),
  "machine-fault": opens("warning", "node", "has a hardware or system fault", {
    advice:
      "Run `quorumbeat doctor` on that node. It checks optics, cables, memory, cooling, load and disk space.",
    manual: "how-to/recover/investigate.md#check-a-machine",
  }),
  "machine-sound": ends(["machine-fault"], "node", "no longer has a hardware or system fault"),
  "node-late": happens("warning", "node", "is overloaded: its agent misses deadlines", {
    advice: "Allow real-time scheduling for the agent, or use a slower profile.",
    explainedBy: ["node-down"],
  }),
  suspended: happens("critical", "node", "was suspended and has given up its leases", {
    advice: "Do not suspend cluster nodes. Check with `quorumbeat status` that its services failed over.",
  }),

  ...statusKinds,

  // Administration.
  "credential-expiring": opens("warning", "credential", "expires soon", {
    advice: "Create a new one (`POST /credentials` in the HTTP API) and revoke the old one.",
    clearMs: millis(0),
  }),
  "credential-ended": ends(["credential-expiring"], "credential", "is no longer valid"),
  "configuration-proposed": noted("cluster", "was asked to change its configuration", {
    sentence: (version, checksum) => `configuration ${version} was proposed (${checksum})`,
    history: "omit",
  }),
  "configuration-abandoned": noted("cluster", "aborted a configuration change", {
    sentence: (version, reason) => `the change to configuration ${version} was aborted: ${reason}`,
  }),
  "configuration-active": noted("cluster", "has a new configuration", {
    sentence: (version, checksum) => `configuration ${version} is active (${checksum})`,
  }),
  "node-removed": noted("node", "was removed from the configuration", { severity: "critical" }),
  "removed-node-returned": happens("warning", "node", "hears a machine that was removed from the cluster", {
    advice:
      "Uninstall Quorumbeat on that machine, and check that it runs no service. If you cannot reach it, run `quorumbeat key rotate`.",
  }),
  "removed-node-active": happens("critical", "node", "was removed from the cluster, but runs a service", {
    advice:
      "The service may be running twice. Power off the removed machines, and then check the service's data.",
    manual: "how-to/operate/nodes.md#if-a-removed-machine-returns",
    despiteSilentSite: true,
  }),
  "operator-command": noted("cluster", "was given a command", { history: "omit" }),

  ...witnessKinds,
})

export type EventKind = keyof typeof catalogue
export type CatalogueEntry = Entry<EventKind>

/** Returns undefined for a kind of a newer agent. The compiler checks names compared with the result. */
export function knownKind(kind: string): EventKind | undefined {
  return isKnown(kind) ? kind : undefined
}

const isKnown = (kind: string): kind is EventKind => Object.hasOwn(catalogue, kind)

export function knownEntry(kind: string): CatalogueEntry | undefined {
  return isKnown(kind) ? catalogue[kind] : undefined
}

/** An unknown kind is only recorded if its severity is `info`, and is a single occurrence otherwise. */
export function entryOfKind(kind: string, severity: Severity): CatalogueEntry {
  const unknown = noted("cluster", kind.replaceAll("-", " "))
  return (
    knownEntry(kind) ?? (severity === "info" ? unknown : { ...unknown, effect: "happens", severity, lastsMs })
  )
}

/** The kinds of events that end a condition. */
export function endsOf(kind: string): readonly string[] {
  return Object.entries(catalogue).flatMap(([name, entry]) =>
    entry.effect === "ends" && entry.ends.some((each) => each === kind) ? [name] : [],
  )
}
