/** The sections of `npm run bench`. */
import { clients } from "./clients.ts"
import { bursts } from "./failover/bursts.ts"
import { controlKill } from "./failover/control-kill.ts"
import { pairBursts } from "./failover/pair-bursts.ts"
import { realtimeKills } from "./failover/realtime-kill.ts"
import { failover } from "./failover/section.ts"
import { idle } from "./idle.ts"
import { largestFile } from "./largest-file.ts"
import { many } from "./many.ts"
import { postgresql } from "./postgresql/section.ts"
import { qnetd } from "./qnetd.ts"
import { lossy } from "./ring/lossy.ts"
import { ringSections } from "./ring/sections.ts"
import type { Section } from "./section.ts"
import { metro, siteLoss, witnessOutages } from "./sites.ts"
import { status } from "./status.ts"
import { switchover } from "./switchover.ts"
import { alertsSection } from "./witness/alerts.ts"
import { witnessLoad } from "./witness/load.ts"
import { writes } from "./writes.ts"

/** What runs if no section is named. */
export const headline: readonly Section[] = [
  // A virtual IP
  failover,
  switchover,
  many,

  // Cost
  idle,

  // Two sites
  metro,

  // Commands
  status,
]
export const sections: readonly Section[] = [
  ...headline,
  ...realtimeKills,
  controlKill,
  siteLoss,
  ...witnessOutages,
  bursts,
  clients,
  witnessLoad,
  alertsSection,
  qnetd,
  pairBursts,
  postgresql,
  ...ringSections,
  lossy,
  largestFile,
  writes,
]
