/** States of nodes and services in `quorumbeat status`, and why a service is moved or left alone. */
import type { Phase } from "../../core/replicated/state.ts"
import type { Membership } from "../../core/ring/state.ts"
import type { Reason } from "../../core/service/coordinator/reasons.ts"
import type { ReplicaStatus } from "../../core/service/replicas/status.ts"
import { type Explanation, nothing } from "../../status/verdict/advice/reasons.ts"

const soon =
  "This normally takes under a second; if it persists, look for packet loss and overloaded machines."

export const memberships: Readonly<Record<Membership["kind"] | "leaving", Explanation>> = {
  booting: {
    means: "The agent has just started and is waiting for any leases from before its restart to expire.",
    advice: nothing,
  },
  gather: { means: "The nodes are agreeing on the members of the ring.", advice: soon },
  commit: { means: "The new ring is being formed.", advice: soon },
  recovery: { means: "The nodes of the new ring are exchanging their state.", advice: soon },
  operational: { means: "The node is a member of a ring.", advice: nothing },
  leaving: { means: "The agent is handing over its services and shutting down.", advice: nothing },
}

export const phases: Readonly<Record<Phase | "blocked", Explanation>> = {
  unknown: {
    means: "The agent has not yet probed whether the service is running on its node.",
    advice: "This is temporary; if it persists, read that agent's log.",
  },
  stopped: {
    means: "The service is not running.",
    advice: "The status says why, at the end of its row or under `services`.",
  },
  starting: { means: "The resources of the service are being started.", advice: nothing },
  running: { means: "The service is running.", advice: nothing },
  stopping: { means: "The resources of the service are being stopped.", advice: nothing },
  failed: {
    means: "The service could not be stopped, so it may still run on that node.",
    advice: "Stop it there by hand, or power the node off.",
  },
  blocked: {
    means: "A lost node has not been fenced and may still run the service, so it is not started elsewhere.",
    advice: "Make sure that the node is off, then run `quorumbeat fence confirm NODE --yes`.",
  },
}

export const roles: Readonly<Record<ReplicaStatus["role"], Explanation>> = {
  primary: { means: "The instance accepts writes.", advice: nothing },
  opening: {
    means: "The instance is being promoted, and waits until all in-sync replicas have its first write.",
    advice: "If it persists, read the service's own output in that agent's log.",
  },
  following: { means: "The replica replicates from the primary and keeps up with it.", advice: nothing },
  waiting: {
    means:
      "The replica is not keeping up with the primary, which degrades the status, or there is no primary.",
    advice: "If it persists, read the service's own output in that agent's log.",
  },
  away: { means: "The node of the replica is not in the ring.", advice: "Start its agent." },
}

const noTicket: Explanation = { means: "Another site holds the service's ticket.", advice: nothing }

const inMaintenance: Explanation = {
  means: "The service is in maintenance, so the cluster does not act on it.",
  advice: "`quorumbeat maintenance off` ends maintenance.",
}

const stoppedByOperator: Explanation = {
  means: "An operator has stopped the service.",
  advice: "`quorumbeat service start SERVICE` starts it again.",
}

const restoreData =
  "Bring back the nodes that have the data. If they are lost, run `quorumbeat service accept-loss SERVICE NODE --yes`."

/** Each `reason_code` that is not also a state, and two older words. `no-successor` is only in forecasts. */
type PlacementWord = Exclude<Reason["code"], Phase | "no-successor"> | "no-mandate" | "in-maintenance"

export const placements: Readonly<Record<PlacementWord, Explanation>> = {
  "ticket-moves": {
    means: "The service is stopping because an operator is moving its ticket to another site.",
    advice: nothing,
  },
  "mandate-changed": {
    means: "The service is restarting because the site was granted the ticket again.",
    advice: "If it happens often, check the network between the sites.",
  },
  "active-at-another-site": {
    means: "The service is stopping because another site runs it under a newer grant.",
    advice: "Look for the alert `dual-active`, and check the data of the service.",
  },
  "owner-lacks-writes": {
    means:
      "The service is moving because another node became its primary and accepted writes that this one lacks.",
    advice: nothing,
  },
  "owner-departs": {
    means: "The service is moving because its node's agent is shutting down.",
    advice: nothing,
  },
  "stop-ordered": stoppedByOperator,
  "configuration-changes": {
    means: "The service is stopping for a change to its configuration, and restarts afterwards.",
    advice: nothing,
  },
  "owner-standby": {
    means: "The service is moving because its node is in standby.",
    advice: "`quorumbeat node online NODE` ends standby.",
  },
  "owner-lacks-companion": {
    means: "The service is moving to a node that runs the services in its `only_with`.",
    advice: "`quorumbeat status` shows which one is not running, and why.",
  },
  "owner-fails-check": {
    means:
      "The service is leaving a node that fails a check in its `require`, or in its `prefer` that another node passes.",
    advice: "`quorumbeat status` shows the check and its output.",
  },
  "owner-unreachable": {
    means: "The service is leaving a node on which clients cannot reach it, for one on which they could.",
    advice: "`quorumbeat status` names the pointer or the port.",
  },
  "owner-lacks-resource": {
    means: "The service is leaving a node on which one of its preferred resources has failed.",
    advice: "`quorumbeat status` names the resource and the cause.",
  },
  "awaiting-checks": {
    means: "The service starts in a moment. The health checks of another node may be about to pass.",
    advice: nothing,
  },
  "owner-is-turned-off": {
    means: "The service is moving because its node failed to stop another service and is being powered off.",
    advice: "Find out why that other service did not stop.",
  },
  "owner-cannot-start": {
    means: "The service is moving because its node is unable to run it.",
    advice: "`quorumbeat status` shows why.",
  },
  "move-ordered": { means: "An operator has moved the service to another node.", advice: nothing },
  failback: {
    means: "The service is failing back to a more preferred node (`failback_after_s`).",
    advice: nothing,
  },
  "configuration-mismatch": {
    means: "Members have different configurations, so no service is started, stopped or moved.",
    advice: "Give all nodes the same cluster.toml.",
  },
  "configuration-outdated": {
    means:
      "The node has lost its state, and the witness knows a newer configuration, whose nodes may be running the service.",
    advice:
      "Copy cluster.toml from a running node, and restart the agent. Only if all other nodes are permanently off, run `quorumbeat witness accept`.",
  },
  "unknown-to-witness": {
    means:
      "The configuration lists only this node, but the witness knows the cluster with other nodes, which may be running the service.",
    advice:
      "If this machine was restored from a backup, follow docs/how-to/recover/node.md. If it was removed from the cluster, uninstall Quorumbeat here. Only if all other nodes are permanently off, apply a file without `[witness]`.",
  },
  "configuration-changing": {
    means: "The service is not started, because its configuration is about to change.",
    advice: "If it persists, `quorumbeat config resume` shows what the change is waiting for.",
  },
  "configuration-spreading": {
    means: "The service's configuration has changed, and not all sites have the new version yet.",
    advice: "If it persists, check that the other sites are up and reachable.",
  },
  "no-quorum": {
    means: "These nodes have no quorum. The service may be running on nodes that they cannot reach.",
    advice: "Start the other nodes of the site, or repair the connection to them or to the witness.",
  },
  "no-ticket": noTicket,
  "no-mandate": noTicket,
  "ticket-moving": { means: "The service's ticket is moving to another site.", advice: nothing },
  "awaiting-replica": {
    means: "The service's ticket moves to another site as soon as a replica there is in sync.",
    advice: "The move is cancelled if that takes more than 50 s.",
  },
  "active-elsewhere": {
    means: "Another site still runs the service.",
    advice: "If it persists, read the status at that site.",
  },
  manual: {
    means: "The service is in manual mode and starts only on an operator's command.",
    advice: "Run `quorumbeat service start SERVICE`, or `quorumbeat service auto SERVICE`.",
  },
  "stopped-by-operator": stoppedByOperator,
  maintenance: inMaintenance,
  "in-maintenance": inMaintenance,
  "starts-after": {
    means: "The service is waiting for another service to start.",
    advice: "`quorumbeat status` shows which one, and why it is not running.",
  },
  "stops-after": { means: "The service is waiting for its dependent services to stop.", advice: nothing },
  "stop-unconfirmed": {
    means: "A node has not yet confirmed that the service is stopped there.",
    advice: "If it persists, read that agent's log.",
  },
  "stop-failed": phases.failed,
  "preparing-switchover": { means: "The primary is preparing for a switchover.", advice: nothing },
  "awaiting-lease-expiry": {
    means: "The service starts on another node as soon as the old owner's lease has expired.",
    advice: nothing,
  },
  fencing: {
    means: "Fence devices are powering off the lost nodes that may still run the service.",
    advice: "If it persists, check the fence devices.",
  },
  "fencing-owner": {
    means: "The owner cannot stop the service and is being fenced.",
    advice: "Find out why the stop failed.",
  },
  "needs-confirmation": phases.blocked,
  "no-eligible-node": {
    means: "No node can run the service.",
    advice: "`quorumbeat status` gives the reason for each node.",
  },
  "awaiting-positions": {
    means: "No replica is promoted until the replicas have reported their replication positions.",
    advice: "If it persists, read the service's own output in their agents' logs.",
  },
  "awaiting-sites": {
    means: "This site is waiting to learn whether another site has newer data.",
    advice: restoreData,
  },
  "newer-data-possible": { means: "Another site may have newer data.", advice: restoreData },
  "data-elsewhere": {
    means: "Only nodes that are not members here have all acknowledged writes.",
    advice: restoreData,
  },
  "conflicting-data": {
    means: "Several nodes have data, and none of them was a primary.",
    advice:
      "Choose the node whose data to keep. On each other one, stop the agent and the server, move the data directory's contents elsewhere, and start the agent.",
  },
}
