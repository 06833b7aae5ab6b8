/** Episodes in words, for the timeline and for `quorumbeat report`. */

import { upperFirst } from "../../../../protocol/wording.ts"
import type { Absence, Cause } from "./absences.ts"
import type { Episode } from "./episodes.ts"

/** `640 ms`, `1.1 s`, `4 min 10 s`, `3 h 28 min` or `2 days 4 h`. */
export function spanText(ms: number): string {
  if (ms < 999.5) return `${Math.round(ms)} ms`
  if (ms < 59_950) return `${(ms / 1_000).toFixed(1).replace(/\.0$/, "")} s`
  const two = (count: number, per: number, large: string, small: string): string =>
    `${Math.floor(count / per)} ${large}${count % per === 0 ? "" : ` ${count % per} ${small}`}`
  if (ms < 3_599_500) return two(Math.round(ms / 1_000), 60, "min", "s")
  if (ms < 172_800_000) return two(Math.round(ms / 60_000), 60, "h", "min")
  return two(Math.round(ms / 3_600_000), 24, "days", "h")
}

/** Undefined if the time was not measured. */
function awayText({ begin, end, precision }: Absence): string | undefined {
  return precision && `${precision === "exact" ? "" : `${precision} `}${spanText(end - begin)}`
}

/** `web was away for 436 ms and moved from n1 to n2`. */
export function absenceText(absence: Absence): string {
  const { service, from, to, wasStopped, isUnknownNow } = absence
  const away = awayText(absence)
  if (isUnknownNow) return `${service} was interrupted, and it is not known whether it runs again`
  const state = wasStopped ? "stopped" : "away"
  if (to === undefined)
    return `${service} is still ${state}${away === undefined ? "" : `, for ${away} so far`}`
  const where = from === undefined || from === to ? `came back on ${to}` : `moved from ${from} to ${to}`
  if (away !== undefined) return `${service} was ${state} for ${away} and ${where}`
  const back = backText(absence)
  return `${service} ${where}${back === undefined ? "" : `, ${back}`}; its time away was not measured`
}

/** The time between the records of a loss and of the new start, which lacks the detection. */
function backText({ cause, begin, end, to }: Absence): string | undefined {
  const isLoss = cause.kind === "node" || cause.kind === "site"
  return isLoss && to !== undefined && end > begin
    ? `${spanText(end - begin)} after the loss was reported`
    : undefined
}

export function causeText(cause: Cause): string {
  switch (cause.kind) {
    case "node":
      return `${cause.name} was lost`
    case "site":
      return `site ${cause.name} was lost`
    case "shutdown":
      return `${cause.name} was shut down`
    case "lease":
      return `${cause.name} could not renew its lease`
    case "failure":
      return `${cause.name} failed${cause.detail === "" ? "" : ` (${cause.detail})`}`
    case "split-brain":
      return `${cause.name} was active on two nodes${cause.detail === "" ? "" : ` (${cause.detail})`}`
    case "failed-move":
      return `${causeText({ ...cause, kind: "command" })}, which failed${cause.detail === "" ? "" : ` (${cause.detail})`}`
    case "command":
      return `${cause.command.by || "an operator"} ran ${cause.command.what}`
    case "placement":
      return "the cluster stopped it in order, for a failback or a placement rule"
    case "earlier":
      return "it began before this period"
    case "unknown":
      return "the cause is not recorded"
  }
}

function namesText(all: readonly (string | undefined)[], plural: string): string {
  const names = [...new Set(all.flatMap((name) => name ?? []))]
  return names.length > 2 ? `${names.length} ${plural}` : names.join(" and ")
}

function successorsText({ absences }: Episode): string {
  return namesText(
    absences.map(({ to, toSite, changesSite }) => (changesSite ? toSite : to)),
    "nodes",
  )
}

export function titleText(episode: Episode): string {
  const { kind, cause, absences, begin, end, isOver } = episode
  const name = "name" in cause ? cause.name : ""
  const services = namesText(
    absences.map(({ service }) => service),
    "services",
  )
  const lasted = isOver ? `for ${spanText(end - begin)}` : `for ${spanText(end - begin)} so far`
  const faults: Partial<Record<Cause["kind"], string>> = {
    node: `${name} lost`,
    site: `${name} lost`,
    shutdown: `${name} shut down`,
    lease: `${name} lost its lease`,
    failure: `${name} failed`,
  }
  const fault = faults[cause.kind]
  switch (kind) {
    case "failover":
      return `${fault ?? "Failover"}, ${successorsText(episode)} took over`
    case "switchover":
      return absences.every(({ from, to }) => from === to)
        ? `${services} restarted`
        : `${services} moved to ${successorsText(episode)}`
    case "split-brain":
      return `Split brain: ${name} active on two nodes`
    case "stop":
      return `${services} stopped`
    case "outage":
      if (cause.kind === "failed-move")
        return `Move of ${services} failed, ${isOver ? `runs on ${successorsText(episode)}` : "not running"}`
      if (cause.kind === "failure") return `${fault}, ${isOver ? "restarted" : "not running"}`
      return `${fault === undefined ? "" : `${fault}, `}${services} ${isOver ? "interrupted" : "not running"}`
    case "node":
      return `${name} ${cause.kind === "shutdown" ? "shut down" : "down"} ${lasted}`
    case "wan":
      return "members" in cause ? `No link between ${name} ${lasted}` : `${name} silent ${lasted}`
    case "site":
      return `${name} silent ${lasted}`
  }
}

const servicesNamedMax = 2

/** The line below the title. */
export function summaryText({ absences, cause, hadVote, wasHarmless, isOver }: Episode): string {
  if (cause.kind === "split-brain") return isOver ? "check its data" : "not known to be over"
  const longest = absences.toSorted((a, b) => b.end - b.begin - (a.end - a.begin))
  const times = longest.slice(0, servicesNamedMax).flatMap((absence, index) => {
    const away = absence.isUnknownNow ? undefined : awayText(absence)
    const word = index > 0 ? "" : absence.wasStopped ? " off" : " away"
    return away === undefined ? [] : [`${absence.service}${word} ${away}${absence.to ? "" : " so far"}`]
  })
  const back = longest[0] && backText(longest[0])
  const more =
    times.length > 0 && absences.length > times.length ? [`${absences.length - times.length} more`] : []
  return [
    "command" in cause ? `by ${cause.command.by || "an operator"}` : "",
    cause.kind === "shutdown" && absences.length > 0 ? causeText(cause) : "",
    hadVote && absences.length === 0 ? "witness voted" : "",
    wasHarmless ? "nothing stopped" : "",
    absences.length === 0
      ? ""
      : [...times, ...more].join(", ") || (back === undefined ? "time away not measured" : `back ${back}`),
  ]
    .filter((part) => part !== "")
    .join(" \u00b7 ")
}

const numbers = ["no", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine"]

function counted(count: number, noun: string): string {
  return `${numbers[count] ?? count} ${noun}${count === 1 ? "" : "s"}`
}

function sentence(text: string): string {
  return `${upperFirst(text)}.`
}

/** `period` completes "in", as in `24 hours`. `isComplete`: the state of each service is known throughout. */
export function headlineOf(
  episodes: readonly Episode[],
  period: string,
  isComplete: boolean,
): { readonly title: string; readonly summary: string } {
  const ofKind = (...kinds: readonly Episode["kind"][]) => episodes.filter(({ kind }) => kinds.includes(kind))
  const failovers = ofKind("failover")
  const outages = ofKind("outage")
  const moves = ofKind("switchover")
  const splits = ofKind("split-brain")
  const faults = [...splits, ...failovers, ...outages]
  const absences = faults.flatMap((each) => each.absences)
  const [longest] = absences.toSorted((a, b) => b.end - b.begin - (a.end - a.begin))
  const isMeasured = absences.every(({ precision }) => precision !== undefined)
  const away = longest && isMeasured && splits.length === 0 ? awayText(longest) : undefined
  const counts = [
    ...(splits.length > 0 ? [counted(splits.length, "split brain")] : []),
    ...(failovers.length > 0 ? [counted(failovers.length, "failover")] : []),
    ...(outages.length > 0 ? [counted(outages.length, "outage")] : []),
  ].join(" and ")
  const ending = faults.some(({ isOver }) => !isOver)
    ? `, ${faults.length === 1 ? "" : "one "}not over yet`
    : away === undefined
      ? ""
      : `, ${faults.length === 1 ? "over in" : "the longest"} ${away}`
  const none = isComplete ? `no failover in ${period}` : `no known failover in ${period}`
  const votes = episodes.filter(({ hadVote }) => hadVote).length
  const unexplained = moves.filter(({ cause }) => cause.kind === "unknown").length
  const troubles = ofKind("node", "wan", "site").length
  const summary = [
    moves.length > unexplained ? counted(moves.length - unexplained, "switchover") : "",
    unexplained > 0 ? `${counted(unexplained, "move")} without a recorded cause` : "",
    troubles > 0 ? `a node or site was away ${timesText(troubles)} without a failover` : "",
    votes > 0 ? `the witness\u2019s vote was needed ${timesText(votes)}` : "",
    isComplete ? "" : "for a part of this time, the state of a service is unknown",
  ]
  return {
    title: sentence(faults.length === 0 ? none : `${counts} in ${period}${ending}`),
    summary: summary.flatMap((part) => (part === "" ? [] : [sentence(part)])).join(" "),
  }
}

function timesText(count: number): string {
  return ["once", "twice"][count - 1] ?? counted(count, "time")
}
