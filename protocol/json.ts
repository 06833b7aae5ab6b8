/** Reads JSON that may be anything else, for example a damaged file or the error page of a proxy. */
import * as v from "valibot"
import { tryOr } from "./result.ts"

/** Returns `undefined` if there is no text, or it is not JSON. The type is not checked. */
export function parseJson<T = unknown>(text: string | undefined): T | undefined {
  return tryOr(() => JSON.parse(text ?? ""), undefined)
}

/** Also returns `undefined` if the value does not match the schema. */
export function parseJsonAs<T>(schema: v.GenericSchema<unknown, T>, text: string | undefined): T | undefined {
  const parsed = v.safeParse(schema, parseJson(text))
  return parsed.success ? parsed.output : undefined
}
