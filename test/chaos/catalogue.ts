/** Everything that a course can draw, and the checks. A new feature adds its entries here. */
import type { CheckOf } from "./check.ts"
import { honesty } from "./checks/honesty.ts"
import { noLeftovers } from "./checks/no-leftovers.ts"
import { oneOwner } from "./checks/one-owner.ts"
import { recovery } from "./checks/recovery.ts"
import { survival } from "./checks/survival.ts"
import { addressFaults } from "./faults/addresses.ts"
import { firewallFaults } from "./faults/firewall.ts"
import { machineFaults } from "./faults/machines.ts"
import { networkFaults } from "./faults/network.ts"
import { takeoverFaults } from "./faults/takeover.ts"
import { witnessFaults } from "./faults/witness.ts"
import { changes } from "./operator/changes.ts"
import { commands } from "./operator/commands.ts"
import { address } from "./services/address.ts"
import { commandDaemon, ocfDaemon, systemdDaemon } from "./services/daemons.ts"
import { database } from "./services/database.ts"
import { named } from "./services/named.ts"
import { gatedPort } from "./services/port.ts"
import type { Service } from "./services/service.ts"
import { siteAddresses } from "./services/site-addresses.ts"
import type { Step } from "./step.ts"

export const services: readonly Service[] = [
  address,
  siteAddresses,
  commandDaemon,
  ocfDaemon,
  systemdDaemon,
  database,
  gatedPort,
  named,
]

export const steps: readonly Step[] = [
  ...machineFaults,
  ...networkFaults,
  ...firewallFaults,
  ...addressFaults,
  ...takeoverFaults,
  ...witnessFaults,
  ...commands,
  ...changes,
]

export const checks: readonly CheckOf[] = [oneOwner, survival, honesty, recovery, noLeftovers]
