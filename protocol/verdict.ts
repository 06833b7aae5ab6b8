/** The values of a verdict and their words, shared by the status, `check`, the metrics and the dashboards. */

/** The states of a node's verdict, from best to worst. */
export const verdictStates = ["healthy", "degraded", "service-down", "no-rights", "hangs"] as const
export type VerdictState = (typeof verdictStates)[number]

/** The effect of the next failure. `unknown` is an answer of its own, and never counts as survived. */
export const outcomes = ["survived", "not-survived", "unknown"] as const
export type Outcome = (typeof outcomes)[number]

/** Where a service runs, as far as one node knows. */
export interface Whereabouts {
  readonly name: string
  /** `here`: at the node's site. `nowhere`: it should run, and is not known to. `stopped`: on purpose. */
  readonly runs: "here" | "elsewhere" | "nowhere" | "stopped" | "unknown"
  /** The other site that reports it as active. */
  readonly site?: string | undefined
}

/** A verdict without its reasons. */
export interface VerdictSummary {
  readonly state: VerdictState
  readonly next_failure: { readonly outcome: Outcome }
  readonly services: readonly Whereabouts[]
}
