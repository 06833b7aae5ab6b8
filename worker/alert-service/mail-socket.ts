/** The witness's connections to mail servers. The platform verifies their certificates. */
import { connect } from "cloudflare:sockets"
import type { MailSocket } from "../portable/alerts/mail/dialogue.ts"
import type { MailRuntime } from "../portable/alerts/mail/send.ts"
import type { MailServer, TargetPolicy } from "../portable/alerts/target.ts"

export function witnessMailRuntime(policy: TargetPolicy): MailRuntime {
  return {
    policy,
    connect: openSocket,
    startTimer(milliseconds, expired) {
      const timer = setTimeout(expired, milliseconds)
      return () => clearTimeout(timer)
    },
  }
}

function openSocket({ host, port, tls }: MailServer): MailSocket {
  const secureTransport = tls === "implicit" ? "on" : "starttls"
  let current = withStreams(connect({ hostname: host, port }, { secureTransport, allowHalfOpen: false }))
  return {
    read: async () => (await current.reader.read()).value,
    write: (bytes) => current.writer.write(bytes),
    async startTls() {
      current.reader.releaseLock()
      current.writer.releaseLock()
      current = withStreams(current.socket.startTls())
      await current.socket.opened
    },
    // Not awaited, because after STARTTLS the promise may never settle.
    close: () => void current.socket.close().catch(ignore),
  }
}

function withStreams(socket: Socket) {
  // Reads and writes report the same failures.
  socket.opened.catch(ignore)
  socket.closed.catch(ignore)
  return { socket, reader: socket.readable.getReader(), writer: socket.writable.getWriter() }
}

const ignore = (): void => undefined
