/** Scheduled work of the recovery layer, for a node that lost its record. */
import type { ServiceStep } from "../service/state.ts"
import { type Due, noWakeUp } from "../step/due.ts"
import { continueWithoutWitness, nextForgotten, noteRecordComplete } from "./forgotten.ts"

export const recoveryDue = {
  recordComplete: { run: noteRecordComplete, next: noWakeUp },
  /** The wait for the witness has timed out. */
  witnessSilent: { run: continueWithoutWitness, next: nextForgotten },
} satisfies Record<string, Due<ServiceStep>>
