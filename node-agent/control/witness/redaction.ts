/**
 * Removes what programs have printed, and values of the configuration, from what the witness gets (SPEC
 * W27.2). Pure. It runs in the node that posts, so it also covers the texts of older members.
 *
 * - A *report* comes from a driver, a check or a fence agent. Only known phrases at its start are kept.
 * - A *sentence* comes from the core, which quotes a report only after a colon or in brackets. The rest of
 *   the sentence from there is treated as a report.
 * - The output of a check with `send_output` stays as it is.
 */
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { type EventKind, entryOfKind } from "../../../protocol/events/catalogue.ts"
import { asides, endings, leads } from "../../../protocol/public-phrases.ts"
import type { ReportedEvent } from "../../../protocol/witness/summaries.ts"
import { sentenceOf } from "../../core/replicated/cause.ts"
import type { Inability } from "../../core/step/obstacle.ts"
import type { StatusAnswer } from "../../status/report/answer.ts"

const withheld = "details on the node"
/** The name of the program or unit is a value of the configuration. */
const noProgram = `a program or unit is missing or cannot be run; ${withheld}`

/** The detail of any other event about a service or check is a report. */
const eventsWithSentence: readonly EventKind[] = [
  ...(["service-down", "service-blocked", "service-lapsed", "service-cleared", "service-alone"] as const),
  ...(["service-waits", "service-stalled", "service-exposed", "dual-active", "dual-active-ended"] as const),
  ...(["check-passing", "pointer-right", "file-unusable", "configuration-abandoned"] as const),
  "configuration-mismatch",
  "health-port-unbound",
]
const otherEventsWithReport: readonly EventKind[] = ["fence-failed", "fence-device-failed"]

export function redactedEvent(event: ReportedEvent, config: ClusterConfig): ReportedEvent {
  const { kind, severity, detail } = event
  if (kind === "check-failing" && sendsOutput(config, event.subject.split("/")[1])) return event
  const isIn = (kinds: readonly string[]): boolean => kinds.includes(kind)
  if (isIn(eventsWithSentence)) return { ...event, detail: sentence(detail, namesIn(config)).slice(0, 512) }
  const hasReport =
    isIn(otherEventsWithReport) || ["service", "check"].includes(entryOfKind(kind, severity).noun)
  return hasReport ? { ...event, detail: report(detail, namesIn(config)).slice(0, 512) } : event
}

/** The paths of the status that have reports. Any other text is treated as a sentence. */
const reportPath =
  /\.(detail|output|differences|local_data\.error|notes\.text|(pointer_faults|unreachable|instances|failed_stops|pointer_doubts)\.reason)$/
/** Texts about the machine and its links, which no configured program has a part in. */
const ownPath = /^\.(host|status\.(peers|flapping|path_doubts|clock_problems|file_problems))$/
/** The agent finds these obstacles itself. */
const ownCauses: readonly Inability[] = [
  ...(["no-control", "no-gate", "flowtable", "no-watchdog", "no-interface", "no-carrier"] as const),
  ...(["address-in-use", "own-address", "isolated", "captures-route", "rp-filter", "check-fails"] as const),
  "port-taken",
  "no-route",
  "disabled",
]

/** The status from which the verdict and the overview for the witness are made. */
export function redactedStatus(answer: StatusAnswer, config: ClusterConfig): StatusAnswer {
  const names = namesIn(config)
  const redacted = (value: unknown, path: string): unknown => {
    if (typeof value === "string") {
      if (path.endsWith(".notes.fix")) return "quorumbeat status"
      return reportPath.test(path) ? report(value, names) : sentence(value, names)
    }
    if (typeof value !== "object" || value === null || ownPath.test(path)) return value
    if (path === ".local_data.paths") return Object.keys(value).length === 0 ? [] : ["a local directory"]
    if (path === ".cloned_programs.units") return ["program"]
    if (Array.isArray(value)) return value.map((each) => redacted(each, path))
    if (path === ".status.checks" && "name" in value && sendsOutput(config, value.name)) return value
    if ("detail" in value && "cause" in value && ownCauses.some((cause) => cause === value.cause))
      return value
    const fields = Object.fromEntries(
      Object.entries(value).map(([key, each]) => [key, redacted(each, `${path}.${key}`)]),
    )
    return fields.cause === "no-program" && fields.detail === withheld
      ? { ...fields, detail: noProgram }
      : fields
  }
  return redacted(answer, "") as StatusAnswer
}

function sendsOutput({ checks = [] }: ClusterConfig, name: unknown): boolean {
  return checks.some((check) => check.name === name && check.sendsOutput)
}

const commandNames = ["quorumbeat ", "service accept-loss", "fence confirm"]

/** A colon or bracket, except those after which the core continues in its own words. */
const quotation = new RegExp(`(?<!${anyOf(leads)}): (?!${anyOf(commandNames)})| \\((?!${anyOf(asides)}\\))`)

function anyOf(patterns: object): string {
  return `(?:${Object.values(patterns).join("|")})`
}

function sentence(text: string, names: ReadonlySet<string>): string {
  const found = quotation.exec(text)
  return found === null
    ? text
    : `${text.slice(0, found.index)}: ${report(text.slice(found.index + 2), names)}`
}

/** Words that say where or in which action something happened. */
const placeWords = new Set(
  "on of pointer start stop monitor promote demote status off reboot systemctl".split(" "),
)
/** The values are narrow, so that output which imitates an ending discloses little. */
const endingPatterns: Readonly<Record<keyof typeof endings, string>> = {
  ...endings,
  exited: endings.exited("\\d{1,3}"),
  timedOut: endings.timedOut("\\d+"),
  unanswered: endings.unanswered("\\d+"),
  noCarrier: endings.noCarrier("[\\w.-]{1,15}"),
  unitIs: endings.unitIs("(failed|inactive)"),
  containerIs: endings.containerIs("(paused|unhealthy)"),
}
const outcome = new RegExp(`^(${anyOf(endingPatterns)}|${sentenceOf("found-active")})\\b`)

function report(text: string, names: ReadonlySet<string>): string {
  if (text === "") return text
  const kept: string[] = []
  for (const part of text.split(": ")) {
    if (!part.split(" ").every((word) => placeWords.has(word) || names.has(word)))
      return [...kept, outcome.exec(part)?.[0] ?? withheld].join(": ")
    kept.push(part)
  }
  return text
}

/** All of these are in the outline. */
function namesIn({
  nodes,
  services,
  clones = [],
  checks = [],
  fences = [],
}: ClusterConfig): ReadonlySet<string> {
  const resources = [...services, ...clones].flatMap((each) => each.resources)
  const pointers = services.flatMap((each) => each.pointers ?? [])
  const named = [...nodes, ...services, ...clones, ...resources, ...pointers, ...checks, ...fences]
  return new Set([...named.map(({ name }) => name), ...fences.map(({ agent }) => agent)])
}
