/** A service of a course: its part of `cluster.toml`, what its machines need, and how clients find it. */
import type { Keys, ServicePlan } from "../../support/cluster/cluster-toml.ts"
import type { DiskPlan } from "../../support/machines/disk.ts"
import type { Machine } from "../../support/machines/machine.ts"
import type { Machines } from "../../support/machines/machines.ts"
import type { Way } from "../clients/way.ts"
import { hasSites, type Plan } from "../plan.ts"

export interface Service {
  /** Its name in `cluster.toml`, and for `--services`. */
  readonly name: string
  /** With two sites. The default is `sharedTicket`. */
  readonly ticket?: Ticket
  /** Other keys of `[[service]]`. */
  readonly keys: (plan: Plan) => Keys
  readonly resources: (plan: Plan) => readonly Keys[]
  /** Replaces the table that `keys` and `resources` give, for example by two services or by an import. */
  readonly expand?: (own: ServicePlan, plan: Plan) => readonly ServicePlan[]
  readonly ways: (plan: Plan, machines: Machines) => readonly Way[]
  /** Its ways lead to virtual IPs. */
  readonly hasAddresses?: boolean
  /** Disks that each machine needs. */
  readonly disks?: Readonly<Record<string, DiskPlan>>
  /** Shell commands for each boot of a machine. /run is empty but for `quorumbeat`, the runtime directory. */
  readonly boot?: (plan: Plan) => string
  /** Runs once, before the agents start. */
  readonly install?: (machines: Machines) => void | Promise<void>
  /** Part of the command line of the process that serves it, if the agent has to restart that process. */
  readonly process?: string
  /** It needs the PDU. `lines` is the file that must have a line for each answer. */
  readonly sharedDisk?: { readonly lines: (machines: Machines) => string }
  /** Whether a machine has what only the owner should have, for example a mount. */
  readonly isActiveOn?: (machine: Machine) => boolean
}

interface Ticket {
  readonly name: string
  readonly sites: readonly string[]
}

export const sharedTicket: Ticket = { name: "main", sites: ["a", "b"] }

/** For a service that needs the subnet or the storage of the first site. */
export const atFirstSite: Pick<Service, "ticket" | "keys"> = {
  ticket: { name: "home", sites: ["a"] },
  keys: (plan) => (hasSites(plan) ? { nodes: plan.sites[0]?.nodes ?? [] } : {}),
}
