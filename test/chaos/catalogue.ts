/** Everything that a course can draw, and the checks. A new feature adds its entries here. */

import type { CheckOf } from "./check.ts"
import { counters } from "./checks/counters.ts"
import { failedStops } from "./checks/failed-stops.ts"
import { fencing } from "./checks/fencing.ts"
import { honesty } from "./checks/honesty.ts"
import { memory } from "./checks/memory.ts"
import { noLeftovers } from "./checks/no-leftovers.ts"
import { oneOwner } from "./checks/one-owner.ts"
import { orders } from "./checks/orders.ts"
import { paging } from "./checks/paging.ts"
import { recovery } from "./checks/recovery.ts"
import { sharedDisks } from "./checks/shared-disks.ts"
import { survival } from "./checks/survival.ts"
import { warnings } from "./checks/warnings.ts"
import { writes } from "./checks/writes.ts"
import { addressFaults } from "./faults/addresses.ts"
import { clientWayFaults } from "./faults/client-ways.ts"
import { fenceFaults } from "./faults/fence-devices.ts"
import { firewallFaults } from "./faults/firewall.ts"
import { lastMemberFaults } from "./faults/last-member.ts"
import { machineFaults } from "./faults/machines.ts"
import { networkFaults } from "./faults/network.ts"
import { stopFaults } from "./faults/stops.ts"
import { takeoverFaults } from "./faults/takeover.ts"
import { witnessFaults } from "./faults/witness.ts"
import { changes } from "./operator/changes.ts"
import { commands } from "./operator/commands.ts"
import { emergency } from "./operator/emergency.ts"
import { address } from "./services/address.ts"
import { commandDaemon, ocfDaemon, systemdDaemon } from "./services/daemons.ts"
import { database } from "./services/database.ts"
import { dependent, disk } from "./services/disks.ts"
import { keepalived, pacemaker } from "./services/imported.ts"
import { named } from "./services/named.ts"
import { nginx } from "./services/nginx.ts"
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
  disk,
  dependent,
  keepalived,
  pacemaker,
  nginx,
]

export const steps: readonly Step[] = [
  ...machineFaults,
  ...networkFaults,
  ...firewallFaults,
  ...clientWayFaults,
  ...addressFaults,
  ...takeoverFaults,
  ...witnessFaults,
  ...stopFaults,
  ...lastMemberFaults,
  ...fenceFaults,
  ...commands,
  ...changes,
  emergency,
]

export const checks: readonly CheckOf[] = [
  oneOwner,
  survival,
  honesty,
  recovery,
  warnings,
  paging,
  noLeftovers,
  sharedDisks,
  failedStops,
  orders,
  writes,
  memory,
  counters,
  fencing,
]
