/**
 * Every table and key of `cluster.toml`, each described once: its name, the values that it takes, its
 * default, and one line for people. `services.ts` has those of services. The parser, its errors and the
 * tables of docs/configuration.md come from here.
 *
 * A new key is one description here. Its field in `cluster.ts` and the comparison of two configurations
 * follow from it. It must be `optional` or `withOmittedDefault`, because existing files must keep their
 * checksum (SPEC C10), and it needs a `since`. `Traits` in `schema.ts` has what else it can say.
 *
 * `profiles.ts` has the defaults and `bounds.ts` the bounds that have a reason.
 */

import { lossMax } from "../frames/frame.ts"
import { millis, nodeId, siteId, ticketName } from "../units.ts"
import { changesServices, firstRelease } from "../version.ts"
import { bounds } from "./bounds.ts"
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
import { serviceKeys } from "./services.ts"
import {
  address,
  argument,
  checkInterval,
  clusterName,
  fenceAgent,
  filePath,
  integer,
  link,
  listenAddress,
  milliseconds,
  name,
  parameterValue,
  plainName,
  publicKey,
  seconds,
  timeLimit,
  variables,
  watchdogDevice,
  whole,
  witnessUrl,
} from "./values.ts"

const siteName = name(siteId)

/**
 * Below 10 ms a timer is not exact (under load p99.9 is 7.6 ms late, with SCHED_FIFO); an hour is a mistyped
 * unit.
 */
const ofRing = milliseconds(10, 60_000)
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
    "Time between two rounds of the token. A round proves that all members are alive.",
  ),
  retransmit: timing(
    "retransmit_ms",
    ofRing,
    "Time after which a frame is sent again if no answer has come.",
  ),
  // One lost datagram must not make a node suspected, so at least two.
  misses: timing("misses", integer(2, 10), "Sendings without an answer after which a node is suspected."),
  /** Measured from the first sending of the token that proved it. */
  lease: timing(
    "lease_ms",
    ofRing,
    "Ring lease L: how long a node may act after the last round that proved its membership.",
  ),
  pass: timing("pass_ms", ofBudget, "Time allowed for the token to visit all nodes of a site once."),
  lateness: timing("lateness_ms", ofBudget, "Time allowed for a node to react late because it is busy."),
  /** A fraction in the code: 0.001 is 1000 ppm. It bounds the RATE; offsets do not matter. */
  rho: timing(
    "rho_ppm",
    clockRate,
    "Largest error of the rate of a machine's clock, in millionths. Every right to act rests on it.",
  ),
  /** Only for a node that no node accuses. */
  gatherWait: timing(
    "gather_wait_ms",
    ofRing,
    "How long a new membership waits for a node that was heard a moment ago.",
  ),
  voiceTtl: timing(
    "voice_ttl_ms",
    betweenSites,
    "How long a vote of the witness lasts, for the quorum of a site or for a ticket.",
  ),
  mandateTtl: timing("mandate_ttl_ms", betweenSites, "How long the vote of a site for a ticket lasts."),
  /** `voteRenewal` and `leaseRenewal` of `checks/timings.ts` derive the actual intervals. */
  renewal: timing(
    "renewal_ms",
    betweenSites,
    "Longest time between two renewals of a site's vote, shortest time between two of the witness's vote.",
  ),
  wanHeartbeat: timing("wan_heartbeat_ms", betweenSites, "Time between two heartbeats to the other sites."),
  /** For people only: a silent site loses no right. */
  wanSilent: timing(
    "wan_silent_ms",
    betweenSites,
    "Time after which a site that is not heard is reported as silent.",
  ),
  claimStagger: timing(
    "claim_stagger_ms",
    betweenSites,
    "How long a site leaves a free ticket to each site before it in the ticket's list.",
  ),
  summaryInterval: timing(
    "summary_interval_ms",
    betweenSites,
    "Longest time until news of a site reaches the witness.",
  ),
}

const linkFigure = milliseconds(1, bounds.linkFigure)

export const linkKeys = {
  jitter: withDefault(
    "jitter_ms",
    linkFigure,
    linkThresholds.jitter,
    "Jitter beyond which a link is suspect.",
  ).with({ liveSince: firstRelease }),
  jitterCritical: withDefault(
    "jitter_critical_ms",
    linkFigure,
    linkThresholds.jitterCritical,
    "Jitter beyond which the alert is critical. Not below `jitter_ms`.",
  ).with({ liveSince: firstRelease }),
  lossPpm: withDefault(
    "loss_ppm",
    integer(1, lossMax),
    linkThresholds.lossPpm,
    "Lost frames, in millionths, beyond which a link is suspect. 1000 are 0.1 %.",
  ).with({ liveSince: firstRelease }),
  rtt: withDefault(
    "rtt_ms",
    linkFigure,
    linkThresholds.rtt,
    "Round-trip time beyond which a link is suspect.",
  ).with({ liveSince: firstRelease }),
}

export const clockKeys = {
  limit: withOmittedDefault(
    "limit_ms",
    milliseconds(1, bounds.clockLimit),
    clockLimit,
    "Error of the wall clock beyond which a node reports it, after a minute.",
  ).with({ liveSince: firstRelease }),
}

export const witnessKeys = {
  url: required("url", witnessUrl, "Where the witness answers.").with({ liveSince: changesServices }),
  publicKey: required(
    "public_key",
    publicKey,
    "The witness's key, as `quorumbeat keygen --witness` prints it.",
  ).with({ liveSince: changesServices }),
}

export const siteKeys = {
  name: required("name", siteName, "Unique name of the site."),
  policy: withDefault(
    "policy",
    oneOf("split", "last-man-standing"),
    defaults.policy,
    "Which nodes have quorum when the site splits, as the table below says.",
  ).with({ liveSince: firstRelease }),
  tieBreaker: optional(
    "tie_breaker",
    plainName,
    "Node with one vote more, for a site with an even number of votes in a cluster without a witness.",
  ).with({ liveSince: firstRelease }),
  witnessUrl: optional(
    "witness_url",
    witnessUrl,
    "The site's own way to the witness, for example through a proxy.",
    "`url` of `[witness]`",
  ).with({ liveSince: changesServices }),
}

export const watchdogKeys = {
  device: withDefault("device", watchdogDevice, defaults.watchdogDevice, "Device file of the watchdog.").with(
    { liveSince: changesServices },
  ),
  /** Whole seconds, because the device counts in seconds. */
  timeout: required(
    "timeout_s",
    seconds(2, bounds.watchdogSeconds),
    "Time without a sign of life after which the watchdog resets the machine.",
  ).with({ liveSince: changesServices }),
}

export const nodeKeys = {
  id: required(
    "id",
    whole(1, bounds.nodeId, nodeId),
    "Unique number of the node. Never use it again for another node.",
  ),
  name: required("name", plainName, "Unique name of the node."),
  site: required("site", siteName, "Site that the node is in."),
  votes: withDefault(
    "votes",
    integer(1, bounds.votes),
    defaults.votes,
    "Weight of the node in the quorum of its site.",
  ).with({ liveSince: firstRelease }),
  links: required(
    "links",
    list("addresses", { min: 1, max: bounds.links }, (index) => link(defaults.firstLinkPort + index)),
    "Address of the node on each network of the site. The default port is 5405 for the first one, then 5406, and so on. Serial lines and shared disks may follow, as below.",
  ).with({ liveSince: changesServices }),
  wan: optional(
    "wan",
    address(defaults.wanPort),
    "Address where the other sites reach the node. Required with two sites or more. The default port is 5407.",
  ).with({ liveSince: changesServices }),
  wanBind: optional(
    "wan_bind",
    listenAddress(defaults.wanPort),
    "Address where the node listens for the other sites, if address translation changes it on the way.",
    "`wan`",
  ).with({ liveSince: changesServices }),
  publicKey: required("public_key", publicKey, "The node's key, as `quorumbeat init` prints it.").with({
    liveSince: changesServices,
  }),
  /** Set if the agent arms the machine's watchdog. Other nodes then count on it. */
  watchdog: optional(
    "watchdog",
    table("[node.watchdog]", shape(watchdogKeys)),
    "The machine's watchdog, for the agent to feed.",
  ),
}

export const ticketKeys = {
  name: required("name", name(ticketName), "Unique name of the ticket."),
  sites: required(
    "sites",
    list("names of sites", { min: 1, max: bounds.sites }, () => siteName),
    "Sites that may hold the ticket, first choice first.",
  ).with({ liveSince: changesServices }),
}

export const fenceKeys = {
  name: required("name", plainName, "Unique name of the fence device."),
  agent: required("agent", fenceAgent, "Agent of Debian's `fence-agents`."),
  nodes: required(
    "nodes",
    list("names of nodes", { min: 1, max: bounds.nodes }, () => plainName),
    "Nodes that the device turns off.",
  ),
  plugs: withDefault(
    "plugs",
    entries(bounds.nodes, plainName, argument),
    {},
    "Outlet, port or domain of each node, for a device with several.",
  ),
  /** A level can have several devices, because a node may have two power supplies. */
  level: withDefault(
    "level",
    integer(1, bounds.fenceLevels),
    1,
    "Devices of a lower level are tried first. All devices of one level must succeed.",
  ),
  action: withDefault(
    "action",
    oneOf("off", "reboot"),
    "off",
    "`reboot`: the device turns the node on again.",
  ),
  /** The agent gets them on its standard input, together with those in `secretsFile`. */
  parameters: withDefault("parameters", variables(parameterValue), {}, "Options of the agent.").with({
    isSecret: true,
  }),
  secretsFile: optional(
    "secrets_file",
    filePath,
    "File of mode 0400 with options that are secret, one `name=value` a line.",
  ),
  delay: withDefault(
    "delay_ms",
    milliseconds(0, bounds.resourceTimeout),
    millis(0),
    "Time to wait before the node is turned off.",
  ),
  timeout: withDefault("timeout_ms", timeLimit, defaults.fenceTimeout, "Time limit of the agent."),
  monitorInterval: withDefault(
    "monitor_interval_ms",
    checkInterval,
    defaults.fenceMonitorInterval,
    "Time between two checks of the device.",
  ),
}

/** The top of the file, without its arrays of tables. */
export const clusterKeys = {
  name: required("cluster", clusterName, "Name of the cluster, which cannot be changed later."),
  version: required(
    "version",
    integer(1, bounds.version),
    "Version of the file. Raise it by one with each change.",
  ),
  profile: withDefault(
    "profile",
    oneOf("industrial", "energy", "relaxed"),
    defaults.profile,
    "Set of timings that fit each other, as the table below says.",
  ).with({ liveSince: changesServices }),
  timings: optional(
    "timings",
    table("[timings]", shape(timingKeys)),
    "Single timings that differ from those of the profile.",
  ),
  links: optional(
    "links",
    table("[links]", shape(linkKeys)),
    "When a link between two nodes is reported as suspect.",
  ),
  clock: optional("clock", table("[clock]", shape(clockKeys)), "When the wall clock of a node is reported."),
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
      "Rights to run services, each held by one site at a time.",
    ),
    services: withDefault(
      "service",
      tables("[[service]]", { min: 0, max: bounds.services }, shape(serviceKeys(kinds))),
      [],
      "Services that the cluster runs.",
    ),
    fences: withDefault(
      "fence",
      tables("[[fence]]", { min: 0, max: bounds.fences }, shape(fenceKeys)),
      [],
      "Devices that turn nodes off.",
    ),
  })

/** What could be read of a file, with the errors noted. */
export type Draft = ReturnType<typeof fileOf> extends Shape<unknown, infer Read> ? Read : never
/** A file without errors in a single value. */
export type ConfigFile = ReturnType<typeof fileOf> extends Shape<infer Sound, unknown> ? Sound : never
