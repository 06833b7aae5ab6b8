/** The verdict on the next failure: survived, not survived or unknown. */
import type { NodeStatus } from "../../core/status.ts"
import { doubtsIn } from "./threats.ts"
import type { NextFailure, Verdict } from "./verdict.ts"
import { duration } from "./words.ts"

export function unknownBecause(reason: string): NextFailure {
  return { outcome: "unknown", text: `unknown: ${reason}`, details: [] }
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
  if (doubts.length > 0) return { outcome: "unknown", text: "unknown", details }
  if (found.site_loss.length > 0) return unknownBecause("the loss of the whole site may not be survived")
  const [first] = outlook
  if (first === undefined) {
    const sites = [...new Set(found.services.flatMap(({ site }) => site ?? []))]
    return unknownBecause(
      sites.length === 0
        ? "no service runs at this site"
        : `the forecast is made where the services run, at site ${sites.join(" and ")}`,
    )
  }
  const successor = first.next_node ?? (first.next_site && `site ${first.next_site}`)
  if (outlook.length > 1 || first.takeover_ms === undefined || successor === undefined)
    return { outcome: "survived", text: "survived", details }
  const vote = first.needs_witness ? ", with the witness's vote" : ""
  const text = `survived: without ${first.owner}, ${first.service} runs on ${successor} within ${duration(first.takeover_ms)}${vote}`
  return { outcome: "survived", text, details }
}
