/** Serves the dashboard's static files where the platform does not serve them. */
import { securityHeaders } from "../../portable/dashboard/document.ts"
import { refusal } from "../answers.ts"

const types: Readonly<Record<string, string>> = {
  js: "text/javascript; charset=utf-8",
  css: "text/css; charset=utf-8",
  svg: "image/svg+xml",
}

export async function assetOf(files: Fetcher | undefined, url: string): Promise<Response> {
  const found = await files?.fetch(url)
  const type = types[new URL(url).pathname.split(".").at(-1) ?? ""]
  if (found?.ok !== true || type === undefined) return refusal("not-found")
  return new Response(found.body, {
    headers: { ...securityHeaders, "cache-control": "no-cache", "content-type": type },
  })
}
