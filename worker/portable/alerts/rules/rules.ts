/**
 * Reads the alert rules of a cluster: one TOML document that defines which receivers get which notifications,
 * and when. Every error is reported with its line. The document contains the receivers with their secrets,
 * which are stored separately and encrypted.
 *
 *   [[receiver]]     name, kind and the settings of that kind
 *   [[route]]        matchers, receivers, grouping and times; the first match wins, unless it has `continue`
 *   [[escalation]]   steps that add receivers until an operator acknowledges
 *   [[inhibit]]      incidents that are not sent while another one is open
 *   [[time]]         named times of the week, for routes
 *   [kind.<name>]    severity, and the times before an incident of this kind opens and is resolved
 *   [heartbeat]      a URL that receives heartbeats from the witness as long as it works
 *
 * A document with one receiver is enough. All incidents of severity warning and above then go to all
 * receivers.
 */
import * as v from "valibot"
import { type ConfigPath, dotted, nearest } from "../../../../protocol/configuration/errors.ts"
import { type LocatedError, readToml, withPlaces } from "../../../../protocol/configuration/toml/toml.ts"
import { catalogue, knownEntry } from "../../../../protocol/events/catalogue.ts"
import { listOf } from "../../../../protocol/list.ts"
import { attempt, err, ok, type Result } from "../../../../protocol/result.ts"
import { millis } from "../../../../protocol/units.ts"
import { severitySchema } from "../../../../protocol/witness/schemas.ts"
import { nameSetting } from "../receivers/kind.ts"
import { type Receiver, receiverSchema } from "../receivers/receiver.ts"
import { mailTarget, type TargetPolicy, webhookTarget } from "../target.ts"
import { adviceOn, type KnownNames } from "./advice.ts"
import { parseMatcher } from "./matchers.ts"
import { messageOf, tableOf } from "./schema-messages.ts"

/** 32 receivers and 64 routes with their matchers take only about 20 KB. */
export const rulesBytesMax = 65_536
/** Parsing twice as many would exceed the free plan's 10 ms of CPU time per request. */
export const rulesPartsMax = 5_000
export const listMax = 64
export const receiversMax = 32
const dayMs = 86_400_000
const units = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: dayMs } as const

/** `30s`, `5m`, `4h`, `7d`, as in Alertmanager; at most 30 days. */
const durationSchema = v.pipe(
  v.string('expected a duration, for example "30s", "5m" or "4h"'),
  v.regex(/^\d{1,7}(ms|s|m|h|d)$/, 'expected a duration, for example "30s", "5m" or "4h"'),
  v.transform((text) => {
    const unit = text.replace(/^\d+/, "") as keyof typeof units
    return Number.parseInt(text, 10) * units[unit]
  }),
  v.maxValue(30 * dayMs, "longer than 30 days; use a shorter duration"),
  v.transform(millis),
)
const matcherSchema = v.pipe(
  v.string(),
  v.rawTransform(({ dataset, addIssue, NEVER }) => {
    const parsed = parseMatcher(dataset.value)
    if (parsed.kind === "ok") return parsed.value
    addIssue({ message: parsed.error })
    return NEVER
  }),
)
export const matchersSchema = listOf(matcherSchema, 16)
const namesSchema = listOf(nameSetting, listMax)
const groupSchema = v.array(v.picklist(["kind", "severity", "site", "node", "subject"]))
const clockSchema = v.pipe(
  v.string(),
  v.regex(/^([01]\d|2[0-3]):[0-5]\d$|^24:00$/, "expected a time of day, for example 08:30"),
  v.transform((text) => Number(text.slice(0, 2)) * 60 + Number(text.slice(3))),
)
const days = ["sun", "mon", "tue", "wed", "thu", "fri", "sat"] as const

const timingEntries = {
  group_by: v.optional(groupSchema),
  group_wait: v.optional(durationSchema),
  group_interval: v.optional(durationSchema),
  repeat_interval: v.optional(durationSchema),
}
const routeSchema = tableOf({
  match: v.optional(matchersSchema, []),
  receivers: namesSchema,
  continue: v.optional(v.boolean(), false),
  escalation: v.optional(nameSetting),
  active: v.optional(namesSchema),
  muted: v.optional(namesSchema),
  ...timingEntries,
})
const escalationSchema = tableOf({
  name: nameSetting,
  step: v.pipe(
    listOf(
      tableOf({
        after: durationSchema,
        receivers: v.pipe(namesSchema, v.minLength(1, "expected at least one receiver")),
      }),
      8,
    ),
    v.minLength(1, "expected at least one step"),
  ),
})
const inhibitSchema = tableOf({
  source: matchersSchema,
  target: matchersSchema,
  equal: v.optional(v.array(v.picklist(["site", "node", "subject", "severity", "kind"])), []),
})
const timeSchema = tableOf({
  name: nameSetting,
  days: v.optional(v.array(v.picklist(days)), () => [...days]),
  from: v.optional(clockSchema, "00:00"),
  to: v.optional(clockSchema, "24:00"),
  zone: v.optional(v.pipe(v.string(), v.check(isZone, "not a time zone; example: Europe/Berlin")), "UTC"),
})
const kindSchema = tableOf({
  severity: v.optional(severitySchema),
  for: v.optional(durationSchema),
  clear: v.optional(durationSchema),
  planned: v.optional(durationSchema),
})
const urlSchema = v.pipe(v.string(), v.maxLength(2_048))

const documentSchema = tableOf({
  ...timingEntries,
  receiver: v.optional(listOf(receiverSchema, receiversMax), []),
  route: v.optional(listOf(routeSchema, listMax), []),
  escalation: v.optional(listOf(escalationSchema, listMax), []),
  inhibit: v.optional(listOf(inhibitSchema, listMax), []),
  time: v.optional(listOf(timeSchema, listMax), []),
  kind: v.optional(v.record(v.string(), kindSchema), {}),
  heartbeat: v.optional(
    tableOf({
      url: urlSchema,
      every: v.optional(durationSchema, "60s"),
      method: v.optional(v.picklist(["GET", "POST"])),
    }),
  ),
})

/** The document without its secrets. The router needs only the names of the receivers. */
export type AlertRules = Omit<v.InferOutput<typeof documentSchema>, "receiver" | "heartbeat"> & {
  readonly receiver: readonly { readonly name: string }[]
}

/** The part of the document that contains secrets. */
export interface AlertSecrets {
  readonly receivers: readonly Receiver[]
  /** Old settings that still have resolutions to deliver (`outbox/former.ts`). */
  readonly former?: readonly Receiver[]
  readonly heartbeat: v.InferOutput<typeof documentSchema>["heartbeat"]
}

export interface RulesDocument {
  readonly rules: AlertRules
  readonly secrets: AlertSecrets
  /** Settings that are valid but probably mistakes (`advice.ts`), in document order. */
  readonly warnings: readonly LocatedError[]
}

export type Route = AlertRules["route"][number]
export type NamedTime = AlertRules["time"][number]

/** Defaults for routes. The wait lets an incident about a site replace the incidents about its nodes. */
export const defaultTimings = {
  group_by: ["kind", "site"],
  group_wait: millis(10_000),
  group_interval: millis(300_000),
  repeat_interval: millis(14_400_000),
} as const

export const noRules: AlertRules = v.parse(documentSchema, {})
export const noSecrets: AlertSecrets = { receivers: [], heartbeat: undefined }

/**
 * Returns all errors at once, in document order. Never throws. If `names` is given, unknown names cause
 * warnings.
 */
export function parseRules(
  text: string,
  policy: TargetPolicy,
  names?: KnownNames,
  partsMax = rulesPartsMax,
): Result<RulesDocument, readonly LocatedError[]> {
  if (text.length > rulesBytesMax)
    return err([{ line: 1, column: 1, key: "", message: `longer than ${rulesBytesMax} characters` }])
  const toml = readToml(text, partsMax)
  if (toml.kind === "error") return err([{ ...toml.error, key: "" }])
  const { places } = toml.value
  // valibot accepts only objects with the usual prototype.
  const parsed = v.safeParse(documentSchema, structuredClone(toml.value.plain), { message: messageOf })
  const problems = parsed.success ? contradictions(parsed.output, policy) : parsed.issues.map(problemOf)
  if (!parsed.success || problems.length > 0) return err(withPlaces(problems, places))
  const { rules, secrets } = splitSecrets(parsed.output)
  const advice = adviceOn(rules, secrets.receivers, { policy, names })
  return ok({ rules, secrets, warnings: withPlaces(advice, places) })
}

/** Reads the settings of one receiver. Each error starts with its key. Never throws. */
export function parseReceiver(settings: object, policy: TargetPolicy): Result<Receiver, readonly string[]> {
  const parsed = v.safeParse(receiverSchema, settings, { message: messageOf })
  const problems = parsed.success ? refused(["url"], parsed.output, policy) : parsed.issues.map(problemOf)
  if (parsed.success && problems.length === 0) return ok(parsed.output)
  return err(
    problems.map(({ path, message }) => (path.length === 0 ? message : `${dotted(path)}: ${message}`)),
  )
}

export function formatRulesError({ line, column, key, message }: LocatedError): string {
  return `${line}:${column}: ${key === "" ? "" : `${key}: `}${message}`
}

type Document = v.InferOutput<typeof documentSchema>

function splitSecrets({ receiver, heartbeat, ...rest }: Document): Pick<RulesDocument, "rules" | "secrets"> {
  const rules = { ...rest, receiver: receiver.map(({ name }) => ({ name })) }
  return { rules, secrets: { receivers: receiver, heartbeat } }
}

interface Problem {
  readonly path: ConfigPath
  readonly message: string
}

function problemOf(issue: v.BaseIssue<unknown>): Problem {
  const path = (issue.path ?? []).map(({ key }) => (typeof key === "number" ? key : String(key)))
  return { path, message: issue.message }
}

/** Errors beyond the schema: unknown names, duplicate names, and addresses that are not allowed. */
function contradictions(rules: Document, policy: TargetPolicy): readonly Problem[] {
  const receivers = rules.receiver.map(({ name }) => name)
  const times = rules.time.map(({ name }) => name)
  const escalations = rules.escalation.map(({ name }) => name)
  return [
    ...repeated("receiver", receivers),
    ...repeated("time", times),
    ...repeated("escalation", escalations),
    ...rules.route.flatMap((route, index) => [
      ...unknown(["route", index, "receivers"], "receiver", route.receivers, receivers),
      ...unknown(["route", index, "active"], "time", route.active ?? [], times),
      ...unknown(["route", index, "muted"], "time", route.muted ?? [], times),
      ...(route.escalation === undefined || escalations.includes(route.escalation)
        ? []
        : [
            {
              path: ["route", index, "escalation"],
              message: missing("escalation", route.escalation, escalations),
            },
          ]),
    ]),
    ...rules.escalation.flatMap(({ step }, index) =>
      step.flatMap((each, at) =>
        unknown(["escalation", index, "step", at, "receivers"], "receiver", each.receivers, receivers),
      ),
    ),
    ...Object.keys(rules.kind)
      .filter((kind) => knownEntry(kind) === undefined)
      .map((kind, index) => ({ path: ["kind", kind], message: missingKind(kind, index < suggestionsMax) })),
    ...rules.receiver.flatMap((receiver, index) => refused(["receiver", index, "url"], receiver, policy)),
    ...(rules.heartbeat === undefined ? [] : refused(["heartbeat", "url"], rules.heartbeat, policy)),
  ]
}

function repeated(what: string, names: readonly string[]): readonly Problem[] {
  return names.flatMap((name, index) =>
    names.indexOf(name) === index
      ? []
      : [
          {
            path: [what, index, "name"],
            message: `there is another ${what} named ${name}; rename one of them`,
          },
        ],
  )
}

function unknown(
  path: ConfigPath,
  what: string,
  names: readonly string[],
  known: readonly string[],
): readonly Problem[] {
  return names.flatMap((name, index) =>
    known.includes(name) ? [] : [{ path: [...path, index], message: missing(what, name, known) }],
  )
}

function missing(what: string, name: string, known: readonly string[]): string {
  const names = known.length === 0 ? "" : `use one of ${known.join(", ")}, or `
  return `there is no ${what} ${name}; ${names}add [[${what}]] with name = "${name}"`
}

/** Searching for the nearest name is slow. */
const suggestionsMax = 5

function missingKind(kind: string, suggests: boolean): string {
  const near = suggests ? nearest(kind, Object.keys(catalogue)) : undefined
  return `there is no incident kind ${kind}; ${near === undefined ? "docs/reference/alerts.md lists the kinds" : `did you mean ${near}?`}`
}

function refused(
  path: ConfigPath,
  { kind, url }: { readonly kind?: string; readonly url: string },
  policy: TargetPolicy,
): readonly Problem[] {
  const target = kind === "mail" ? mailTarget(url, policy) : webhookTarget(url, policy)
  return target.kind === "ok" ? [] : [{ path, message: target.error }]
}

function isZone(zone: string): boolean {
  return attempt(() => new Intl.DateTimeFormat("en", { timeZone: zone })) === undefined
}
