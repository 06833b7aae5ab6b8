/**
 * Every table and key of `cluster.toml`, each described once: its name, the values it accepts, its
 * default, and one line of documentation. Service keys are in `services.ts`. The parser, its errors and the
 * tables of docs/reference/configuration.md come from here.
 *
 * A new key is one description here. Its field in `cluster.ts` and the comparison of two configurations
 * follow from it. It must be `optional` or `withOmittedDefault`, because existing files must keep their
 * checksum (SPEC C10), and it needs a `since`. `Traits` in `schema.ts` lists the other options.
 *
 * `profiles.ts` has the defaults and `bounds.ts` the limits, with their reasons.
 */

import { lossMax } from "../frames/frame.ts"
import { type Millis, millis, nodeId, siteId, ticketName } from "../units.ts"
import { changesServices, firstRelease } from "../version.ts"
import { bounds } from "./bounds.ts"
import { checkKeys } from "./check-keys.ts"
import type { Kinds } from "./kind.ts"
import { clockLimit, defaults, linkThresholds } from "./profiles.ts"
import {
  entries,
  list,
  oneOf,
  optional,
  required,
  type Shape,
  shape,
  table,
  tables,
  type Value,
  withDefault,
  withOmittedDefault,
} from "./schema.ts"
import { additionOfClones, serviceKeys } from "./services.ts"
import {
  address,
  argument,
  checkInterval,
  clusterName,
  fenceAgent,
  integer,
  link,
  listenAddress,
  milliseconds,
  name,
  parameterValue,
  pattern,
  plainName,
  publicKey,
  seconds,
  secretsPath,
  timeLimit,
  truth,
  variables,
  watchdogDevice,
  whole,
  witnessUrl,
} from "./values.ts"

const siteName = name(siteId)

/**
 * Below 10 ms a timer is inaccurate (under load p99.9 is 7.6 ms late, with SCHED_FIFO); an hour is a mistyped
 * unit.
 */
const ofRing = milliseconds(10, 60_000)
/** A retransmission that is late does less harm, so it may be shorter. */
const ofRetransmission: Value<Millis> = {
  ...milliseconds(5, 60_000),
  addition: (found) => (Number(found) < 10 ? { name: `retransmit_ms = ${found}`, since: 4 } : undefined),
}
const ofBudget = milliseconds(1, 60_000)
const betweenSites = milliseconds(100, 3_600_000)
const partsPerMillion = 1_000_000
/** 0 would claim that clocks are perfect; a kernel changes the rate of a clock by a tenth at most. */
const clockRate: Value<number> = {
  ...whole(1, 100_000, (parts) => parts / partsPerMillion),
  show: (fraction) => String(Math.round(fraction * partsPerMillion)),
}

const timing = <T>(key: string, value: Value<T>, about: string) =>
  optional(key, value, about).with({ liveSince: firstRelease })

/** SPEC T has the inequalities between them. */
export const timingKeys = {
  /** The representative releases the token for two passes every `heartbeat`. */
  heartbeat: timing(
    "heartbeat_ms",
    ofRing,
    "Interval between token rounds. Each round proves that all members are alive.",
  ),
  retransmit: timing(
    "retransmit_ms",
    ofRetransmission,
    "Time to wait for a reply before a frame is retransmitted.",
  ),
  // One lost datagram must not be enough to suspect a node, so the minimum is two.
  misses: timing("misses", integer(2, 10), "Unanswered transmissions before a node is suspected."),
  /** Measured from the first transmission of the token that proved it. */
  lease: timing(
    "lease_ms",
    ofRing,
    "Ring lease L: how long a node may act after the last round that proved its membership.",
  ),
  pass: timing("pass_ms", ofBudget, "Time allowed for the token to visit all nodes of a site once."),
  lateness: timing("lateness_ms", ofBudget, "Allowance for scheduling delay on a busy node."),
  /** A fraction in the code: 0.001 is 1000 ppm. It bounds the RATE; offsets do not matter. */
  rho: timing(
    "rho_ppm",
    clockRate,
    "Maximum clock drift of any machine, in parts per million. Every lease depends on it.",
  ),
  /** Applies only to a node that no peer has declared failed. */
  gatherWait: timing(
    "gather_wait_ms",
    ofRing,
    "How long a new membership waits for a node that was seen recently.",
  ),
  voiceTtl: timing(
    "voice_ttl_ms",
    betweenSites,
    "How long the witness's vote for a site's quorum or for a ticket is valid.",
  ),
  mandateTtl: timing("mandate_ttl_ms", betweenSites, "How long a site's vote for a ticket is valid."),
  /** `voteRenewal` and `leaseRenewal` of `checks/timings.ts` derive the actual intervals. */
  renewal: timing(
    "renewal_ms",
    betweenSites,
    "Maximum renewal interval for a site's vote, and minimum renewal interval for the witness's vote.",
  ),
  wanHeartbeat: timing("wan_heartbeat_ms", betweenSites, "Interval between heartbeats to the other sites."),
  /** For reporting only: a silent site loses no right. */
  wanSilent: timing(
    "wan_silent_ms",
    betweenSites,
    "Time without a heartbeat after which a site is reported as silent.",
  ),
  claimStagger: timing(
    "claim_stagger_ms",
    betweenSites,
    "Delay before a site claims a free ticket, per site ahead of it in the ticket's list.",
  ),
  summaryInterval: timing(
    "summary_interval_ms",
    betweenSites,
    "Maximum delay before a site's status reaches the witness.",
  ),
}

const linkFigure = milliseconds(1, bounds.linkFigure)

export const linkKeys = {
  jitter: withDefault(
    "jitter_ms",
    linkFigure,
    linkThresholds.jitter,
    "Jitter above which a link is suspect.",
  ).with({ liveSince: firstRelease }),
  jitterCritical: withDefault(
    "jitter_critical_ms",
    linkFigure,
    linkThresholds.jitterCritical,
    "Jitter above which the alert is critical. Must be at least `jitter_ms`.",
  ).with({ liveSince: firstRelease }),
  lossPpm: withDefault(
    "loss_ppm",
    integer(1, lossMax),
    linkThresholds.lossPpm,
    "Frame loss, in parts per million, above which a link is suspect. 1000 is 0.1 %.",
  ).with({ liveSince: firstRelease }),
  rtt: withDefault(
    "rtt_ms",
    linkFigure,
    linkThresholds.rtt,
    "Round-trip time above which a link is suspect. The profile fast lowers it.",
  ).with({ liveSince: firstRelease }),
}

export const clockKeys = {
  limit: withOmittedDefault(
    "limit_ms",
    milliseconds(1, bounds.clockLimit),
    clockLimit,
    "Wall clock error above which a node reports its clock, after one minute.",
  ).with({ liveSince: firstRelease }),
}

export const witnessKeys = {
  url: required("url", witnessUrl, "URL of the witness.").with({ liveSince: changesServices }),
  publicKey: required(
    "public_key",
    publicKey,
    "The witness's public key, as printed by `quorumbeat keygen --witness`.",
  ).with({ liveSince: changesServices }),
  briefVotes: withOmittedDefault(
    "brief_votes",
    oneOf("tickets", "always", "never"),
    "tickets",
    "Which votes of the witness start with a short TTL. A second failure then costs less time, but a short witness outage can stop services. `always` includes a site's quorum.",
  ).with({ since: 5, liveSince: 5 }),
}

export const siteKeys = {
  name: required("name", siteName, "Unique name of the site."),
  policy: withDefault(
    "policy",
    oneOf("split", "last-man-standing"),
    defaults.policy,
    "Which nodes have quorum when the site is partitioned. See the table below.",
  ).with({ liveSince: firstRelease }),
  tieBreaker: optional(
    "tie_breaker",
    plainName,
    "Node that gets one extra vote, for a site with an even number of votes in a cluster without a witness.",
  ).with({ liveSince: firstRelease }),
  witnessUrl: optional(
    "witness_url",
    witnessUrl,
    "URL at which this site reaches the witness, for example through a proxy.",
    "`url` of `[witness]`",
  ).with({ liveSince: changesServices }),
}

export const watchdogKeys = {
  device: withDefault("device", watchdogDevice, defaults.watchdogDevice, "Device file of the watchdog.").with(
    { liveSince: changesServices },
  ),
  /** Whole seconds, because the device has no finer resolution. */
  timeout: required(
    "timeout_s",
    seconds(2, bounds.watchdogSeconds),
    "Time without a keepalive after which the watchdog resets the machine.",
  ).with({ liveSince: changesServices }),
  onDemand: withOmittedDefault(
    "on_demand",
    truth,
    false,
    'The watchdog runs only while a service with `proof = "watchdog"` is on the node, so an idle node is never reset.',
  ).with({ since: 4, liveSince: 4 }),
}

export const nodeKeys = {
  id: required(
    "id",
    whole(1, bounds.nodeId, nodeId),
    "Unique numeric ID of the node. Another node can have it only after this one has been removed.",
  ),
  name: required("name", plainName, "Unique name of the node."),
  site: required("site", siteName, "Site that the node belongs to."),
  votes: withDefault(
    "votes",
    integer(1, bounds.votes),
    defaults.votes,
    "Number of votes that the node has in its site's quorum.",
  ).with({ liveSince: firstRelease }),
  links: required(
    "links",
    list("addresses", { min: 1, max: bounds.links }, (index) => link(defaults.firstLinkPort + index)),
    "Address of the node on each network of the site. The default port is 5405 for the first link, then 5406, and so on. Serial lines and shared disks may follow the networks; see below.",
  ).with({ liveSince: changesServices }),
  wan: optional(
    "wan",
    address(defaults.wanPort),
    "Address at which other sites reach the node. Required with two or more sites. The default port is 5407.",
  ).with({ liveSince: changesServices }),
  wanBind: optional(
    "wan_bind",
    listenAddress(defaults.wanPort),
    "Local address on which the node listens for other sites, if it is behind NAT.",
    "`wan`",
  ).with({ liveSince: changesServices }),
  publicKey: required("public_key", publicKey, "The node's public key, printed by `quorumbeat init`.").with({
    liveSince: changesServices,
  }),
  /** Set if the agent arms the machine's watchdog. Other nodes then rely on it. */
  watchdog: optional(
    "watchdog",
    table("[node.watchdog]", shape(watchdogKeys)),
    "The machine's watchdog, which the agent feeds.",
  ),
}

export const ticketKeys = {
  name: required("name", name(ticketName), "Unique name of the ticket."),
  sites: required(
    "sites",
    list("names of sites", { min: 1, max: bounds.sites }, () => siteName),
    "Sites that may hold the ticket, in order of preference.",
  ).with({ liveSince: changesServices }),
}

export const fenceKeys = {
  name: required("name", plainName, "Unique name of the fence device."),
  agent: required("agent", fenceAgent, "Fence agent from Debian's `fence-agents`."),
  nodes: required(
    "nodes",
    list("names of nodes", { min: 1, max: bounds.nodes }, () => plainName),
    "Nodes that the device can power off.",
  ),
  plugs: withDefault(
    "plugs",
    entries(bounds.nodes, plainName, argument),
    {},
    "Outlet, port or domain of each node, if the device controls several.",
  ),
  /** A level can have several devices, because a node may have two power supplies. */
  level: withDefault(
    "level",
    integer(1, bounds.fenceLevels),
    1,
    "Fencing level. Lower levels are tried first, and all devices of a level must succeed.",
  ),
  action: withDefault(
    "action",
    oneOf("off", "reboot"),
    "off",
    "`reboot`: the device also powers the node back on.",
  ),
  /** The agent gets them on its standard input, together with those in `secretsFile`. */
  parameters: withDefault("parameters", variables(parameterValue), {}, "Fence agent options.").with({
    isSecret: true,
  }),
  secretsFile: optional(
    "secrets_file",
    secretsPath,
    "File with mode 0400 that contains secret options, one `name=value` per line.",
  ),
  delay: withDefault(
    "delay_ms",
    milliseconds(0, bounds.resourceTimeout),
    millis(0),
    "Delay before the node is powered off.",
  ),
  timeout: withDefault("timeout_ms", timeLimit, defaults.fenceTimeout, "Timeout of the fence agent."),
  monitorInterval: withDefault(
    "monitor_interval_ms",
    checkInterval,
    defaults.fenceMonitorInterval,
    "Interval between checks of the device.",
  ),
}

const profileName: Value<"industrial" | "energy" | "fast" | "relaxed"> = {
  ...oneOf("industrial", "energy", "fast", "relaxed"),
  addition: (found) => (found === "fast" ? { name: 'profile = "fast"', since: 4 } : undefined),
}

/** The top level of the file, without its arrays of tables. */
export const clusterKeys = {
  name: required("cluster", clusterName, "Name of the cluster. It cannot be changed later."),
  version: required(
    "version",
    integer(1, bounds.version),
    "Version of the file. Increase it by one with each change.",
  ),
  profile: withDefault(
    "profile",
    profileName,
    defaults.profile,
    "Predefined set of consistent timings. See the table below.",
  ).with({ liveSince: changesServices }),
  wanProfile: withOmittedDefault(
    "wan_profile",
    oneOf("standard", "metro"),
    "standard",
    "Predefined timings between sites. `metro` replaces a lost site sooner, and needs a short, reliable WAN.",
  ).with({ since: 4, liveSince: 4 }),
  salt: optional(
    "salt",
    pattern(/^[0-9a-f]{32,64}$/, "32 to 64 lower-case hexadecimal digits, from `openssl rand -hex 16`"),
    "Random secret that keeps the witness from testing guessed passwords against the checksum. `init` writes one.",
  ).with({ since: 5, liveSince: 5, isSecret: true }),
  timings: optional(
    "timings",
    table("[timings]", shape(timingKeys)),
    "Overrides for individual timings of the profile.",
  ),
  links: optional(
    "links",
    table("[links]", shape(linkKeys)),
    "Thresholds for reporting a link between two nodes as suspect.",
  ),
  clock: optional("clock", table("[clock]", shape(clockKeys)), "Threshold for reporting a wrong wall clock."),
  witness: optional(
    "witness",
    table("[witness]", shape(witnessKeys)),
    "The witness that votes with the nodes.",
  ),
}

/** The whole file. */
export const fileOf = (kinds: Kinds) =>
  shape({
    ...clusterKeys,
    sites: required(
      "site",
      tables("[[site]]", { min: 1, max: bounds.sites }, shape(siteKeys)),
      "Sites of the cluster, each with 1 to 30 nodes.",
    ),
    nodes: required(
      "node",
      tables("[[node]]", { min: 1, max: bounds.nodes }, shape(nodeKeys)),
      "Nodes of the cluster.",
    ),
    tickets: withDefault(
      "ticket",
      tables("[[ticket]]", { min: 0, max: bounds.tickets }, shape(ticketKeys)),
      [],
      "Tickets: the right to run services, held by one site at a time.",
    ),
    services: withDefault(
      "service",
      {
        ...tables("[[service]]", { min: 0, max: bounds.services }, shape(serviceKeys(kinds))),
        addition: additionOfClones,
      },
      [],
      "Services that the cluster runs.",
    ),
    checks: withDefault(
      "check",
      tables("[[check]]", { min: 0, max: bounds.checks }, shape(checkKeys)),
      [],
      "Health checks, which choose among the nodes of a service, or only raise alerts.",
    ).with({ since: 4 }),
    fences: withDefault(
      "fence",
      tables("[[fence]]", { min: 0, max: bounds.fences }, shape(fenceKeys)),
      [],
      "Fence devices, which power nodes off.",
    ),
  })

/** The parts of a file that could be read. Its errors are recorded. */
export type Draft = ReturnType<typeof fileOf> extends Shape<unknown, infer Read> ? Read : never
/** A file in which every individual value is valid. */
export type ConfigFile = ReturnType<typeof fileOf> extends Shape<infer Valid, unknown> ? Valid : never

export type NodeDraft = Draft["nodes"][number]

export type ServiceDraft = Draft["services"][number]
