/** States of nodes and services in `quorumbeat status`, and why a service is moved or left alone. */
import type { Phase } from "../../core/replicated/state.ts"
import type { Membership } from "../../core/ring/state.ts"
import type { RevokeReason } from "../../core/service/coordinator/reasons.ts"
import type { ReplicaStatus } from "../../core/service/replicas/status.ts"
import { type Explanation, nothing } from "./reasons.ts"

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
  stopped: { means: "The service is not running.", advice: "The last column of the status says why." },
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
    means: "The replica is not keeping up with the primary, or there is no primary.",
    advice: "If it persists, read the service's own output in that agent's log.",
  },
  away: { means: "The node of the replica is not in the ring.", advice: "Start its agent." },
}

export const placements: Readonly<
  Record<RevokeReason | "configuration-mismatch" | "no-mandate" | "manual" | "in-maintenance", Explanation>
> = {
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
  "stop-ordered": {
    means: "An operator has stopped the service.",
    advice: "`quorumbeat service start SERVICE` starts it again.",
  },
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
  "no-mandate": { means: "Another site holds the service's ticket.", advice: nothing },
  manual: {
    means: "The service is in manual mode and starts only on an operator's command.",
    advice: "Run `quorumbeat service start SERVICE`, or `quorumbeat service auto SERVICE`.",
  },
  "in-maintenance": {
    means: "The service is in maintenance, so the cluster does not act on it.",
    advice: "`quorumbeat maintenance off` ends maintenance.",
  },
}
