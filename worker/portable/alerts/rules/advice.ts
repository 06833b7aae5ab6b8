/**
 * Finds alert rules that are valid but probably mistakes: conditions that never match, time ranges that never
 * start, and receivers that are known to reject notifications. Pure. These are only warnings, so that a file
 * that was once accepted stays valid.
 */
import { type ConfigPath, nearest } from "../../../../protocol/configuration/errors.ts"
import { type CatalogueEntry, catalogue, knownEntry } from "../../../../protocol/events/catalogue.ts"
import type { Receiver } from "../receivers/receiver.ts"
import type { TargetPolicy } from "../target.ts"
import { formatMatcher, type Label, type Matcher, matchesValue } from "./matchers.ts"
import type { AlertRules } from "./rules.ts"

export interface Advice {
  readonly path: ConfigPath
  readonly message: string
}

/** Advice whose text is built only if it is shown, because searching for the nearest name is slow. */
interface Finding {
  readonly path: ConfigPath
  readonly text: () => string
}

/** More warnings would not be read, and the check must fit into the CPU time of a request. */
const adviceMax = 10

/** Maximum number of words checked in one regular expression. A useful list is shorter. */
const literalsMax = 20

/** The names in the cluster's configuration. Without them, conditions on names are not checked. */
export interface KnownNames {
  readonly cluster: string
  readonly sites: readonly string[]
  readonly nodes: readonly string[]
}

export function adviceOn(
  rules: AlertRules,
  receivers: readonly Receiver[],
  { policy, names }: { readonly policy: TargetPolicy; readonly names: KnownNames | undefined },
): readonly Advice[] {
  const budget = { characters: expressionsMax }
  const about = (path: ConfigPath, matchers: readonly Matcher[]): readonly Finding[] =>
    findingsIn(matchers, names, budget).map((finding) => ({ ...finding, path: [...path, ...finding.path] }))
  return shown([
    ...(receivers.length === 0 ? [finding([], "there is no receiver, so nobody is notified")] : []),
    ...receivers.flatMap((receiver, index) =>
      adviceOnReceiver(receiver, policy).map((message) => finding(["receiver", index], message)),
    ),
    ...rules.route.flatMap(({ match }, index) => about(["route", index, "match"], match)),
    ...rules.route.flatMap((route, index) =>
      route.receivers?.length === 0
        ? [finding(["route", index, "receivers"], "the list is empty, so this route notifies nobody")]
        : [],
    ),
    ...unreachableRoutes(rules),
    ...rules.inhibit.flatMap(({ source, target }, index) => [
      ...about(["inhibit", index, "source"], source),
      ...about(["inhibit", index, "target"], target),
    ]),
    ...rules.time.flatMap(({ from, to }, index) =>
      from === to ? [finding(["time", index, "to"], emptyTime)] : [],
    ),
    ...Object.keys(rules.kind).flatMap((kind) =>
      isIncident(knownEntry(kind)) ? [] : [finding(["kind", kind], withoutIncident(kind))],
    ),
    ...Object.entries(rules.kind).flatMap(([kind, { planned }]) =>
      planned === undefined || knownEntry(kind)?.plannedMs !== undefined
        ? []
        : [
            finding(
              ["kind", kind, "planned"],
              `has no effect, because ${kind} is never planned; use \`for\``,
            ),
          ],
    ),
  ])
}

/** Advice on the matchers of a silence. The path is the position of the matcher. */
export function adviceOnMatchers(
  matchers: readonly Matcher[],
  names: KnownNames | undefined,
): readonly Advice[] {
  return shown(findingsIn(matchers, names, { characters: expressionsMax }))
}

function shown(findings: readonly Finding[]): readonly Advice[] {
  return findings.slice(0, adviceMax).map(({ path, text }) => ({ path, message: text() }))
}

function finding(path: ConfigPath, message: string): Finding {
  return { path, text: () => message }
}

const emptyTime =
  'the time range starts and ends at the same minute, so it never applies; for a whole day set from = "00:00" and to = "24:00"'

/** A matcher is tried on all values of its label. These many characters of expressions fit into a request. */
const expressionsMax = 1_000

/** What is left of `expressionsMax` in one check. */
interface Budget {
  characters: number
}

function findingsIn(
  matchers: readonly Matcher[],
  names: KnownNames | undefined,
  budget: Budget,
): readonly Finding[] {
  const tried: Tried[] = []
  return matchers.flatMap((matcher, index) => {
    const at = (text: () => string): Finding => ({ path: [index], text })
    const wrong = literalsOf(matcher).flatMap((value) => adviceOnValue(matcher, value, names))
    if (wrong.length > 0) return wrong.map(at)
    if (matcher.label === "subject" && matcher.operator === "=~" && !mayStartWithNoun(matcher.value))
      return [at(() => `never matches, because ${subjectForm}`)]
    if (matcher.operator.endsWith("~")) {
      budget.characters -= matcher.value.length + 1
      if (budget.characters < 0) return []
    }
    const known = possibleValues(matcher.label, names)
    const values = known ?? matchers.filter(isValueOf(matcher.label)).map(({ value }) => value)
    const own = { matcher, fitting: values.filter((value) => matchesValue(matcher, value)) }
    if (known !== undefined && own.fitting.length === 0)
      return [at(() => `never matches, because no ${matcher.label} fits it`)]
    const isBounded = known !== undefined || matchers.slice(0, index + 1).some(isValueOf(matcher.label))
    const others = isBounded ? contradictedBy(own, tried) : []
    if (others.length > 0) return [at(() => `contradicts ${others.map(formatMatcher).join(" and ")}`)]
    tried.push(own)
    return []
  })
}

/** A matcher with the values that satisfy it. For an open set, only the values of `=` are tried. */
interface Tried {
  readonly matcher: Matcher
  readonly fitting: readonly string[]
}

/** The earlier matchers with which no incident satisfies `own`. */
function contradictedBy(own: Tried, earlier: readonly Tried[]): readonly Matcher[] {
  const same = earlier.filter(({ matcher }) => matcher.label === own.matcher.label)
  const isLeft = own.fitting.some((value) => same.every(({ fitting }) => fitting.includes(value)))
  if (!isLeft) return same.map(({ matcher }) => matcher)
  const other = earlier.find((each) => excludes(each, own.matcher) || excludes(own, each.matcher))
  return other === undefined ? [] : [other.matcher]
}

/** Whether none of the kinds that the first matcher allows can have the subject or node of the second. */
function excludes({ matcher, fitting }: Tried, { label, operator, value }: Matcher): boolean {
  if (matcher.label !== "kind" || operator !== "=" || value === "") return false
  const nounOf = (kind: string): string => knownEntry(kind)?.noun ?? ""
  if (label === "subject") return !fitting.some((kind) => value.startsWith(`${nounOf(kind)} `))
  const hasNode = (kind: string): boolean =>
    kind === "takeover" || ["node", "link", "check"].includes(nounOf(kind))
  return label === "node" && !fitting.some(hasNode)
}

function isValueOf(label: Label): (matcher: Matcher) => boolean {
  return (matcher) => matcher.label === label && matcher.operator === "="
}

/** Judges only the plain letters with which an expression without alternatives begins. */
function mayStartWithNoun(expression: string): boolean {
  const [, start = ""] = /^\^?([\w -]*)(?![?*{])/.exec(expression) ?? []
  return (
    expression.includes("|") || nouns.some((noun) => `${noun} `.startsWith(start.slice(0, noun.length + 1)))
  )
}

/** The literal values in a matcher, or the words of a regular expression that is only a list of words. */
function literalsOf({ operator, value }: Matcher): readonly string[] {
  if (operator === "=" || operator === "!=") return [value]
  return /^[\w -]+(\|[\w -]+)*$/.test(value) ? value.split("|").slice(0, literalsMax) : []
}

const subjectForm = 'a subject starts with its type, for example subject="node a2"'
const optionalLabels: readonly Label[] = ["site", "peer", "node"]

function adviceOnValue(
  { label, operator }: Matcher,
  value: string,
  names: KnownNames | undefined,
): readonly (() => string)[] {
  const effect = operator === "=" || operator === "=~" ? "never matches" : "always matches"
  if (value === "")
    return optionalLabels.includes(label) ? [] : [() => `${effect}, because every incident has a ${label}`]
  if (label === "subject") {
    if (!nouns.some((noun) => value.startsWith(`${noun} `)))
      return [() => `${effect}, because ${subjectForm}`]
    const [noun, name = ""] = value.split(" ")
    if (noun !== "node" && noun !== "site") return []
    const isUnknown = valuesOf(noun, names)?.includes(name) === false
    return isUnknown ? [() => `${effect}, because there is no ${noun} ${JSON.stringify(name)}`] : []
  }
  const known = valuesOf(label, names)
  if (known === undefined || known.includes(value)) return []
  if (label === "kind" && knownEntry(value) !== undefined)
    return [() => `${effect}, because ${withoutIncident(value)}`]
  return [
    () => `${effect}, because there is no ${label} ${JSON.stringify(value)}${hintFor(label, value, known)}`,
  ]
}

const nouns = [...new Set(Object.values(catalogue).map(({ noun }) => noun))]

function hintFor(label: Label, value: string, known: readonly string[]): string {
  // All kinds and severities are written in lower case with hyphens.
  const near =
    known.find((each) => each.toLowerCase() === value.toLowerCase()) ??
    nearest(value.toLowerCase().replaceAll("_", "-"), known)
  return near === undefined ? "" : `; did you mean ${label}="${near}"?`
}

const severities = ["critical", "warning", "info"]
const incidentKinds = Object.keys(catalogue).filter((kind) => isIncident(knownEntry(kind)))

function possibleValues(label: Label, names: KnownNames | undefined): readonly string[] | undefined {
  const known = valuesOf(label, names)
  return known && optionalLabels.includes(label) ? [...known, ""] : known
}

/** All names that a label can have; `undefined` if they are not known. */
function valuesOf(label: Label, names: KnownNames | undefined): readonly string[] | undefined {
  switch (label) {
    case "severity":
      return severities
    case "kind":
      return incidentKinds
    case "cluster":
      return names && [names.cluster]
    case "site":
      return names?.sites
    case "node":
      return names?.nodes
    case "peer":
      return names && [...names.sites, ...names.nodes]
    case "subject":
      return undefined
  }
}

function isIncident(entry: CatalogueEntry | undefined): boolean {
  return entry?.effect === "opens" || entry?.effect === "happens"
}

/** Why a known kind of event has no incident, and which kind is probably meant. */
function withoutIncident(kind: string): string {
  const entry = knownEntry(kind)
  if (entry?.effect !== "ends") return `${kind} is only recorded and opens no incident`
  return `${kind} ends an incident and opens none; did you mean ${entry.ends.join(" or ")}?`
}

/** Routes that follow one that matches every incident. */
function unreachableRoutes({ route }: AlertRules): readonly Finding[] {
  const last = route.findIndex((each) => each.match.length === 0 && !each.continue)
  if (last < 0 || last === route.length - 1) return []
  const message = `is never used, because route[${last}] matches every incident; put it before that route`
  return route.slice(last + 1).map((_, index) => finding(["route", last + 1 + index], message))
}

export function adviceOnReceiver(receiver: Receiver, policy: TargetPolicy): readonly string[] {
  const shared = "rate-limits by IP address, and a witness on Cloudflare shares its IP address with others"
  switch (receiver.kind) {
    case "ntfy":
      return policy === "public" &&
        isAt(receiver.url, "ntfy.sh") &&
        (receiver.token ?? receiver.password) === undefined
        ? [
            `ntfy.sh ${shared}, so it refuses most notifications; use your own server or a paid account's token`,
          ]
        : []
    case "webhook":
      return (receiver.secret ?? receiver.password) === undefined
        ? [
            "requests are not signed, so anyone who knows the URL can forge them; set secret, or username and password",
          ]
        : []
    case "discord":
      return policy === "public"
        ? [`Discord ${shared}, so it may refuse notifications; add a receiver of another kind`]
        : []
    case "opsgenie":
      return isAt(receiver.url, "opsgenie.com")
        ? [
            "Opsgenie shuts down on 5 April 2027; after migrating to Jira Service Management, set " +
              'url = "https://api.atlassian.com/jsm/ops/integration" and the api_key of an API integration there',
          ]
        : []
    case "teams":
      return isAt(receiver.url, "logic.azure.com") || isAt(receiver.url, "webhook.office.com")
        ? ["Microsoft has retired this address; copy the URL of the workflow again, or create a workflow"]
        : []
    default:
      return []
  }
}

function isAt(url: string, domain: string): boolean {
  const { hostname } = new URL(url)
  return hostname === domain || hostname.endsWith(`.${domain}`)
}
