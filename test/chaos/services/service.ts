/** A service of a course: its part of `cluster.toml`, what its machines need, and how clients find it. */
import type { Keys } from "../../support/cluster/cluster-toml.ts"
import type { DiskPlan } from "../../support/machines/disk.ts"
import type { Machines } from "../../support/machines/machines.ts"
import type { Way } from "../clients/way.ts"
import type { Plan } from "../plan.ts"

export interface Service {
  /** Its name in `cluster.toml`, and for `--services`. */
  readonly name: string
  /** With two sites. The default is `sharedTicket`. */
  readonly ticket?: Ticket
  /** Other keys of `[[service]]`. */
  readonly keys: (plan: Plan) => Keys
  readonly resources: (plan: Plan) => readonly Keys[]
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
}

interface Ticket {
  readonly name: string
  readonly sites: readonly string[]
}

export const sharedTicket: Ticket = { name: "main", sites: ["a", "b"] }
