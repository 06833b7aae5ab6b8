/**
 * Request errors: a machine-readable reason, with its HTTP status and message. A refused request stores
 * nothing. Messages do not contain stored values, because unauthenticated clients can read them.
 */

export interface ErrorAnswer {
  readonly status: 400 | 401 | 403 | 404 | 405 | 408 | 409 | 413 | 415 | 429 | 500 | 503
  readonly message: string
  readonly advice?: string
}

/** Why one document of a post was refused. */
const documentErrors = {
  "document-not-signed": { status: 401, message: "a document is not a compact JWS with alg, typ and kid" },
  "algorithm-not-allowed": { status: 401, message: "a document is not signed with Ed25519" },
  "type-not-allowed": { status: 401, message: "a signed document is not a summary: its typ is wrong" },
  "wrong-cluster": { status: 403, message: "a document is signed for another cluster" },
  "unknown-key": { status: 401, message: "a document is signed with a key that the cluster does not know" },
  "signature-invalid": { status: 401, message: "the signature of a document is not valid" },
  "document-malformed": { status: 400, message: "a signed document is not a well-formed summary" },
  "version-not-supported": {
    status: 400,
    message: "a document has a version that this witness does not support",
  },
  "node-mismatch": { status: 403, message: "a document names a node whose key did not sign it" },
  "site-mismatch": { status: 403, message: "a document names a site that its node does not belong to" },
  "counter-not-rising": {
    status: 409,
    message: "the witness has already accepted a newer document from this node",
  },
} as const satisfies Readonly<Record<string, ErrorAnswer>>

const requestErrors = {
  ...documentErrors,
  "not-found": { status: 404, message: "no such resource" },
  "method-not-allowed": { status: 405, message: "the resource does not support this method" },
  "url-malformed": { status: 400, message: "the host and the path do not form a URL" },
  "query-malformed": { status: 400, message: "a query parameter is not valid" },
  "body-too-slow": { status: 408, message: "the body did not arrive in time" },
  "cluster-name-malformed": {
    status: 400,
    message: "a cluster name must be 1 to 63 letters, digits, '.', '_' or '-'",
  },
  "unknown-cluster": { status: 404, message: "no such cluster" },
  "content-type-not-json": { status: 415, message: "the content type must be application/json" },
  "content-type-not-toml": { status: 415, message: "the content type must be application/toml" },
  "body-too-large": { status: 413, message: "the body is too large" },
  "body-not-json": { status: 400, message: "the body is not JSON" },
  "body-malformed": { status: 400, message: "the body does not have the expected form" },
  "configuration-malformed": { status: 400, message: "the configuration is not valid" },
  "configuration-older": { status: 409, message: "the stored configuration has a higher version" },
  "configuration-conflict": {
    status: 409,
    message: "a different configuration is stored under the same version",
  },
  "rules-malformed": { status: 400, message: "the alert rules are not valid" },
  "unknown-incident": { status: 404, message: "no such incident" },
  "incident-not-open": { status: 409, message: "the incident is not open" },
  "unknown-silence": { status: 404, message: "no such silence, or it has ended" },
  "unknown-receiver": { status: 404, message: "no such receiver" },
  "unknown-delivery": { status: 404, message: "no such delivery" },
  "receiver-needed": { status: 409, message: "the receiver is still needed" },
  "delivery-pending": { status: 409, message: "the notification is still being sent" },
  "unknown-credential": { status: 404, message: "no such credential" },
  "unknown-node": { status: 404, message: "no such node" },
  "limit-reached": { status: 409, message: "the cluster has reached a limit" },
  "rate-limited": { status: 429, message: "too many requests for this cluster" },
  "scope-too-small": { status: 403, message: "the credential's scope does not allow this" },
  "credential-missing": { status: 401, message: "a credential is required: Authorization: Bearer ..." },
  "credential-invalid": {
    status: 403,
    message: "the credential is not valid for this cluster",
    advice:
      "if it was revoked or has expired, get a new invitation and run `quorumbeat witness login INVITATION`",
  },
  "invitation-invalid": {
    status: 403,
    message: "the invitation has expired or was revoked",
    advice: "`quorumbeat witness invite` prints a new one",
  },
  "invitation-used": {
    status: 403,
    message: "the invitation was already used, and works only once",
    advice: "`quorumbeat witness invite` prints a new one",
  },
  "invitation-not-redeemed": {
    status: 403,
    message: "the invitation must first be exchanged for a credential, which needs Quorumbeat 0.4.0 or later",
  },
  "unknown-invitation": { status: 404, message: "no such invitation" },
  "cluster-exists": {
    status: 409,
    message: "the witness already has a cluster of this name",
    advice: "choose another name, or use an invitation for that cluster (`quorumbeat witness invite NAME`)",
  },
  "operator-credential-not-set": {
    status: 500,
    message: "the witness has no secret OPERATOR_CREDENTIAL_SHA256",
  },
  "witness-key-not-set": { status: 500, message: "the witness has no secret WITNESS_KEY" },
  "witness-key-invalid": {
    status: 500,
    message: "the secret WITNESS_KEY is not an Ed25519 private key (JWK or PKCS 8)",
  },
  "jurisdiction-differs": {
    status: 409,
    message: "the cluster's object is not in this jurisdiction",
  },
  "jurisdiction-invalid": { status: 500, message: "the variable JURISDICTION is not a valid jurisdiction" },
  "quota-exceeded": {
    status: 503,
    message: "the Cloudflare account has used up its quota for Durable Objects",
    advice: "the free plan's quota resets at 00:00 UTC, and a spending cap must be raised",
  },
  unavailable: { status: 503, message: "the witness is not available", advice: "try again" },
} as const satisfies Readonly<Record<string, ErrorAnswer>>

export type DocumentReason = keyof typeof documentErrors

/** Why a whole request was refused. */
export type RequestReason = keyof typeof requestErrors

export const requestReasons = Object.keys(requestErrors) as readonly RequestReason[]

/** The whole message: the fault, its detail, and then the advice. */
export function errorAnswer(reason: RequestReason, detail?: string): Omit<ErrorAnswer, "advice"> {
  const { status, message, advice }: ErrorAnswer = requestErrors[reason]
  return { status, message: message + (detail ? `: ${detail}` : "") + (advice ? `; ${advice}` : "") }
}
