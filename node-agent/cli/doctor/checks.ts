/** All checks, in the order in which they are printed. */
import type { Check } from "./check.ts"
import { clusterChecks } from "./checks/cluster.ts"
import { corosyncChecks } from "./checks/corosync.ts"
import { gateChecks } from "./checks/gate.ts"
import { hardwareChecks } from "./checks/hardware.ts"
import { healthPortCheck } from "./checks/health-ports.ts"
import { interfaceChecks } from "./checks/interfaces.ts"
import { loadChecks } from "./checks/load.ts"
import { peerChecks } from "./checks/peers.ts"
import { serviceChecks } from "./checks/services.ts"
import { siteTimingsCheck } from "./checks/sites.ts"
import { spareChecks } from "./checks/spares.ts"
import { timeChecks } from "./checks/time.ts"
import { trafficChecks } from "./checks/traffic.ts"
import { witnessRouteCheck } from "./checks/witness-route.ts"

export const groups: Readonly<Record<string, readonly Check[]>> = {
  network: [...interfaceChecks, ...spareChecks, ...peerChecks, ...trafficChecks],
  time: timeChecks,
  machine: [...hardwareChecks, ...loadChecks],
  services: [...serviceChecks, ...gateChecks, healthPortCheck],
  cluster: [...clusterChecks, siteTimingsCheck, witnessRouteCheck],
  corosync: corosyncChecks,
}

export const checks: readonly Check[] = [...new Set(Object.values(groups).flat())]
