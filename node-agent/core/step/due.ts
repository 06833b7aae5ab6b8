/** Scheduled work. A node runs whatever is due in each step, and sets its timer for the next item. */
import type { Instant } from "../../../protocol/units.ts"
import type { Step } from "./step.ts"

export interface Due<AnyStep extends Step<unknown> = Step> {
  /** Does the work that is due at this step, if there is any. */
  readonly run: (step: AnyStep) => void
  /** When to wake the node at the latest. Undefined if an event will come before there is any work. */
  readonly next: (node: AnyStep["node"]) => Instant | undefined
}

/** For work that needs no timer, because only an event can make it due. */
export const noWakeUp = (): undefined => undefined
