/** The timed work of configuration changes, for `due.ts`. */
import { type Due, noWakeUp } from "../step/due.ts"
import { spreadFile } from "./agreed-file.ts"
import { driveConfiguration, nextConfigurationWork } from "./change.ts"
import { nextStepWork, proposeNextStep } from "./next-step.ts"
import { reportDifferences } from "./own-file.ts"
import { relayOn } from "./received.ts"
import { driveRequest, nextRequestWork } from "./request.ts"
import { spreadToSites } from "./site-files.ts"
import { nextSettling, settleTimings } from "./spread.ts"
import type { ChangeStep } from "./state.ts"

export const configurationDue = {
  request: { run: driveRequest, next: nextRequestWork },
  changes: { run: driveConfiguration, next: nextConfigurationWork },
  relay: { run: relayOn, next: ({ configuration }) => configuration.relaying?.nextAt },
  nextStep: { run: proposeNextStep, next: nextStepWork },
  file: { run: reportDifferences, next: noWakeUp },
  agreedFile: { run: spreadFile, next: noWakeUp },
  siteFiles: { run: spreadToSites, next: noWakeUp },
  /** Ends the period in which ring leases and votes of longer timings may still be valid. */
  lease: { run: settleTimings, next: nextSettling },
} satisfies Record<string, Due<ChangeStep>>
