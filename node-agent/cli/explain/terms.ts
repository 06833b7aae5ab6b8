/** The labels, column heads and other terms of `quorumbeat status`. `states.ts` has the other states. */
import type { VerdictState } from "../../../protocol/verdict.ts"
import type { Explanation } from "../../status/verdict/advice/reasons.ts"

export const verdicts: Readonly<Record<VerdictState, Explanation>> = {
  healthy: {
    means: "All services that should run at this site are running, and no fault is known.",
    advice: "Also read `next failure`, which may be unknown or not covered.",
  },
  degraded: {
    means: "There is a fault, or a failure that the configuration should cover would stop a service.",
    advice: "Follow the lines of the status that begin with `->`.",
  },
  "service-down": {
    means: "A service that should be running is not.",
    advice: "The line `services` of the status says why.",
  },
  "no-rights": {
    means: "No service may run on this node, because it is not a member of a ring that has quorum.",
    advice: "Start the other nodes of the site, or repair the connection to them or to the witness.",
  },
  hangs: {
    means: "The agent's real-time process has stopped reporting, so the status is out of date.",
    advice: "Read `journalctl -u quorumbeat`, then restart the agent.",
  },
}

/** The spellings of a term as they are printed, separated by commas, and its meaning. */
type Terms = Readonly<Record<string, string>>

const cluster: Terms = {
  "node, nodes": "A machine of the cluster with its agent. `status --all` shows its id in parentheses.",
  site: "A group of nodes on one local network that may fail together, such as a data centre.",
  incarnation: "A number that rises each time an agent starts, so that peers notice a restart.",
  alive: "The node is a member of the ring of its site. For a site: its heartbeats arrive.",
  init: "The node is heard, but has not joined the ring yet.",
  down: "The node is not heard, the link carries no frames, or no node can run the service.",
  silent: "No heartbeat arrives from the site. Its nodes may be off, or running behind a broken connection.",
  "own, here": "The site or node on which the command runs.",
  standby:
    "An operator keeps services off the node, which still votes. `quorumbeat node online NODE` ends it.",
  orders:
    "What operators have ordered until further notice. An order holds at all sites, and after a restart of all agents.",
  force: "An operator has asserted that the absent nodes are off, so their votes are not needed.",
  "membership, ring":
    "The nodes of a site that hear each other and pass a token around. Each new ring has a new id.",
  "ring lease, lease":
    "The time for which this node may still act without hearing from its ring. Each pass of the token renews it, so a fraction of a second is normal.",
  "acts in": "The time until the leases of the previous membership have expired, and this one may act.",
  "quorum, voice":
    "The right of a ring to run services for its site. It needs a majority of the site's votes, which may include that of the witness.",
  majority: "The nodes of the ring have quorum with their own votes, without the witness.",
  nobody: "The ring has too few votes for quorum, even with the witness.",
  "held, not held": "Whether this site has the quorum or the ticket now.",
  left: "The time until a lease expires. It is renewed continuously, so a short time is normal.",
  epoch:
    "A number that rises with each new grant of quorum or a ticket. A service's epoch rises with each start, and serves as its fencing token.",
  "ticket, tickets, mandate":
    "The right of one site to run a group of services. A majority of the sites and the witness grants it. `quorumbeat ticket move TICKET SITE` hands it over.",
  holder: "The site that holds the ticket, as far as this node knows.",
  "vote, vote for": "The site to which this site has committed its vote for the ticket.",
  witness: "A voter outside the nodes that breaks ties and sends alerts. It runs no service.",
  "reporter, coordinator":
    "The member of the ring that places services and talks to the witness for its site.",
  "last reply": "The time since the witness last answered this node.",
  location: "Where the witness runs, as it reports itself.",
  uplink: "Whether the node itself reaches the witness: ok, failing, or unknown before its first check.",
  ok: "The witness answers.",
  failing: "The node does not reach the witness. `quorumbeat status` on that node gives the reason.",
  unreachable:
    "The witness does not answer. Services keep running while the nodes have a majority without it.",
  quarantined: "The witness answers, but is not the one that this cluster trusts, so its vote is not used.",
  none: "There is no witness, no time daemon, or no valid lease, depending on the line.",
  unknown: "This node cannot tell. It never means that all is well.",
  "configuration, version":
    "The active cluster.toml: its version, the start of its checksum, and its profile.",
  "agreed, not agreed, differs":
    "Whether all members have the same configuration. While they differ, no service is started, stopped or moved.",
  "profile, fast, energy, industrial, relaxed":
    "A set of timings, from the fastest failover (fast) to the most tolerance for slow machines and networks (relaxed).",
  "wan_profile, metro":
    "The timings between sites. With metro, a lost site is replaced in about 2 s, which needs a short, reliable WAN. `quorumbeat config wan-profile metro` switches to it.",
  "slowest witness":
    "The longest time that the witness may take to answer without a pause when the WAN is cut. `quorumbeat doctor` compares it with recent answers.",
}

const services: Terms = {
  "service, services": "A group of resources that runs on one node at a time, and moves as a whole.",
  clone: "A service that runs on all its nodes at once.",
  "resource, resources":
    "The parts of a service, such as a systemd unit or a database, in the order of their start.",
  "address, virtual IP": "An IP address that moves with its service. Clients connect to it.",
  state: "What a service, node, link or site is doing now. `quorumbeat explain` also knows each value.",
  owner: "The node that runs the service, or the other site at which it is active.",
  active: "Another site reports the service as starting, running or stopping.",
  "mode, automatic":
    "In automatic mode the cluster starts the service; in manual mode only an operator does.",
  prefers:
    "An operator has moved the service to this node, so it returns whenever the node can run it, until a start there fails.",
  failures:
    "How often the service failed on a node, and the count from which it avoids the node. `quorumbeat service cleanup SERVICE` resets it.",
  faults: "Current problems other than a service that is not running. The next step follows `->`.",
  warnings:
    "Problems that this node has reported as events, and that no other line shows. They do not change the verdict.",
  "next, successor": "The node, or else the site, that would take over if the owner were lost now.",
  takeover: "The longest failover to another node, then to another site, without the start of the service.",
  "last run":
    "When the service last ran on its successor. `quorumbeat rehearse SERVICE` tests the successor.",
  "proof, grade":
    "The fencing method: how the cluster knows that a lost owner has stopped before another node starts.",
  gate: "Fencing by nftables rules, which block a service's virtual IPs and ports as soon as the node's lease expires, even if the agent hangs.",
  "watchdog, watchdog hardware, watchdog software":
    "Fencing by a timer that resets a node whose service outlives its lease. A software watchdog cannot reset a crashed kernel.",
  "fence device": "Fencing by a device that powers the lost node off, such as a BMC or a PDU.",
  "self lease": "Fencing by the service itself, which stops acting at the deadline in its lease file.",
  "operator only":
    "There is no automatic fencing, so a failover waits for `quorumbeat fence confirm NODE --yes`.",
  "one node": "Only one node can run the service, so there is no failover.",
  role: "What an instance of a replicated service does: primary, opening, following, waiting or away.",
  "data, in sync": "An instance that is in sync has every acknowledged write, so it may become the primary.",
  "may lack writes": "The instance is not in sync, so it is not promoted. It rejoins once it has caught up.",
  "joining, leaving": "The replica is entering or leaving the in-sync set, and writes wait for it meanwhile.",
  behind:
    "The replication lag; for PostgreSQL, the WAL that the standby has not replayed. Below 1 MiB it is 0.",
  timeline: "PostgreSQL's timeline, which rises with each promotion. Other kinds of data have none.",
  "high-water mark":
    "How far a service's data had advanced when the cluster last looked. A copy that is behind this mark, such as a restored snapshot, is not promoted. A new primary has no mark at first.",
  kept: "A directory with diverged data that only this node had. It stays until an operator removes it.",
}

const forecast: Terms = {
  "next failure, outcome": "What would happen if any one node, site, link or the witness were lost now.",
  survived: "The service would keep running, or fail over automatically.",
  "not survived":
    "The service would stop or lose writes, although the configuration should cover this failure.",
  "not covered":
    "The service would stop, and the configuration has no means against it, such as a second node.",
  "loss of": "The failure that this row of the forecast assumes.",
  "within, no pause": "The longest time until the service may run again, without its own stop and start.",
  "then on": "The nodes or sites on which the service would run after the failure.",
  "site loss": "Whether another site would take over a replicated service with all writes.",
  "standby site, ready, not ready":
    "Whether this site would take over the services that run at another site.",
}

const measurements: Terms = {
  heard: "The time since the last frame from the node, link or site.",
  cpu: "The load of the node's processors.",
  memory:
    "Memory pressure: the share of time in which programs waited for memory. It is not the memory in use.",
  "clock, ntp, ptp": "The time source of the node, and the offset from it in microseconds.",
  unsynchronised:
    "The node's clock does not follow a time source. Check with `quorumbeat doctor --only time-source`.",
  lateness:
    "How much later than planned the agent got to run. High values mean an overloaded or paused machine.",
  "link, links": "A path between two nodes of a site: a network, a serial line or a shared disk.",
  up: "The link carries frames in both directions.",
  suspect: "The link works, but with high latency, jitter or loss. `quorumbeat ping NODE` measures it.",
  rtt: "The round-trip time of the link.",
  jitter: "The variation of the link's delay: incoming, then outgoing.",
  loss: "The share of frames that the link loses: incoming, then outgoing.",
}

const host: Terms = {
  host: "The agent's processes on this machine.",
  "scheduling, fifo, nice, plain":
    "How the kernel schedules the agent: with real-time priority (fifo), with raised priority (nice), or like any program (plain).",
  control:
    "The agent's process that runs resources and talks to the witness. More than one start means that it was restarted.",
  "real time": "A setting that keeps the agent punctual, with what the kernel granted.",
  "runaway-guard":
    "A limit on the processor time that the agent may use at real-time priority without a pause.",
  "mapped-files": "Whether the agent's program is locked in memory, so that it never waits for a disk.",
  processors: "The processors on which the agent may run.",
  "cpu-dma-latency": "Whether the processors are kept out of deep sleep states.",
  "raw clock, ppm":
    "Leases use the kernel's raw clock, which no time daemon adjusts. The rates differ by parts per million.",
  "socket, not open": "The UDP socket of a link, or of the connection between sites (wan), and its options.",
  wan: "The connection between sites.",
  "dscp, priority": "The marks that let switches and the kernel send the ring's frames first.",
  "receive-buffer, send-buffer": "The size of the socket's buffer in the kernel.",
  device: "The network interface to which the socket is bound.",
  dropped:
    "Datagrams that were rejected since the agent started, by reason. `quorumbeat explain` knows each reason.",
  missing: "The gate could not be set up, so services that depend on it cannot run on this node.",
  "armed, paused, closed, disarmed":
    "Only an armed watchdog resets the node. A paused one is armed when a service needs it.",
  nowayout: "The watchdog cannot be stopped once it is armed, so stopping the agent resets the machine.",
}

export const terms: Terms = { ...cluster, ...services, ...forecast, ...measurements, ...host }
