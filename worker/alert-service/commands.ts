/** Commands for the alert service. The schemas validate HTTP requests (`http/api.ts`). */
import * as v from "valibot"
import type { RequestReason } from "../common/errors.ts"
import type { PageQuery } from "../common/page.ts"
import { matchersSchema } from "../portable/alerts/rules/rules.ts"

const userSchema = v.pipe(v.string(), v.trim(), v.minLength(1, "a name is required"), v.maxLength(64))
const reasonSchema = v.pipe(v.string(), v.trim(), v.minLength(1, "a reason is required"), v.maxLength(256))
const timeSchema = v.pipe(v.number(), v.safeInteger(), v.minValue(0))

/** The user who acknowledges or resolves an incident. */
export const actionSchema = v.strictObject({ by: userSchema })

export const silenceSchema = v.strictObject({
  kind: v.optional(v.picklist(["silence", "maintenance"]), "silence"),
  match: v.pipe(matchersSchema, v.minLength(1, "a silence without matchers would mute every incident")),
  author: userSchema,
  reason: reasonSchema,
  starts_at_ms: v.optional(timeSchema),
  ends_at_ms: timeSchema,
})

export const replaySchema = v.strictObject({
  receiver: v.pipe(v.string(), v.maxLength(32)),
})

/** The settings of one `[[receiver]]`; `name` is optional. The service checks them like those of a file. */
export const settingsSchema = v.record(
  v.string(),
  v.union([v.string(), v.number()], "expected a string or a number"),
  "expected an object",
)

export type AlertCommand =
  /** `worst-first` is the dashboard's only page: unresolved incidents by urgency, then resolved ones. */
  | ({ readonly kind: "list-incidents"; readonly state: "live" | "all" | "worst-first" } & PageQuery)
  | { readonly kind: "explain"; readonly incident: string }
  | { readonly kind: "acknowledge" | "resolve"; readonly incident: string; readonly by: string }
  | ({ readonly kind: "list-silences" } & PageQuery)
  | { readonly kind: "silence"; readonly silence: v.InferOutput<typeof silenceSchema> }
  | { readonly kind: "end-silence"; readonly id: string }
  | { readonly kind: "show-rules" }
  | { readonly kind: "replace-rules" | "check-rules"; readonly text: string }
  | { readonly kind: "add-receiver"; readonly settings: v.InferOutput<typeof settingsSchema> }
  | ({ readonly kind: "list-events" } & PageQuery)
  | ({ readonly kind: "list-deliveries"; readonly state: string } & PageQuery)
  | { readonly kind: "replay"; readonly id: string }
  | { readonly kind: "replay-dead"; readonly receiver: string }
  | { readonly kind: "test" | "remove-receiver"; readonly receiver: string }

export type AlertAnswer =
  | { readonly kind: "ok"; readonly body: object }
  | { readonly kind: "refused"; readonly reason: RequestReason; readonly detail: string }

export function refused(reason: RequestReason, detail: string): AlertAnswer {
  return { kind: "refused", reason, detail }
}
