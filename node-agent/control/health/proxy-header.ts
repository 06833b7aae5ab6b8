/**
 * Skips the header of haproxy's PROXY protocol, versions 1 and 2, which some load balancers also send in
 * their health checks. Its content is ignored, because no answer depends on who asks.
 */
import type { Server, Socket } from "node:net"

const textSignature = Buffer.from("PROXY ")
const textLengthMax = 107
const binarySignature = Buffer.from("\r\n\r\n\0\r\nQUIT\n")
/** The fixed part ends with two bytes that give the length of the rest. */
const binaryFixedLength = 16

/** The server's present listeners then get each connection after its header, if it has one. */
export function skipProxyHeaders(server: Server): void {
  const listeners = server.listeners("connection")
  server.removeAllListeners("connection")
  server.on("connection", (socket: Socket) => {
    let received: Buffer = Buffer.alloc(0)
    const drop = (): void => void socket.destroy()
    const onData = (chunk: Buffer): void => {
      received = Buffer.concat([received, chunk])
      const length = headerLength(received)
      if (length >= received.length) return
      socket.off("data", onData).off("end", drop).off("error", drop)
      for (const listener of listeners) listener.call(server, socket)
      socket.unshift(received.subarray(length))
    }
    socket.on("data", onData).on("end", drop).on("error", drop)
  })
}

/** 0 if there is no header, and `Infinity` if more bytes are needed to tell. */
function headerLength(bytes: Buffer): number {
  const mayBe = (signature: Buffer): boolean =>
    signature.subarray(0, bytes.length).equals(bytes.subarray(0, signature.length))
  if (mayBe(binarySignature))
    return bytes.length < binaryFixedLength
      ? Infinity
      : binaryFixedLength + bytes.readUInt16BE(binaryFixedLength - 2)
  if (!mayBe(textSignature)) return 0
  const end = bytes.subarray(0, textLengthMax).indexOf("\r\n")
  if (end >= 0) return end + 2
  return bytes.length < textLengthMax ? Infinity : 0
}
