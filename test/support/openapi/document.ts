/**
 * The OpenAPI document of the witness's API, generated from the routes and the schemas of the Worker.
 * `npm run openapi` writes it to `worker/openapi.json`, and a test checks that the file is up to date.
 */
import { toJsonSchema } from "@valibot/to-json-schema"
import type * as v from "valibot"
import { jurisdictions, locations } from "../../../protocol/witness/place.ts"
import { documentsPerPostMax } from "../../../protocol/witness/summaries.ts"
import { invitationSchema } from "../../../worker/common/admin-commands.ts"
import { errorAnswer, requestReasons } from "../../../worker/common/errors.ts"
import { type ApiRoute, apiRoutes, pageParameters, type QueryParameter } from "../../../worker/http/api.ts"
import { answers, named } from "./answers.ts"

const clusterPath = "/v1/clusters/{cluster}"

export interface Operation {
  readonly id: string
  readonly method: "get" | "post" | "put" | "delete"
  /** With parameters as `{name}`. */
  readonly path: string
  /** `undefined`: needs no credential. */
  readonly scope: string | undefined
  readonly summary: string
  readonly query?: Readonly<Record<string, QueryParameter>> | undefined
  readonly body?: object | undefined
  /** Statuses of success. */
  readonly successes: readonly number[]
  /** The answer is not JSON. */
  readonly isText?: boolean
}

const json = (schema: object): object => ({ "application/json": { schema } })

const location: QueryParameter = {
  description: Object.entries(locations)
    .map(([region, name]) => `\`${region}\`: ${name}`)
    .join("; "),
  schema: { type: "string", enum: Object.keys(locations) },
}
const jurisdiction: QueryParameter = {
  description: "Refuses the request if the object is not, or would not be, in this jurisdiction",
  schema: { type: "string", enum: jurisdictions },
}

/** Every operation of the Worker. */
export const operations: readonly Operation[] = [
  {
    id: "getHealth",
    method: "get",
    path: "/v1/health",
    scope: undefined,
    summary: "Checks that the Worker responds, without contacting any cluster",
    successes: [200],
  },
  {
    id: "getWitness",
    method: "get",
    path: "/v1/witness",
    scope: undefined,
    summary: "Shows the public key of the witness, which a cluster's configuration needs",
    successes: [200],
  },
  {
    id: "showUsage",
    method: "get",
    path: "/v1/witness/usage",
    scope: "operator",
    summary: "Shows how much of the free plan's daily quota all clusters have used",
    successes: [200],
  },
  {
    id: "listKeyUse",
    method: "get",
    path: "/v1/witness/clusters",
    scope: "operator",
    summary: "Lists the clusters that still need the old witness key: quorumbeat witness key-status",
    query: pageParameters(20, 20),
    successes: [200],
  },
  {
    id: "listClusters",
    method: "get",
    path: "/v1/clusters",
    scope: "admin",
    summary: "Lists the clusters that the operator's credential or an invitation gives access to",
    successes: [200],
  },
  {
    id: "createInvitation",
    method: "post",
    path: "/v1/invitations",
    scope: "operator",
    summary: "Issues the secret of an invitation: quorumbeat witness invite",
    query: {
      once: {
        description: "The secret must be redeemed before it opens anything",
        schema: { type: "string", enum: ["true"] },
      },
    },
    body: json(schemaOf(invitationSchema)),
    successes: [201],
  },
  {
    id: "listInvitations",
    method: "get",
    path: "/v1/invitations",
    scope: "operator",
    summary: "Lists the invitations that are neither used nor expired",
    successes: [200],
  },
  {
    id: "revokeInvitation",
    method: "delete",
    path: "/v1/invitations/{invitation}",
    scope: "operator",
    summary: "Revokes an invitation, and the credential that it has become",
    successes: [200],
  },
  {
    id: "redeemInvitation",
    method: "post",
    path: "/v1/invitation/redeem",
    scope: "admin",
    summary: "Exchanges the secret of an invitation for a new one, once. The same nonce gets the same answer",
    body: json({
      type: "object",
      properties: { nonce: { type: "string", pattern: "^[0-9a-f]{64}$" } },
      required: ["nonce"],
    }),
    successes: [200],
  },
  {
    id: "acceptInvitation",
    method: "post",
    path: "/v1/invitation/accept",
    scope: "admin",
    summary: "Makes an invitation for an existing cluster its credential: quorumbeat witness login",
    successes: [200],
  },
  {
    id: "postSummaries",
    method: "post",
    path: `${clusterPath}/summaries`,
    scope: undefined,
    summary: "For nodes: takes signed documents and returns signed replies, as protocol/SPEC.md describes",
    body: json({
      type: "object",
      properties: {
        documents: { type: "array", items: { type: "string" }, minItems: 1, maxItems: documentsPerPostMax },
        witness_key: { type: "string", description: "The witness key that the sender trusts" },
      },
      required: ["documents"],
    }),
    successes: [200],
  },
  {
    id: "getCluster",
    method: "get",
    path: clusterPath,
    scope: "read",
    summary: "Shows the cluster: leases, sites, nodes, quota, events, incidents, deliveries",
    successes: [200],
  },
  {
    id: "getMetrics",
    method: "get",
    path: `${clusterPath}/metrics`,
    scope: "read",
    summary: "Shows sites, nodes, incidents and deliveries as metrics for Prometheus",
    successes: [200],
    isText: true,
  },
  {
    id: "registerCluster",
    method: "put",
    path: clusterPath,
    scope: "admin",
    summary: "Creates the cluster (201) or replaces its configuration (200): quorumbeat witness register",
    query: { location, jurisdiction },
    body: json({ type: "object" }),
    successes: [200, 201],
  },
  {
    id: "deleteCluster",
    method: "delete",
    path: clusterPath,
    scope: "admin",
    summary: "Deletes the cluster, but keeps the epochs of its leases",
    successes: [200],
  },
  {
    id: "moveCluster",
    method: "post",
    path: `${clusterPath}/move`,
    scope: "admin",
    summary: "Moves the cluster to a new object: quorumbeat witness move",
    query: { location, jurisdiction },
    successes: [200],
  },
  {
    id: "listEvents",
    method: "get",
    path: `${clusterPath}/events`,
    scope: "read",
    summary: "Lists events, newest first",
    query: pageParameters(1_000),
    successes: [200],
  },
  ...apiRoutes.map(
    ({ path, body, ...route }): Operation => ({
      ...route,
      path: `${clusterPath}${path}`,
      body: body && contentOf(body),
      successes: [200],
    }),
  ),
]

/** OpenAPI 3.1. */
export function openApiDocument(): object {
  const paths: Record<string, Record<string, object>> = {}
  for (const operation of operations) {
    paths[operation.path] = { ...paths[operation.path], [operation.method]: describe(operation) }
  }
  return {
    openapi: "3.1.0",
    info: {
      title: "Quorumbeat witness",
      version: "1",
      license: { name: "Apache-2.0", identifier: "Apache-2.0" },
    },
    servers: [
      {
        url: "https://{host}",
        description: "Your deployment",
        variables: { host: { default: "quorumbeat-witness.example.workers.dev" } },
      },
    ],
    security: [{ credential: [] }],
    paths,
    components: {
      securitySchemes: {
        credential: {
          type: "http",
          scheme: "bearer",
          description: "The operator's credential, or a cluster credential with at least `x-scope`",
        },
      },
      schemas: {
        ...Object.fromEntries(Object.entries(named).map(([name, schema]) => [name, schemaOf(schema, name)])),
        Error: {
          type: "object",
          properties: {
            error: {
              type: "object",
              properties: {
                reason: { type: "string", enum: requestReasons },
                message: { type: "string" },
              },
              required: ["reason", "message"],
            },
          },
          required: ["error"],
        },
      },
      responses: Object.fromEntries(errorStatuses.map((status) => [`Error${status}`, errorResponse(status)])),
    },
  }
}

function describe({ id, path, scope, summary, query = {}, body, successes, isText }: Operation): object {
  const named = [...path.matchAll(/\{(\w+)\}/g)].map(([, name]) => {
    return { name, in: "path", required: true, schema: { type: "string" } }
  })
  const asked = Object.entries(query).map(([name, parameter]) => ({ name, in: "query", ...parameter }))
  const answer = answers[id]
  if (answer === undefined) throw new Error(`answers.ts does not say what ${id} answers`)
  const content = isText === true ? { "text/plain": { schema: schemaOf(answer) } } : json(schemaOf(answer))
  const success = { description: "success", content }
  return {
    operationId: id,
    summary,
    ...(scope === undefined ? { security: [] } : { "x-scope": scope }),
    parameters: [...named, ...asked],
    ...(body === undefined ? {} : { requestBody: { required: true, content: body } }),
    responses: {
      ...Object.fromEntries(successes.map((status) => [status, success])),
      ...Object.fromEntries(
        errorStatuses.map((status) => [status, { $ref: `#/components/responses/Error${status}` }]),
      ),
    },
  }
}

/** A client that handles these for one operation handles them for all. */
const errorStatuses = [...new Set(requestReasons.map((reason) => errorAnswer(reason).status))].sort(
  (a, b) => a - b,
)

const errorHeaders: Readonly<Record<number, string>> = {
  401: "WWW-Authenticate",
  405: "Allow",
  429: "Retry-After",
  503: "Retry-After",
}

function errorResponse(status: number): object {
  const reasons = requestReasons.filter((reason) => errorAnswer(reason).status === status)
  const header = errorHeaders[status]
  return {
    description: reasons.map((reason) => `\`${reason}\`: ${errorAnswer(reason).message}`).join("; "),
    ...(header === undefined ? {} : { headers: { [header]: { schema: { type: "string" } } } }),
    content: json({ $ref: "#/components/schemas/Error" }),
  }
}

function contentOf(body: NonNullable<ApiRoute["body"]>): object {
  return body.kind === "toml"
    ? { "application/toml": { schema: { type: "string" } } }
    : json(schemaOf(body.schema))
}

/**
 * The schema as JSON Schema. It cannot express every check, for example a matcher's grammar. Further fields are
 * allowed, because later versions may have some.
 */
function schemaOf(schema: v.GenericSchema, name?: string): object {
  const definitions = Object.fromEntries(Object.entries(named).filter(([each]) => each !== name))
  const {
    $schema: _,
    $defs: defined = {},
    ...rest
  } = toJsonSchema(schema, {
    typeMode: "input",
    errorMode: "ignore",
    definitions,
  })
  return JSON.parse(JSON.stringify(rest), (key, value) => {
    if (value === null || typeof value !== "object") return value
    const { additionalProperties, $ref, ...others } = value
    const target = typeof $ref === "string" ? $ref.replace("#/$defs/", "") : undefined
    if (target !== undefined)
      return target in definitions ? { $ref: `#/components/schemas/${target}` } : defined[target]
    if (key !== "properties" && additionalProperties === false) return others
    return value
  })
}
