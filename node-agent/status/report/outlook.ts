/**
 * The forecast for the status: by failure, and by service. Informational only: no right depends on it.
 *
 * A threat that would also exist with all nodes and the witness healthy follows from the configuration, and
 * is not a fault.
 */

import type { Instant } from "../../../protocol/units.ts"
import { type FailureForecast, worstOf } from "../../../protocol/verdict.ts"
import { type Safety, safetyOf } from "../../core/service/grade.ts"
import type { NodeState } from "../../core/state.ts"
import { nameOf } from "../../core/step/step.ts"
import { type Failure, failuresOf, runningIn } from "../forecast/failures.ts"
import type { Trouble } from "../forecast/impact.ts"
import { withPacing } from "../forecast/pacing.ts"
import { type PathRisk, pathRisksOf } from "../forecast/path-risks.ts"
import { type FailoverReason, failoverText } from "../forecast/reasons.ts"
import { quorumOf } from "../forecast/votes.ts"
import { type PathDoubt, withPathDoubts } from "./links.ts"

export interface ServiceOutlook {
  readonly service: string
  /** The node that the service is assigned to. */
  readonly owner: string
  /** The successor if the owner were lost now: a node of this site, or else another site. */
  readonly next_node: string | undefined
  readonly next_site: string | undefined
  /** The longest failover time. Undefined if there is no successor, or an operator has to confirm. */
  readonly takeover_ms: number | undefined
  /** The fencing that would prove that the owner has stopped. */
  readonly fencing: Safety["grade"]
  /** The takeover would need the witness's vote. */
  readonly needs_witness: boolean
  /** Failures that would stop the service until an operator intervenes. */
  readonly threats: readonly Threat[]
  /** Failures whose effect is not known. Left out if there are none. */
  readonly doubts?: readonly Pick<Threat, "loss" | "reason" | "cause">[]
}

export interface Threat extends Omit<Trouble, "reason"> {
  /** A node, `site NAME` or `the witness`. */
  readonly loss: string
  /** The loss is that of this whole site. */
  readonly of_site?: true
  readonly reason: string
  /** The reason as data. Agents before 0.4.0 do not send it. */
  readonly cause?: FailoverReason | undefined
}

/** Part of the status. Older agents do not send it. */
export interface Outlook {
  /** The effect of the next failure on the services that run at this site. */
  readonly outlook: readonly ServiceOutlook[]
  /** The same by failure. Empty if no service runs at this site. */
  readonly forecast: readonly FailureForecast[]
  /** Left out while the routes have not been read. */
  readonly path_risks?: readonly PathRisk[] | undefined
}

export function forecastStatus(node: NodeState, now: Instant, doubts?: readonly PathDoubt[]): Outlook {
  const { view } = node
  const path_risks = pathRisksOf(node)
  if (view === undefined) return { outlook: [], forecast: [], path_risks }
  const snapshot = { node, view, now }
  const running = runningIn(snapshot)
  const failures = withPacing(snapshot, failuresOf(snapshot, running))
  const outlook = running.map(({ service, owner }): ServiceOutlook => {
    const name = nameOf(node, owner)
    const impacts = failures.flatMap(({ kind, loss, impacts }) => {
      const impact = impacts.get(service.name)
      return loss === undefined || impact === undefined ? [] : [{ kind, loss, ...impact }]
    })
    const withoutOwner = impacts.find(({ loss }) => loss === name)
    const threats = impacts.flatMap(
      ({ kind, outcome, loss, reason, by_design = false, standby, loses_writes }) =>
        outcome === "not-survived"
          ? [
              {
                loss,
                ...(kind === "site" && { of_site: true as const }),
                ...worded(reason),
                by_design,
                ...(standby && { standby }),
                ...(loses_writes && { loses_writes }),
              },
            ]
          : [],
    )
    const unknown = impacts.flatMap(({ outcome, loss, reason }) =>
      outcome === "unknown" ? [{ loss, ...worded(reason) }] : [],
    )
    const rest = view.members.filter((id) => id !== owner)
    const [next_node] = withoutOwner?.nodes ?? []
    return {
      service: service.name,
      owner: name,
      next_node,
      next_site: next_node === undefined ? withoutOwner?.sites?.[0] : undefined,
      takeover_ms: withoutOwner?.within_ms,
      fencing: safetyOf(node, service).grade,
      needs_witness: quorumOf(snapshot, rest).needsWitness,
      threats,
      ...(unknown.length > 0 ? { doubts: unknown } : {}),
    }
  })
  return { outlook, forecast: withPathDoubts(failures.map(summed), doubts), path_risks }
}

/** Adds the fields of the forecast, which call `compute` when one of them is first read. */
export function withLazyForecast<Status>(status: Status, compute: () => Outlook): Status & Outlook {
  let known: Outlook | undefined
  const computed = (): Outlook => (known ??= compute())
  return {
    ...status,
    get outlook() {
      return computed().outlook
    },
    get forecast() {
      return computed().forecast
    },
    get path_risks() {
      return computed().path_risks
    },
  }
}

function summed({ kind, name, impacts }: Failure): FailureForecast {
  const services = [...impacts].map(
    ([service, { outcome, within_ms, nodes, sites, reason, by_design, loses_writes }]) => ({
      service,
      outcome,
      ...(reason && worded(reason)),
      by_design,
      ...(loses_writes && { loses_writes }),
      ...(outcome === "survived" && { within_ms }),
      ...(outcome !== "not-survived" && { nodes, sites }),
    }),
  )
  const outcome = worstOf(services)
  const longest = Math.max(0, ...services.map(({ within_ms = 0 }) => within_ms))
  return { kind, name, outcome, within_ms: outcome === "survived" ? longest : undefined, services }
}

function worded(cause: FailoverReason | undefined): Pick<Threat, "reason" | "cause"> {
  return { reason: cause === undefined ? "" : failoverText(cause), cause }
}
