/** Admin commands for a cluster, except for alert commands. The schemas validate HTTP requests. */
import * as v from "valibot"
import { nameSchema } from "../../protocol/witness/schemas.ts"
import type { PageQuery } from "./page.ts"
import { scopes } from "./scopes.ts"

export const credentialSchema = v.strictObject({
  name: nameSchema,
  scope: v.picklist(scopes),
  expires_in_days: v.optional(v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(3_650))),
})

export const invitationSchema = v.strictObject({
  cluster: v.optional(
    v.pipe(
      v.string(),
      v.regex(/^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/, "expected 1 to 63 letters, digits, '.', '_' or '-'"),
    ),
  ),
  expires_in_days: v.optional(v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(365)), 7),
})

export const redemptionSchema = v.strictObject({
  nonce: v.pipe(v.string(), v.regex(/^[0-9a-f]{64}$/, "expected 64 random hexadecimal digits")),
})

export type AdminCommand =
  | ({ readonly kind: "list-credentials" | "list-changes" } & PageQuery)
  | { readonly kind: "create-credential"; readonly credential: v.InferOutput<typeof credentialSchema> }
  | { readonly kind: "revoke-credential"; readonly id: string }
  | { readonly kind: "revoke-node"; readonly node: number }
