/** The verdict and the forecast in the few words that the dashboards show. */
import type { FailureForecast } from "./verdict.ts"

/**
 * The first that applies wins. `down`, `blocked` and `no-quorum` all mean that a service does not run, but
 * need different repairs. `unknown`: the nodes are heard, but have sent no recent verdict.
 */
export const conditions = [
  "never-heard",
  "no-contact",
  "down",
  "no-quorum",
  "blocked",
  "at-risk",
  "degraded",
  "unknown",
  "healthy",
] as const
export type Condition = (typeof conditions)[number]

/**
 * Whether a failure would be survived, worst first. `not-covered` (by no service) and `partly` are limits of
 * the configuration, not faults.
 */
export const answers = ["no", "unknown", "not-covered", "partly", "yes"] as const
export type Answer = (typeof answers)[number]

/** What one failure would do to all services. */
export interface Loss extends Pick<FailureForecast, "kind" | "name"> {
  readonly answer: Answer
  /** Continues "If lost:". */
  readonly text: string
}
