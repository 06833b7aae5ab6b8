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
  /**
   * `here`: at the node's site. `nowhere`: it should run, and is not known to. `stopped`: on purpose.
   * `maintenance`: it is not running, and the cluster leaves it to the operator.
   */
  readonly runs: "here" | "elsewhere" | "nowhere" | "stopped" | "maintenance" | "unknown"
  /** The other site that reports it as active. */
  readonly site?: string | undefined
}

/** A verdict without its reasons. */
export interface VerdictSummary {
  readonly state: VerdictState
  readonly next_failure: { readonly outcome: Outcome }
  readonly services: readonly Whereabouts[]
}

/**
 * One failure, and what it would do to the services that run at a site. `node` and `site` lose power.
 * `node-link` cuts a node off from the other nodes of its site, and `site-link` a site from the other sites;
 * both keep their path to the witness. `witness` is unreachable for all nodes.
 */
export interface FailureForecast {
  readonly kind: "node" | "node-link" | "site" | "site-link" | "witness"
  /** The node or site. Left out for the witness. */
  readonly name?: string | undefined
  /** The worst outcome of `services`. */
  readonly outcome: Outcome
  /** The longest time of `services`. Only if the failure is survived. */
  readonly within_ms?: number | undefined
  readonly services: readonly ServiceForecast[]
}

export interface ServiceForecast {
  readonly service: string
  readonly outcome: Outcome
  /**
   * From the failure until the service may run again, without the time that its resources need to start.
   * 0 if it is not interrupted. Only if the failure is survived.
   */
  readonly within_ms?: number | undefined
  /** Where it runs afterwards: on one of these nodes of this site, or else at one of these other sites. */
  readonly nodes?: readonly string[] | undefined
  readonly sites?: readonly string[] | undefined
  /** Why the failure is not survived or unknown, or why it takes longer than usual. */
  readonly reason?: string | undefined
  /** The reason as data. Agents before 0.4.0 do not send it. */
  readonly cause?: { readonly code: string } | undefined
  /** The failover would take place, but perhaps without all writes. Left out otherwise. */
  readonly loses_writes?: true | undefined
  /** The failure is not survived because of the configuration, so there is nothing to repair. */
  readonly by_design?: boolean | undefined
}

export function worstOf(all: readonly { readonly outcome: Outcome }[]): Outcome {
  const has = (outcome: Outcome): boolean => all.some((each) => each.outcome === outcome)
  return has("not-survived") ? "not-survived" : has("unknown") ? "unknown" : "survived"
}

/** What a sentence calls the node that judges, and its site. */
export interface Viewpoint {
  readonly node: string
  readonly site: string
  readonly here: string
}

export const onThisNode: Viewpoint = { node: "this node", site: "this site", here: "here" }

/** For readers at the witness or at another site. */
export function fromElsewhere({ name, site }: { readonly name: string; readonly site: string }): Viewpoint {
  return { node: `node ${name}`, site: `site ${site}`, here: `at ${site}` }
}
