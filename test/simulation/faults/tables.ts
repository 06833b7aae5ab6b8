/** The faults of a world and their relative frequency: tables of weights, each a superset of the one before it. */

/** Processes, cuts, an unreliable network, the witness there or not, commands, services. */
export const basicFaults = [
  [12, "kill"],
  [3, "kill-site"],
  [4, "restart"],
  [12, "start"],
  [6, "start-all"],
  [2, "amnesia"],
  [2, "leave"],
  [10, "freeze"],
  [4, "cut-sites"],
  [5, "cut-witness"],
  [6, "cut-one-way"],
  [5, "cut-nodes"],
  [3, "isolate"],
  [12, "heal"],
  [4, "witness"],
  [2, "witness-restart"],
  [2, "witness-rollback"],
  [5, "loss"],
  [5, "command"],
  [4, "move"],
  [3, "die"],
  [4, "control"],
  [3, "service-fails"],
] as const

/** The above, plus clocks, disks, links, frames and everything that can happen to a post. */
export const harshFaults = [
  ...basicFaults,
  [4, "suspend"],
  [2, "guest-freeze"],
  [6, "stall"],
  [2, "disk-full"],
  [2, "wall-step"],
  [4, "link-down"],
  [4, "flap"],
  [3, "partial-mesh"],
  [3, "frames"],
  [4, "witness-slow"],
  [4, "posts"],
  [2, "witness-twin"],
  [1, "witness-replaced"],
  [2, "witness-clock"],
  [3, "power-off"],
  [3, "ticket-move"],
  [2, "mode"],
  [2, "service-hangs"],
] as const

/** The above, plus configuration changes, and parts of the cluster that take the witness from each other. */
export const changingFaults = [...harshFaults, [6, "configure"], [3, "witness-flap"]] as const

/** The above, plus nodes that lose their gates. */
export const gateFaults = [...changingFaults, [2, "gate"]] as const

/**
 * The above, plus an operator who edits the files of nodes by hand, adds, changes and removes services and links, gives the cluster a
 * witness or takes it away, moves it to another object of the witness, and replaces the ring key. Nodes cannot write lease files for a while, and are
 * unable to run a service for a while.
 */
export const allFaults = [
  ...gateFaults,
  [5, "edit-file"],
  [2, "lease-disk"],
  [3, "obstacle"],
  [6, "change-services"],
  [2, "witness-move"],
  [4, "change-links"],
  [3, "change-witness"],
  [4, "rotate-key"],
  [2, "leave-out-of-rotation"],
] as const

/** The above, plus multi-site clusters that gain and lose tickets, sites and their witness. */
export const siteFaults = [...allFaults, [5, "change-sites"]] as const

/** The above, plus an account whose quota is short or used up for a while. */
export const quotaFaults = [...siteFaults, [3, "witness-quota"], [3, "witness-sheds"]] as const

/** The harsh ones, and machines are cloned. */
export const copyFaults = [...harshFaults, [12, "copy"]] as const

/** Faults that only affect a service with replicas. */
const ofReplicas = [
  [10, "lose-site"],
  [6, "cut-replication"],
  [2, "cut-agents-only"],
  [5, "instance-ends"],
  [4, "cannot-start"],
  [10, "accept-loss"],
] as const

export type ReplicaFaultKind = (typeof ofReplicas)[number][1]

/** All faults, for a service with replicas. It gets time now and then for its replicas to join. */
export const replicaFaults = [...siteFaults, ...ofReplicas, [3, "site-forgets"], [20, "calm"]] as const

/** Few kinds, so that the combinations that could lose writes occur often. */
export const dataFaults = [
  ...ofReplicas,
  [4, "site-forgets"],
  [18, "calm"],
  [10, "cut-sites"],
  [5, "cut-witness"],
  [4, "cut-one-way"],
  [3, "isolate"],
  [4, "heal"],
  [4, "power-off"],
  [4, "restart"],
  [2, "kill-site"],
  [8, "start-all"],
  [2, "amnesia"],
  [2, "disk-full"],
  [2, "witness"],
  [3, "witness-replaced"],
  [4, "witness-rollback"],
  [3, "posts"],
  [2, "loss"],
  [6, "ticket-move"],
  [2, "move"],
] as const

export type FaultKind = (typeof replicaFaults | typeof copyFaults | typeof quotaFaults)[number][1]

export type FaultTable = readonly (readonly [weight: number, kind: FaultKind])[]
