/** States of nodes and services in `quorumbeat status`, and why a service is moved or left alone. */
import type { Phase } from "../../core/replicated/state.ts"
import type { Membership } from "../../core/ring/state.ts"
import type { RevokeReason } from "../../core/service/coordinator/reasons.ts"
import type { ReplicaStatus } from "../../core/service/replicas/status.ts"
import { type Explanation, nothing } from "./reasons.ts"

const soon = "It passes within a second; if it stays, look for links with loss and for busy machines."

export const memberships: Readonly<Record<Membership["kind"] | "leaving", Explanation>> = {
  booting: {
    means: "The agent has just started and waits until no right of its former life can count.",
    advice: nothing,
  },
  gather: { means: "The nodes agree on who belongs to the ring.", advice: soon },
  commit: { means: "The new ring is being formed.", advice: soon },
  recovery: { means: "The nodes of the new ring exchange what they know.", advice: soon },
  operational: { means: "The node is a member of a ring.", advice: nothing },
  leaving: { means: "The agent hands its services over and ends.", advice: nothing },
}

export const phases: Readonly<Record<Phase | "blocked", Explanation>> = {
  unknown: {
    means: "The agent has not looked yet whether the service runs on its node.",
    advice: "It passes by itself; if it stays, read the log of that agent.",
  },
  stopped: { means: "The service does not run.", advice: "The last column of the status says why." },
  starting: { means: "The resources of the service are being started.", advice: nothing },
  running: { means: "The service runs.", advice: nothing },
  stopping: { means: "The resources of the service are being stopped.", advice: nothing },
  failed: {
    means: "The service could not be stopped, so it may still run on that node.",
    advice: "End it there by hand, or turn the node off.",
  },
  blocked: {
    means: "Nothing proves that a lost node has stopped the service, so it is not started elsewhere.",
    advice: "Make sure that the node is off, then run `quorumbeat fence confirm NODE --yes`.",
  },
}

export const roles: Readonly<Record<ReplicaStatus["role"], Explanation>> = {
  primary: { means: "The instance takes writes.", advice: nothing },
  opening: {
    means: "The instance becomes the primary, and waits until all replicas in sync have its first write.",
    advice: "If it stays, read what the service's own program printed in the log of that agent.",
  },
  following: { means: "The replica receives from the primary and keeps up with it.", advice: nothing },
  waiting: {
    means: "The replica does not keep up with the primary, or there is none.",
    advice: "If it stays, read what the service's own program printed in the log of that agent.",
  },
  away: { means: "The node of the replica is not in the ring.", advice: "Start its agent." },
}

export const placements: Readonly<
  Record<RevokeReason | "configuration-mismatch" | "no-mandate" | "manual" | "in-maintenance", Explanation>
> = {
  "ticket-moves": {
    means: "The service stops, because an operator hands its ticket to another site.",
    advice: nothing,
  },
  "mandate-changed": {
    means: "The service stops and starts again, because the site got the ticket a second time.",
    advice: "If it happens often, check the network between the sites.",
  },
  "active-at-another-site": {
    means: "The service stops, because another site runs it by a newer right.",
    advice: "Look for the alert `dual-active`, and check the data of the service.",
  },
  "owner-lacks-writes": {
    means: "The service moves, because another node became its primary and took writes that this one lacks.",
    advice: nothing,
  },
  "owner-departs": { means: "The service moves, because the agent of its node ends.", advice: nothing },
  "stop-ordered": {
    means: "An operator has stopped the service.",
    advice: "`quorumbeat service start SERVICE` starts it again.",
  },
  "configuration-changes": {
    means: "The service stops for a change of its configuration, and starts again after it.",
    advice: nothing,
  },
  "owner-standby": {
    means: "The service moves, because its node is in standby.",
    advice: "`quorumbeat node online NODE` ends that.",
  },
  "owner-lacks-companion": {
    means: "The service moves to a node on which the services of its `only_with` run.",
    advice: "`quorumbeat status` names the one that does not run, and why.",
  },
  "owner-is-turned-off": {
    means: "The service moves, because its node cannot stop another service and is turned off.",
    advice: "Find out why that other service did not stop.",
  },
  "owner-cannot-start": {
    means: "The service moves, because its node is unable to run it.",
    advice: "`quorumbeat status` names what is in the way there.",
  },
  "move-ordered": { means: "An operator has moved the service to another node.", advice: nothing },
  failback: {
    means: "The service goes back to an earlier one of its nodes (`failback_after_s`).",
    advice: nothing,
  },
  "configuration-mismatch": {
    means: "Members have different configurations, so no service is started, stopped or moved.",
    advice: "Give all nodes the same cluster.toml.",
  },
  "no-mandate": { means: "Another site has the ticket of the service.", advice: nothing },
  manual: {
    means: "The service is in manual mode and starts only when an operator says so.",
    advice: "Run `quorumbeat service start SERVICE`, or `quorumbeat service auto SERVICE`.",
  },
  "in-maintenance": {
    means: "The service is left alone, whatever happens to it.",
    advice: "`quorumbeat maintenance off` ends that.",
  },
}
