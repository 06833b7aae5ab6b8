/** Lets pages of the configured origins use the API in a browser (CORS). */
import type { MiddlewareHandler } from "hono"
import { cors } from "hono/cors"
import type { Environment } from "../common/environment.ts"

const answering = cors({
  origin: (origin, { env }) => (originsOf(env).includes(origin) ? origin : undefined),
  allowMethods: ["GET", "POST", "PUT", "DELETE"],
  allowHeaders: ["authorization", "content-type"],
  exposeHeaders: ["retry-after", "www-authenticate"],
  maxAge: 600,
})

export const allowOrigins: MiddlewareHandler = (context, next) =>
  originsOf(context.env).length === 0 ? next() : answering(context, next)

/** Strips a trailing slash, which is a common mistake and never part of an origin. */
function originsOf({ ALLOWED_ORIGINS: origins = "" }: Environment): readonly string[] {
  return origins
    .split(/[\s,]+/)
    .filter((origin) => origin !== "")
    .map((origin) => (origin.endsWith("/") ? origin.slice(0, -1) : origin))
}
