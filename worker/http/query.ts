import type { HonoRequest } from "hono"

/** The parameters of the URL. A parameter without a value is empty, although Hono's type says undefined. */
export function queryOf(request: HonoRequest): Readonly<Record<string, string>> {
  return Object.fromEntries(Object.entries(request.query()).map(([name, value = ""]) => [name, value]))
}
