/**
 * The response schemas of the witness's API. The OpenAPI document describes them, and the tests of
 * the Worker compare every response against them.
 */
import * as v from "valibot"
import { outcomes, verdictStates } from "../../../protocol/verdict.ts"

const time = v.pipe(v.number(), v.integer(), v.description("Milliseconds since 1970"))
const count = v.pipe(v.number(), v.integer())
const text = v.string()
const severity = v.picklist(["info", "warning", "critical"])
const next = v.optional(
  v.pipe(text, v.description("The `after` value for the next page; absent on the last page")),
)

const incidentEntries = {
  id: text,
  state: v.picklist(["pending", "open", "clearing", "acknowledged", "resolved"]),
  kind: text,
  severity,
  subject: text,
  title: text,
  detail: text,
  site: v.optional(text),
  node: v.optional(text),
  count,
  since_ms: time,
  opened_at_ms: v.optional(time),
  resolved_at_ms: v.optional(time),
  acknowledged_by: v.optional(text),
  acknowledged_at_ms: v.optional(time),
}
const Incident = v.strictObject(incidentEntries)

const Delivery = v.strictObject({
  id: text,
  state: v.picklist(["pending", "delivered", "dead", "dropped"]),
  receiver: text,
  action: v.picklist(["trigger", "update", "acknowledge", "resolve"]),
  repeat: count,
  escalation: count,
  at_ms: time,
  incidents: v.array(v.strictObject({ id: text, title: text, state: text })),
  omitted: count,
  attempts: count,
  reason: text,
  posted_at_ms: time,
  next_at_ms: v.optional(time),
  log: v.array(v.strictObject({ at_ms: time, ms: v.number(), status: v.optional(count), reason: text })),
})

const ExplainedIncident = v.strictObject({
  ...incidentEntries,
  flapping: v.boolean(),
  now: v.array(
    v.strictObject({
      text,
      receiver: v.optional(text),
      escalation: v.optional(count),
      group: v.optional(text),
      look_again_at_ms: v.optional(time),
      told_at_ms: v.optional(time),
    }),
  ),
  history: v.array(v.strictObject({ at_ms: time, receiver: v.optional(text), text })),
  deliveries: v.array(Delivery),
})

const silenceEntries = {
  id: text,
  kind: v.picklist(["silence", "maintenance"]),
  match: v.array(text),
  author: text,
  reason: text,
  state: v.picklist(["planned", "active", "over"]),
  starts_at_ms: time,
  ends_at_ms: time,
}
const Silence = v.strictObject(silenceEntries)

const Event = v.strictObject({
  id: text,
  kind: text,
  subject: text,
  severity,
  detail: text,
  site: v.optional(text),
  peer: v.optional(text),
  node: v.optional(text),
  cause: v.optional(text),
  running: v.optional(v.strictObject({ on: text, at_ms: time })),
  at_ms: time,
  recorded_at_ms: time,
})

const credentialEntries = {
  id: text,
  name: text,
  scope: v.picklist(["read", "operate", "admin"]),
  created_at_ms: time,
  expires_at_ms: v.optional(time),
}
const Credential = v.strictObject(credentialEntries)

const placeEntries = {
  location: v.optional(v.pipe(text, v.description("The requested region"))),
  jurisdiction: v.optional(text),
  near: v.optional(
    v.pipe(text, v.description("Airport code of the data centre from which the object was created")),
  ),
}

const Lease = v.strictObject({
  name: text,
  holder: v.optional(v.looseObject({ kind: v.picklist(["view", "site"]) })),
  epoch: count,
  seq: count,
  ttl_ms: v.number(),
  released_epoch: count,
})

const outcome = v.picklist(outcomes)

const Verdict = v.strictObject({
  state: v.picklist([...verdictStates, "unknown"]),
  problems: v.array(
    v.strictObject({
      id: v.optional(text),
      text,
      fix: v.optional(text),
      commands: v.optional(v.array(text)),
    }),
  ),
  next_failure: v.strictObject({
    outcome,
    text,
    details: v.array(text),
  }),
  standby_site: v.array(text),
  virtual_ips: v.optional(
    v.pipe(
      v.array(v.strictObject({ service: text, addresses: v.array(text) })),
      v.description(
        "In the verdict of a site: the current addresses of services whose addresses depend on their node",
      ),
    ),
  ),
  corosync: v.optional(v.boolean()),
  nodes: v.pipe(v.array(text), v.description("The nodes that reported the verdict")),
  age_ms: v.optional(v.pipe(v.number(), v.description("An upper bound. Missing without a recent report."))),
})

const Cluster = v.strictObject({
  cluster: text,
  verdict: Verdict,
  witness: text,
  configuration: v.looseObject({ version: count, checksum: text, sites: v.array(text) }),
  leases: v.array(Lease),
  sites: v.array(
    v.strictObject({
      site: text,
      state: text,
      last_heard_at_ms: v.optional(time),
      assumed: v.optional(v.boolean()),
      verdict: Verdict,
    }),
  ),
  nodes: v.array(
    v.strictObject({
      node: count,
      site: text,
      state: text,
      last_heard_at_ms: v.optional(time),
      incarnation: v.optional(count),
      counter: v.optional(count),
    }),
  ),
  services: v.array(
    v.strictObject({ name: text, state: text, owner: v.optional(count), site: v.optional(text) }),
  ),
  quota: v.strictObject({
    percent: v.number(),
    rows_written: count,
    rows_read: count,
    posts: count,
    calls: count,
    reported_events: count,
    interval_ms: v.number(),
  }),
  events: v.array(Event),
  incidents: v.array(Incident),
  deliveries: v.array(Delivery),
})

const warnings = v.array(v.pipe(text, v.description("A warning about a likely mistake")))

const TakenRules = v.strictObject({
  receivers: v.array(v.strictObject({ name: text, kind: text })),
  routes: count,
  stored: v.boolean(),
  changed: v.boolean(),
  warnings,
})

const PostedReply = v.union([
  text,
  v.strictObject({ error: v.strictObject({ reason: text, message: text }) }),
])

/** Schemas with a name of their own in generated clients. */
export const named = {
  Incident,
  ExplainedIncident,
  Delivery,
  Silence,
  Event,
  Credential,
  Lease,
  Verdict,
  Cluster,
  TakenRules,
}

const invitationEntries = { id: text, cluster: v.optional(text), created_at_ms: time, expires_at_ms: time }

const reach = v.strictObject({
  clusters: v.array(text),
  invitation: v.optional(v.pipe(v.strictObject(invitationEntries), v.description("Only while it is unused"))),
})

const replayed = v.strictObject({ replayed: v.array(text) })

const usageFields = { requests: count, rows_read: count, rows_written: count }

/** By the id of the operation. */
export const answers: Readonly<Record<string, v.GenericSchema>> = {
  getHealth: v.strictObject({ status: v.literal("ok") }),
  getWitness: v.strictObject({
    public_key: text,
    keys: v.pipe(
      v.array(text),
      v.description("The list of all witness keys, newest last, signed with each key"),
    ),
  }),
  showUsage: v.strictObject({
    plan: v.pipe(v.picklist(["free", "paid", "none"]), v.description("Only `free` has the other fields")),
    percent: v.optional(v.pipe(v.number(), v.description("Of the limit that is nearest"))),
    used: v.optional(v.strictObject(usageFields)),
    limits: v.optional(v.strictObject(usageFields)),
    runs_out_at_ms: v.optional(v.pipe(count, v.description("Missing if the quota lasts at the recent rate"))),
    resets_at_ms: v.optional(count),
    clusters: v.optional(v.array(v.strictObject({ cluster: text, ...usageFields }))),
  }),
  listKeyUse: v.strictObject({
    public_keys: v.array(text),
    clusters: v.array(
      v.strictObject({
        cluster: text,
        nodes: v.pipe(v.array(text), v.description("Nodes that have not confirmed the next key")),
        receivers: v.pipe(
          v.boolean(),
          v.description("The secrets of its alert receivers are encrypted with the old key"),
        ),
      }),
    ),
    next,
  }),
  listClusters: reach,
  redeemInvitation: v.strictObject({ credential: text }),
  acceptInvitation: reach,
  createInvitation: v.strictObject({
    ...invitationEntries,
    credential: v.pipe(text, v.description("The secret, which is never shown again")),
  }),
  listInvitations: v.strictObject({ invitations: v.array(v.strictObject(invitationEntries)) }),
  revokeInvitation: v.strictObject({ revoked: text, cluster: v.optional(text), changed: v.boolean() }),
  postSummaries: v.strictObject({ replies: v.array(PostedReply) }),
  getCluster: Cluster,
  getMetrics: text,
  registerCluster: v.strictObject({
    cluster: text,
    witness: text,
    public_key: text,
    created: v.boolean(),
    ...placeEntries,
  }),
  deleteCluster: v.strictObject({ cluster: text, deleted: v.literal(true) }),
  moveCluster: v.strictObject({ cluster: text, moved: v.literal(true), ...placeEntries }),
  listEvents: v.strictObject({ events: v.array(Event), next }),
  listIncidents: v.strictObject({ incidents: v.array(Incident), next }),
  getIncident: ExplainedIncident,
  acknowledgeIncident: ExplainedIncident,
  resolveIncident: ExplainedIncident,
  listSilences: v.strictObject({ silences: v.array(Silence), next }),
  createSilence: v.strictObject({ ...silenceEntries, warnings }),
  endSilence: Silence,
  getRules: v.strictObject({
    rules: v.looseObject({}),
    receivers: v.array(v.looseObject({ name: text, kind: text, failing: v.optional(v.any()) })),
    heartbeat: v.optional(v.strictObject({ origin: text, every_ms: v.number(), method: v.optional(text) })),
  }),
  replaceRules: TakenRules,
  checkRules: TakenRules,
  listAlertEvents: v.strictObject({ events: v.array(Event), next }),
  addReceiver: v.strictObject({
    name: text,
    kind: text,
    change: v.picklist(["added", "updated", "unchanged"]),
    routed: v.boolean(),
    warnings,
  }),
  removeReceiver: v.strictObject({ name: text, changed: v.boolean(), receivers: v.array(text), warnings }),
  testReceiver: v.strictObject({
    receiver: text,
    attempts: v.array(
      v.strictObject({
        action: text,
        outcome: text,
        status: v.optional(count),
        reason: text,
        ms: v.number(),
      }),
    ),
  }),
  listDeliveries: v.strictObject({ deliveries: v.array(Delivery), next }),
  replayDelivery: replayed,
  replayDeadDeliveries: replayed,
  listCredentials: v.strictObject({ credentials: v.array(Credential), next }),
  createCredential: v.strictObject({
    ...credentialEntries,
    credential: v.pipe(text, v.description("The credential itself, which is never shown again")),
  }),
  revokeCredential: v.strictObject({ revoked: text }),
  listChanges: v.strictObject({
    changes: v.array(v.strictObject({ at_ms: time, id: text, by: text, what: text, subject: text })),
    next,
  }),
  revokeNodeKey: v.strictObject({ node: count, revoked_key: text }),
}
