/** The parts of the operator API's answers that commands rely on (SPEC W26.5). Other fields are allowed. */
import * as v from "valibot"
import { err, ok, type Result } from "../../../protocol/result.ts"
import { nameSchema, severitySchema, siteSchema } from "../../../protocol/witness/schemas.ts"

/** Returns the answer itself, so that `--json` keeps the fields of a newer witness. */
export function checkAnswer<T>(schema: v.GenericSchema<unknown, T>, answer: unknown): Result<T, string> {
  const { issues } = v.safeParse(schema, answer, { abortEarly: true })
  if (issues === undefined) return ok(answer as T)
  const part = v.getDotPath(issues[0]) ?? "its content"
  return err(`the witness's answer cannot be used: ${part} is missing or invalid; check its URL and version`)
}

const text = v.string()
const texts = v.array(text)
const count = v.number()
const word = v.pipe(text, v.regex(/^[\w:.-]{1,128}$/))
/** Within the range of `Date`. */
const time = v.pipe(v.number(), v.minValue(-8e15), v.maxValue(8e15))
/** Missing from older witnesses. */
const warnings = v.optional(texts)

const incident = v.object({
  id: word,
  state: word,
  severity: word,
  title: text,
  count,
  since_ms: time,
  opened_at_ms: v.optional(time),
  acknowledged_by: v.exactOptional(text),
})
export type IncidentAnswer = v.InferOutput<typeof incident>

const delivery = v.object({
  id: text,
  receiver: text,
  action: word,
  state: word,
  at_ms: time,
  repeat: count,
  escalation: count,
  incidents: v.pipe(v.array(v.object({ title: text })), v.readonly()),
  attempts: count,
  reason: text,
  posted_at_ms: time,
  next_at_ms: v.optional(time),
  log: v.array(v.object({ at_ms: time, ms: count, reason: text })),
})
export type DeliveryAnswer = v.InferOutput<typeof delivery>

const silence = v.object({
  id: text,
  kind: v.picklist(["silence", "maintenance"]),
  state: word,
  match: texts,
  author: text,
  reason: text,
  starts_at_ms: time,
  ends_at_ms: time,
  warnings,
})
export type SilenceAnswer = v.InferOutput<typeof silence>

const event = v.object({
  id: text,
  kind: word,
  subject: text,
  severity: severitySchema,
  detail: text,
  at_ms: time,
  site: v.exactOptional(siteSchema),
  node: v.exactOptional(text),
  running: v.optional(v.object({ on: text, at_ms: time })),
})
const remark = { receiver: v.exactOptional(text), text }
const next = v.optional(v.pipe(text, v.regex(/^[ -~]{0,256}$/)))

export const answers = {
  incidents: v.object({ incidents: v.array(incident) }),
  story: v.object({
    ...incident.entries,
    detail: text,
    kind: word,
    subject: text,
    resolved_at_ms: v.exactOptional(time),
    acknowledged_at_ms: v.exactOptional(time),
    flapping: v.boolean(),
    now: v.array(v.object({ ...remark, look_again_at_ms: v.optional(time) })),
    history: v.array(v.object({ ...remark, at_ms: time })),
    deliveries: v.array(delivery),
  }),
  silence,
  silences: v.object({ silences: v.array(silence) }),
  deliveries: v.object({ deliveries: v.array(delivery) }),
  replayed: v.object({ replayed: texts }),
  tested: v.object({
    receiver: text,
    attempts: v.array(v.object({ action: word, outcome: word, reason: text, ms: count })),
  }),
  rules: v.object({
    receivers: v.array(v.object({ name: text, kind: text })),
    routes: count,
    stored: v.boolean(),
    warnings,
  }),
  added: v.object({
    name: word,
    kind: word,
    change: v.picklist(["added", "updated", "unchanged"]),
    routed: v.boolean(),
    warnings: texts,
  }),
  removed: v.object({ name: text, changed: v.boolean(), receivers: texts, warnings: texts }),
  events: v.object({ events: v.array(event), next }),
  recordedEvents: v.object({ events: v.array(v.object({ ...event.entries, recorded_at_ms: time })), next }),
  invitations: v.object({
    invitations: v.array(v.object({ id: word, cluster: v.optional(nameSchema), expires_at_ms: time })),
  }),
  cluster: v.object({
    configuration: v.object({
      tickets: v.exactOptional(texts),
      nodes: v.array(v.object({ node: count, name: v.optional(text) })),
    }),
    leases: v.array(v.object({ name: text, holder: v.optional(v.object({ site: v.optional(text) })) })),
    sites: v.array(v.object({ site: text, state: word, assumed: v.optional(v.boolean()) })),
    nodes: v.array(v.object({ node: count, site: text, state: word })),
    services: v.array(
      v.object({ name: text, state: word, owner: v.optional(count), site: v.optional(text) }),
    ),
    events: v.array(event),
  }),
}
