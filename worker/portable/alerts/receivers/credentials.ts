/** HTTP authentication for receivers that operators host themselves, often behind a proxy. Pure. */
import * as v from "valibot"
import { textSetting } from "./kind.ts"

export interface Credentials {
  readonly token?: string | undefined
  readonly username?: string | undefined
  readonly password?: string | undefined
}

/** The settings of basic authentication (RFC 7617). */
export const basicSettings = {
  username: v.optional(
    v.pipe(
      textSetting,
      v.regex(/^[^:\p{Cc}]{1,255}$/u, "expected 1 to 255 characters, without a colon or control characters"),
    ),
  ),
  password: v.optional(
    v.pipe(
      textSetting,
      v.regex(/^\P{Cc}{1,255}$/u, "expected 1 to 255 characters, without control characters"),
    ),
  ),
}

/** Rejects a table whose credentials are incomplete or of two sorts. */
export function withCredentials<Table extends v.GenericSchema<unknown, Credentials>>(table: Table) {
  return v.pipe(
    table,
    v.check(
      ({ token, username }: v.InferOutput<Table>) => token === undefined || username === undefined,
      "token and username cannot be used together; remove one of them",
    ),
    v.check(
      ({ username, password }: v.InferOutput<Table>) => (username === undefined) === (password === undefined),
      "username and password must be set together",
    ),
  )
}

export function authorization(credentials: Credentials): Readonly<Record<string, string>> {
  if (credentials.token !== undefined) return { authorization: `Bearer ${credentials.token}` }
  const basic = basicCredentials(credentials)
  return basic === undefined ? {} : { authorization: `Basic ${basic}` }
}

/** User name and password as the header has them. */
export function basicCredentials({ username, password }: Credentials): string | undefined {
  if (username === undefined) return undefined
  return btoa(String.fromCharCode(...new TextEncoder().encode(`${username}:${password}`)))
}
