/**
 * The operator's HTTP API as data: every route with its scope, its parameters, the schema of its body and the
 * command it sends to the cluster's object. `index.ts` serves these routes, and `openapi.json` is generated
 * from them.
 */
import * as v from "valibot"
import {
  type AlertCommand,
  actionSchema,
  replaySchema,
  settingsSchema,
  silenceSchema,
} from "../alert-service/commands.ts"
import { type AdminCommand, credentialSchema } from "../common/admin-commands.ts"
import type { PageQuery } from "../common/page.ts"
import type { Scope } from "../common/scopes.ts"

export type ApiCommand =
  | { readonly to: "alerts"; readonly command: AlertCommand }
  | { readonly to: "administration"; readonly command: AdminCommand }

export interface ApiRequest {
  /** Path parameters. */
  readonly path: Readonly<Record<string, string>>
  readonly query: Readonly<Record<string, string>>
  /** JSON that the schema accepted, or TOML as text. */
  readonly body: unknown
}

/** A query parameter as OpenAPI describes it. */
export interface QueryParameter {
  readonly description: string
  readonly schema: object
}

export interface ApiRoute {
  /** The name that generated clients use. */
  readonly id: string
  readonly method: "get" | "post" | "put" | "delete"
  /** Relative to `/v1/clusters/{cluster}`, with parameters as `{name}`. */
  readonly path: string
  readonly scope: Scope
  readonly summary: string
  readonly query?: Readonly<Record<string, QueryParameter>>
  readonly body?: { readonly kind: "json"; readonly schema: v.GenericSchema } | { readonly kind: "toml" }
  readonly command: (request: ApiRequest) => ApiCommand
}

/** The free plan allows 10 ms of CPU time per request, and 500 events take 5 ms. */
const limitMax = 500

const word = (description: string, ...words: readonly string[]): QueryParameter => ({
  description,
  schema: { type: "string", enum: words },
})

/** The parameters of a list. Without `limit`, a list that is always short is returned in full. */
export function pageParameters(largest: number, usual = 100): Readonly<Record<string, QueryParameter>> {
  return {
    after: {
      description: "The `next` value of the previous page; omit it for the first page",
      schema: { type: "string" },
    },
    limit: {
      description: "Maximum number of results",
      schema: { type: "integer", minimum: 1, maximum: largest, default: usual },
    },
  }
}

const alerts = (command: AlertCommand): ApiCommand => ({ to: "alerts", command })
const administration = (command: AdminCommand): ApiCommand => ({ to: "administration", command })

export const apiRoutes: readonly ApiRoute[] = [
  {
    id: "listIncidents",
    method: "get",
    path: "/alerts/incidents",
    scope: "read",
    summary: "Lists incidents that are not resolved; with state=all, also resolved ones",
    query: { state: word("Default: `live`", "live", "all"), ...pageParameters(limitMax) },
    command: ({ query }) =>
      alerts({
        kind: "list-incidents",
        state: query.state === "all" ? "all" : "live",
        ...pageOf(query),
      }),
  },
  {
    id: "getIncident",
    method: "get",
    path: "/alerts/incidents/{incident}",
    scope: "read",
    summary: "Explains an incident: which receivers were notified, which were not, and why",
    command: ({ path }) => alerts({ kind: "explain", incident: path.incident ?? "" }),
  },
  ...(["acknowledge", "resolve"] as const).map(
    (kind): ApiRoute => ({
      id: `${kind}Incident`,
      method: "post",
      path: `/alerts/incidents/{incident}/${kind}`,
      scope: "operate",
      summary:
        kind === "acknowledge"
          ? "Acknowledges an incident: stops repeats and escalation"
          : "Resolves an incident manually",
      body: { kind: "json", schema: actionSchema },
      command: ({ path, body }) =>
        alerts({ kind, incident: path.incident ?? "", by: v.parse(actionSchema, body).by }),
    }),
  ),
  {
    id: "listSilences",
    method: "get",
    path: "/alerts/silences",
    scope: "read",
    summary: "Lists silences and maintenance windows, including those that ended in the last week",
    query: pageParameters(limitMax, limitMax),
    command: ({ query }) => alerts({ kind: "list-silences", ...pageOf(query, limitMax, limitMax) }),
  },
  {
    id: "createSilence",
    method: "post",
    path: "/alerts/silences",
    scope: "operate",
    summary: "Creates a silence or a maintenance window for the matching incidents",
    body: { kind: "json", schema: silenceSchema },
    command: ({ body }) => alerts({ kind: "silence", silence: v.parse(silenceSchema, body) }),
  },
  {
    id: "endSilence",
    method: "delete",
    path: "/alerts/silences/{silence}",
    scope: "operate",
    summary: "Ends a silence now",
    command: ({ path }) => alerts({ kind: "end-silence", id: path.silence ?? "" }),
  },
  {
    id: "getRules",
    method: "get",
    path: "/alerts/rules",
    scope: "read",
    summary: "Shows the alert rules, with only the last characters of secrets",
    command: () => alerts({ kind: "show-rules" }),
  },
  {
    id: "replaceRules",
    method: "put",
    path: "/alerts/rules",
    scope: "admin",
    summary: "Replaces the alert rules, including the receivers",
    body: { kind: "toml" },
    command: ({ body }) => alerts({ kind: "replace-rules", text: String(body) }),
  },
  {
    id: "checkRules",
    method: "post",
    path: "/alerts/rules/check",
    scope: "read",
    summary: "Checks alert rules and lists their errors by line; stores nothing",
    body: { kind: "toml" },
    command: ({ body }) => alerts({ kind: "check-rules", text: String(body) }),
  },
  {
    id: "listAlertEvents",
    method: "get",
    path: "/alerts/events",
    scope: "read",
    summary: "Lists the events of the last seven days by id, for example to test new rules against them",
    query: pageParameters(limitMax),
    command: ({ query }) => alerts({ kind: "list-events", ...pageOf(query) }),
  },
  {
    id: "addReceiver",
    method: "post",
    path: "/alerts/receivers",
    scope: "admin",
    summary: "Adds a receiver to the alert rules, or updates the one with the same name or destination",
    body: { kind: "json", schema: settingsSchema },
    command: ({ body }) => alerts({ kind: "add-receiver", settings: v.parse(settingsSchema, body) }),
  },
  {
    id: "removeReceiver",
    method: "delete",
    path: "/alerts/receivers/{receiver}",
    scope: "admin",
    summary: "Removes a receiver from the alert rules, if they have it, and resolves its open alerts",
    command: ({ path }) => alerts({ kind: "remove-receiver", receiver: path.receiver ?? "" }),
  },
  {
    id: "testReceiver",
    method: "post",
    path: "/alerts/receivers/{receiver}/test",
    scope: "operate",
    summary: "Sends a test notification, then resolves it, and returns both results",
    command: ({ path }) => alerts({ kind: "test", receiver: path.receiver ?? "" }),
  },
  {
    id: "listDeliveries",
    method: "get",
    path: "/alerts/deliveries",
    scope: "read",
    summary: "Lists notifications with their delivery attempts, newest first",
    query: {
      state: word("Default: all states", "pending", "delivered", "dead", "dropped"),
      ...pageParameters(limitMax),
    },
    command: ({ query }) => alerts({ kind: "list-deliveries", state: query.state ?? "", ...pageOf(query) }),
  },
  {
    id: "replayDelivery",
    method: "post",
    path: "/alerts/deliveries/{delivery}/replay",
    scope: "operate",
    summary: "Resends a notification",
    command: ({ path }) => alerts({ kind: "replay", id: path.delivery ?? "" }),
  },
  {
    id: "replayDeadDeliveries",
    method: "post",
    path: "/alerts/deliveries/replay",
    scope: "operate",
    summary: "Resends a receiver's dead letters: all notifications that could not be delivered",
    body: { kind: "json", schema: replaySchema },
    command: ({ body }) => alerts({ kind: "replay-dead", receiver: v.parse(replaySchema, body).receiver }),
  },
  {
    id: "listCredentials",
    method: "get",
    path: "/credentials",
    scope: "admin",
    summary: "Lists the cluster's credentials without their secrets",
    query: pageParameters(limitMax, limitMax),
    command: ({ query }) =>
      administration({ kind: "list-credentials", ...pageOf(query, limitMax, limitMax) }),
  },
  {
    id: "listChanges",
    method: "get",
    path: "/changes",
    scope: "read",
    summary: "Lists who changed what at the witness, newest first",
    query: pageParameters(limitMax),
    command: ({ query }) => administration({ kind: "list-changes", ...pageOf(query) }),
  },
  {
    id: "createCredential",
    method: "post",
    path: "/credentials",
    scope: "admin",
    summary: "Creates a credential; only this response contains its secret",
    body: { kind: "json", schema: credentialSchema },
    command: ({ body }) =>
      administration({ kind: "create-credential", credential: v.parse(credentialSchema, body) }),
  },
  {
    id: "revokeCredential",
    method: "delete",
    path: "/credentials/{credential}",
    scope: "admin",
    summary: "Revokes a credential",
    command: ({ path }) => administration({ kind: "revoke-credential", id: path.credential ?? "" }),
  },
  {
    id: "revokeNodeKey",
    method: "post",
    path: "/nodes/{node}/revoke",
    scope: "admin",
    summary: "Revokes the node's current key: documents signed with it are refused from then on",
    command: ({ path }) => administration({ kind: "revoke-node", node: Number(path.node) }),
  },
]

/** A limit that is not a number is replaced by the default; one that is out of range is clamped. */
export function pageOf(
  { after = "", limit }: ApiRequest["query"],
  largest = limitMax,
  usual = 100,
): PageQuery {
  return { after, limit: Math.min(Math.max(Math.trunc(Number(limit ?? usual)) || usual, 1), largest) }
}
