/** The verdict on the next failure: survived, not survived or unknown. */

import { type FailureForecast, worstOf } from "../../../protocol/verdict.ts"
import type { NodeStatus } from "../report/status.ts"
import { doubtsIn, lossOf } from "./threats.ts"
import type { NextFailure, Verdict } from "./verdict.ts"
import { duration } from "./words.ts"

export function unknownBecause(reason: string): NextFailure {
  return { outcome: "unknown", text: `unknown: ${reason}`, because: reason, details: [] }
}

/** The cluster only watches its machines. */
export function hasNoServices({ services, clones = [] }: NodeStatus): boolean {
  return services.length + clones.length === 0
}

/** `survived` is the last answer, and needs a forecast for every service that should run at this site. */
export function nextFailureOf(
  status: NodeStatus,
  found: Pick<Verdict, "not_running" | "threats" | "limits" | "site_loss" | "services">,
): NextFailure {
  const { outlook, services } = status
  const doubts = doubtsIn(status)
  const details = [...found.limits, ...doubts]
  const isLost = services.some(({ site_loss: loss }) => loss?.synchronous && loss.outcome === "not-survived")
  if (found.threats.length > 0) return { outcome: "not-survived", text: "NOT SURVIVED", details: [] }
  if (isLost) return { outcome: "not-survived", text: "NOT SURVIVED if the whole site is lost", details }
  if (found.limits.length > 0)
    return { outcome: "not-survived", text: "some failures are not covered by this configuration", details }
  if (outlook === undefined) return unknownBecause("this agent is too old to make a forecast")
  if (found.not_running.length > 0) return unknownBecause("not all services are running")
  const flapping = flappingMember(status)
  if (flapping !== undefined) return unknownBecause(`node ${flapping} is flapping`)
  if (doubts.length > 0) return { outcome: "unknown", text: "unknown", details }
  if (found.site_loss.length > 0) return unknownBecause("the loss of the whole site may not be survived")
  const [first] = outlook
  if (first === undefined && hasNoServices(status))
    return { outcome: "survived", text: "no services, so nothing needs to fail over", details: [] }
  if (first === undefined) {
    const sites = [...new Set(found.services.flatMap(({ site }) => site ?? []))]
    return unknownBecause(
      sites.length === 0
        ? "no service runs at this site"
        : `the forecast is made where the services run, at site ${sites.join(" and ")}`,
    )
  }
  const forecast = status.forecast ?? []
  if (worstOf(forecast) !== "survived")
    return unknownBecause("status --all lists failures that may not be survived")
  const successor = first.next_node ?? (first.next_site && `site ${first.next_site}`)
  const longest = Math.max(0, ...forecast.map(({ within_ms = 0 }) => within_ms))
  if (outlook.length > 1 || first.takeover_ms === undefined || successor === undefined) {
    const text = longest === 0 ? "survived" : `survived: any one failure within ${duration(longest)}`
    const because = longest === 0 ? "" : `any one failure is survived within ${duration(longest)}`
    return {
      outcome: "survived",
      text,
      because,
      details: [...slowLines(forecast, 0), ...oldTimingsLines(status)],
    }
  }
  const vote = first.needs_witness ? ", with the witness's vote" : ""
  const because = `without ${first.owner}, ${first.service} runs on ${successor} within ${duration(first.takeover_ms)}${vote}`
  return {
    outcome: "survived",
    text: `survived: ${because}`,
    because,
    details: [...slowLines(forecast, first.takeover_ms), ...oldTimingsLines(status)],
  }
}

/** A restart is survived, so a short lease changes neither the outcome nor the exit status. */
export function withLeaseWarning(next: NextFailure, { configuration }: NodeStatus): NextFailure {
  const { lease_warning: warning } = configuration
  return warning === undefined ? next : { ...next, details: [...next.details, `warning: ${warning}`] }
}

function oldTimingsLines({ configuration: { old_timings: old } }: NodeStatus): readonly string[] {
  if (old === undefined) return []
  const end =
    old.ends_in_ms === undefined
      ? "after the next quorumbeat config apply FILE --yes, even if the file only raises the version"
      : `automatically in ${Math.ceil(old.ends_in_ms / 1_000)} s`
  return [`failovers still wait for the previous, longer timings; the new ones take effect ${end}`]
}

/** A held node is no member, so the forecast leaves it out anyway. */
export function flappingMember({ flapping, ring }: NodeStatus): string | undefined {
  return flapping?.find(({ node }) => ring?.members.includes(node))?.node
}

/** The slowest failure, if it takes longer than the time that is `shown`, or for an unusual reason. */
function slowLines(forecast: readonly FailureForecast[], shown: number): readonly string[] {
  const [slowest] = forecast.toSorted(
    (a, b) =>
      (b.within_ms ?? 0) - (a.within_ms ?? 0) || Number(b.kind === "site") - Number(a.kind === "site"),
  )
  const { within_ms: time = 0, services = [] } = slowest ?? {}
  const reason = services.find(({ within_ms }) => within_ms === time)?.reason
  if (slowest === undefined || (reason === undefined && (shown === 0 || time <= shown))) return []
  return [
    `if ${lossOf(slowest)} is lost: within ${duration(time)}${reason === undefined ? "" : `, because ${reason}`}`,
  ]
}
