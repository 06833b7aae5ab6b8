/**
 * UDP sockets in one network namespace, for tests. Each line of standard input is an `Order`, and is answered with the
 * line `done`. Each datagram that arrives is printed.
 */
import { createSocket, type RemoteInfo, type Socket } from "node:dgram"
import { createInterface } from "node:readline"

export type Order =
  | { readonly kind: "bind"; readonly socket: string; readonly address: string; readonly port: number }
  | {
      readonly kind: "send"
      readonly socket: string
      readonly text: string
      readonly address: string
      readonly port: number
    }
  /** To the sender of the first datagram that the socket received. */
  | { readonly kind: "answer"; readonly socket: string; readonly text: string }

const sockets = new Map<string, Socket>()
const firstSenders = new Map<string, RemoteInfo>()

function obey(order: Order, done: () => void): void {
  if (order.kind === "bind") {
    const socket = createSocket(order.address.includes(":") ? "udp6" : "udp4")
    socket.on("message", (text, sender) => {
      if (!firstSenders.has(order.socket)) firstSenders.set(order.socket, sender)
      console.log(String(text))
    })
    sockets.set(order.socket, socket.bind(order.port, order.address, done))
    return
  }
  const to = order.kind === "send" ? order : firstSenders.get(order.socket)
  const socket = sockets.get(order.socket)
  if (to === undefined || socket === undefined) throw new Error(`${order.socket} cannot send ${order.text}`)
  // A datagram that a rule of this machine drops is an error of the call. Tests check what arrives.
  socket.send(order.text, to.port, to.address, done)
}

for await (const line of createInterface({ input: process.stdin })) {
  await new Promise<void>((resolve) => obey(JSON.parse(line), resolve))
  console.log("done")
}
