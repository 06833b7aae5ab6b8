/** Runs a Fetch API handler, for example a Hono app, within the limits of `createHttpServer`. */

import type { ServerResponse } from "node:http"
import { pipeline } from "node:stream/promises"
import { codeOf } from "../../../protocol/result.ts"
import type { HttpService, ReceivedRequest } from "./http-server.ts"

/** `Request` cannot represent these. */
const forbiddenMethods = ["CONNECT", "TRACE", "TRACK"]

export interface Connection {
  /** Aborted when the client disconnects. Unlike a `Request`'s signal, it survives garbage collection. */
  readonly closed: AbortSignal
}

export function serveWith(
  handler: (request: Request, connection: Connection) => Response | Promise<Response>,
  refusal: (method: string | undefined, status: number, message: string) => Response,
): Pick<HttpService, "serve" | "refuse"> {
  return {
    async serve(request, target) {
      if (forbiddenMethods.includes(request.method))
        return send(refusal(request.method, 405, "this method is not allowed"), target)
      const closed = new AbortController()
      target.once("close", () => closed.abort())
      await send(await handler(requestOf(request), { closed: closed.signal }), target)
    },
    refuse(target, status, message) {
      send(refusal(target.req.method, status, message), target).catch(() => target.destroy())
    },
  }
}

function requestOf({ method, path, query, headers, body }: ReceivedRequest): Request {
  const url = Object.assign(new URL("http://server"), { pathname: path, search: String(query) })
  return new Request(url, {
    method,
    headers: Object.entries(headers).map(([name, value]) => [name, String(value)]),
    body: method === "GET" || method === "HEAD" ? null : body,
  })
}

/** Reads a streamed body only as fast as the client does. */
async function send({ status, headers, body }: Response, target: ServerResponse): Promise<void> {
  target.writeHead(status, Object.fromEntries(headers))
  await pipeline(body ?? [], target).catch((cause: unknown) => {
    // A client may disconnect at any time.
    if (codeOf(cause) !== "ERR_STREAM_PREMATURE_CLOSE" && codeOf(cause) !== "ERR_STREAM_UNABLE_TO_PIPE")
      throw cause
  })
}
