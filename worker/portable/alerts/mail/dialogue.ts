/** SMTP's commands and replies (RFC 5321, section 4.2), over a connection that the runtime provides. */
import type { Outcome } from "../notification.ts"

/** A connection to a mail server. Its TLS verifies the certificate and the server's name. */
export interface MailSocket {
  /** `undefined` if the server has closed the connection. */
  read(): Promise<Uint8Array | undefined>
  write(bytes: Uint8Array): Promise<void>
  /** Nothing is read or written in clear after this call. */
  startTls(): Promise<void>
  /** Does not wait for the server. */
  close(): void
}

export interface Reply {
  readonly code: number
  /** Without their codes. */
  readonly lines: readonly string[]
}

/** Ends a submission. Its message may quote the server. */
export class MailFailure extends Error {
  readonly kind: Exclude<Outcome["kind"], "delivered" | "throttled">

  constructor(kind: MailFailure["kind"], message: string) {
    super(message)
    this.kind = kind
  }
}

/** For all replies of a connection together. */
const receivedBytesMax = 65_536

export class Dialogue {
  readonly #socket: MailSocket
  readonly #decoder = new TextDecoder()
  #unread = ""
  #receivedBytes = 0

  constructor(socket: MailSocket) {
    this.#socket = socket
  }

  send(line: string): Promise<void> {
    return this.#socket.write(new TextEncoder().encode(`${line}\r\n`))
  }

  async ask(line: string): Promise<Reply> {
    await this.send(line)
    return this.reply()
  }

  async reply(): Promise<Reply> {
    const lines: string[] = []
    for (;;) {
      const [, code, separator, text = ""] = /^([2-5]\d\d)(?:([ -])(.*))?$/s.exec(await this.#line()) ?? []
      if (code === undefined)
        throw new MailFailure("transient", "the server's answer is not SMTP; check the port in the URL")
      lines.push(text)
      if (separator !== "-") return { code: Number(code), lines }
    }
  }

  /** Discards what has arrived in clear, because anyone on the way could have added it (RFC 3207). */
  startTls(): Promise<void> {
    this.#unread = ""
    return this.#socket.startTls()
  }

  async #line(): Promise<string> {
    while (!this.#unread.includes("\n")) {
      const bytes = await this.#socket.read()
      if (bytes === undefined) throw new Error("the connection was closed")
      this.#receivedBytes += bytes.length
      if (this.#receivedBytes > receivedBytesMax)
        throw new MailFailure("transient", "the server's answer is too long; check the port in the URL")
      this.#unread += this.#decoder.decode(bytes, { stream: true })
    }
    const line = this.#unread.slice(0, this.#unread.indexOf("\n") + 1)
    this.#unread = this.#unread.slice(line.length)
    return line.trimEnd()
  }
}
