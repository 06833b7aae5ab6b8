/**
 * One request to the local API, on a connection of its own.
 *
 * Node's HTTP client would take a tenth of the CPU time of `quorumbeat status`. With HTTP/1.0 little is left
 * to do: the server sends the body without chunks, and then closes the connection (RFC 1945, section 7.2.2).
 */
import { connect } from "node:net"

export interface LocalRequest {
  readonly method: string
  /** Like the headers, it must already be percent-encoded. */
  readonly path: string
  readonly headers: Readonly<Record<string, string>>
  readonly body: string
  /** The longest silence of the server, in ms. */
  readonly timeout: number
}

export interface LocalAnswer {
  readonly status: number
  /** Incomplete if the server ended while it was sending. */
  readonly body: string
}

/** Rejects with the socket's error, with `timeout`, or with `ECONNRESET` if the server closes too early. */
export function localRequest(socketPath: string, request: LocalRequest): Promise<LocalAnswer> {
  const { method, path, headers, body, timeout } = request
  const fields = Object.entries({ ...headers, "content-length": Buffer.byteLength(body) })
  const head = [`${method} ${path} HTTP/1.0`, ...fields.map(([name, value]) => `${name}: ${value}`)]
  return new Promise((resolve, reject) => {
    const parts: Buffer[] = []
    const socket = connect({ path: socketPath, timeout })
    socket.on("timeout", () => socket.destroy(new Error("timeout")))
    socket.on("error", reject)
    socket.on("data", (part: Buffer) => parts.push(part))
    socket.on("end", () => {
      socket.destroy()
      const text = Buffer.concat(parts).toString("utf8")
      const [received, status] = /^HTTP\/1\.[01] (\d{3}) .*?\r\n\r\n/s.exec(text) ?? []
      if (received === undefined) reject(Object.assign(new Error("no answer"), { code: "ECONNRESET" }))
      else resolve({ status: Number(status), body: text.slice(received.length) })
    })
    // Not `end`, because the server would take that as a client that has gone.
    socket.write(`${head.join("\r\n")}\r\n\r\n${body}`)
  })
}
