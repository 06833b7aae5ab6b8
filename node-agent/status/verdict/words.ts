/** Formatting of lines and numbers for `quorumbeat status`. */
import { reasonText } from "../../core/service/coordinator/reasons.ts"
import type { NodeStatus } from "../report/status.ts"

export function duration(time: number): string {
  return time < 1_000 ? `${Math.round(time)} ms` : `${(time / 1_000).toFixed(1)} s`
}

/** Why a service does not run. The JSON keeps the released words for a missing ticket or quorum. */
export function shownReason({
  reason,
  reason_code: code,
}: Pick<NodeStatus["services"][number], "reason" | "reason_code">): string | undefined {
  if (code === "no-quorum") return "no quorum"
  return code === "no-ticket" ? reasonText({ code }) : reason
}

/** For example `blocked on a1: REASON`. A reason that is the state with its node is not said twice. */
export function stateText(service: {
  readonly state: string
  readonly owner?: string | undefined
  readonly reason?: string | undefined
}): string {
  const { state, owner, reason } = service
  const where = owner ? `${state} on ${owner}` : state
  return !reason || reason === where ? where : `${where}: ${reason}`
}

/** An operator has stopped the service, and only maintenance keeps it on its node (SPEC S17). */
export function isStopDeferred({ reason_code, owner, expected }: NodeStatus["services"][number]): boolean {
  return reason_code === "maintenance" && owner !== undefined && expected === false
}

export function deferredWords(service: NodeStatus["services"][number]): readonly string[] {
  return isStopDeferred(service) ? ["stops when maintenance ends"] : []
}

/** The names of nodes, or their number if there are more than `max`. */
export function listOf(names: readonly string[], max: number): string {
  return names.length > max ? `${names.length} nodes` : names.join(", ")
}

/**
 * Sorts `a2` before `a10` and `B1`. For the characters of a name, this is the order of `localeCompare` with
 * `numeric`, whose first call loads collation data for longer than `status` needs to format its screen.
 */
export function compareNames(a: string, b: string): number {
  return compareTexts(sortKey(a), sortKey(b)) || compareTexts(caseKey(a), caseKey(b))
}

/** Numbers get the same width, and `_` a place before `-` and `.`. */
function sortKey(name: string): string {
  return name
    .toLowerCase()
    .replaceAll("_", "!")
    .replace(/\d+/g, (digits) => digits.padStart(32, "0"))
}

/** Among names that differ only in case, lower case is first. */
function caseKey(name: string): string {
  return name.replace(/[^a-z]/gi, "").replace(/./g, (letter) => (letter < "a" ? "1" : "0"))
}

function compareTexts(a: string, b: string): number {
  return Number(a > b) - Number(a < b)
}

/** For example `2026-12-01 08:00:00.000 UTC`. */
export function timeText(at: number): string {
  return `${new Date(at).toISOString().slice(0, 23).replace("T", " ")} UTC`
}

/** In UTC, for example `2026-12-01 08:00:00`. */
export function secondText(at: number): string {
  return timeText(at).slice(0, 19)
}

/** The options of `service add` that mirror these directories. */
export function dataOptions(paths: readonly string[]): string {
  return (paths.length > 0 ? paths : ["DIR"]).map((path) => `--data ${path}`).join(" ")
}
