/** Requests as a browser sends them to the witness's dashboard. */
import { createExecutionContext } from "cloudflare:test"
import worker from "../../../worker/index.ts"
import { environment } from "../witness-client.ts"

export const origin = "https://witness.example"

export async function browse(path: string, cookie = "", init: RequestInit = {}): Promise<Response> {
  const headers = { host: "witness.example", cookie, ...Object.fromEntries(new Headers(init.headers)) }
  const request = new Request(new URL(path, origin), { redirect: "manual", ...init, headers })
  return worker.fetch(request, environment, createExecutionContext())
}

export function submit(path: string, fields: Record<string, string>, cookie = ""): Promise<Response> {
  return browse(path, cookie, { method: "POST", body: new URLSearchParams(fields), headers: { origin } })
}

export const cookieOf = ({ headers }: Response): string => headers.get("set-cookie")?.split(";")[0] ?? ""

/** Returns the cookie. */
export async function signIn(cluster: string, credential: string): Promise<string> {
  return cookieOf(await submit("/dashboard/sign-in", { cluster, credential }))
}
