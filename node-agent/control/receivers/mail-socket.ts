/** A node's connections to mail servers. They trust the authorities of this machine, and use no proxy. */
import { once } from "node:events"
import { connect, isIP, type LookupFunction, type Socket } from "node:net"
import type { SecureContext } from "node:tls"
import { reasonOf } from "../../../protocol/result.ts"
import { tls } from "../../host/http/node-http.ts"
import { authoritiesVersion, trustedAuthorities } from "../../host/http/system-authorities.ts"
import { type MailRuntime, type MailServer, type MailSocket, policy } from "../../paging/page.ts"

/** In ms: when Node gives up one address for the next. Its default is less than a long round trip. */
const autoSelectFamilyAttemptTimeout = 3_000

export class MailConnections implements MailRuntime {
  readonly policy = policy
  readonly #lookup: LookupFunction
  readonly #open = new Set<MailSocket>()
  #trust: { readonly version: string; readonly context: SecureContext } | undefined

  /** `lookup` leaves out the addresses that a page may not go to. */
  constructor(lookup: LookupFunction) {
    this.#lookup = lookup
  }

  connect(server: MailServer): MailSocket {
    const host = server.host.replace(/^\[|\]$/g, "")
    const tcp = connect({ host, port: server.port, lookup: this.#lookup, autoSelectFamilyAttemptTimeout })
    let current = withReader(tcp)
    const startTls = async (): Promise<void> => {
      const name = isIP(host) === 0 ? { host, servername: host } : { host }
      const secureContext = this.#secureContext()
      current = withReader(tls.connect({ socket: tcp, ...name, secureContext, rejectUnauthorized: true }))
      await once(current.socket, "secureConnect").catch(explain)
    }
    const opened = once(tcp, "connect").then(server.tls === "implicit" ? startTls : undefined, explain)
    const socket: MailSocket = {
      read: () => opened.then(async () => (await current.reader.next()).value),
      write: (bytes) =>
        new Promise((resolve, reject) => {
          current.socket.write(bytes, (cause) => (cause ? reject(cause) : resolve()))
        }),
      startTls,
      close: () => {
        this.#open.delete(socket)
        // The error ends a wait for the connection or its handshake.
        current.socket.destroy(new Error("the agent closed the connection"))
      },
    }
    this.#open.add(socket)
    return socket
  }

  startTimer(milliseconds: number, expired: () => void): () => void {
    const timer = setTimeout(expired, milliseconds)
    return () => clearTimeout(timer)
  }

  close(): void {
    for (const socket of this.#open) socket.close()
  }

  #secureContext(): SecureContext {
    const version = authoritiesVersion()
    if (this.#trust?.version !== version)
      this.#trust = { version, context: tls.createSecureContext({ ca: [...trustedAuthorities()] }) }
    return this.#trust.context
  }
}

function withReader(socket: Socket) {
  // The next read or write reports the error.
  socket.on("error", () => undefined)
  return { socket, reader: socket[Symbol.asyncIterator]() }
}

/** The error for several addresses has no message, and the message of OpenSSL is mostly internals. */
function explain(cause: Error & { readonly reason?: string }): never {
  const text = cause.reason ?? reasonOf(cause instanceof AggregateError ? cause.errors.at(-1) : cause)
  // After a semicolon, Node recommends options of its own, which an operator cannot use.
  throw new Error(text.split(";")[0])
}
