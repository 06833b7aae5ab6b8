/**
 * A socket for tools: one request line and one reply per connection. There is one for `quorumbeat qnetd
 * status` and one for corosync-qnetd-tool.
 */
import { once } from "node:events"
import { mkdirSync, rmSync } from "node:fs"
import { connect, createServer, type Server } from "node:net"
import { dirname } from "node:path"

const queryBytesMax = 4_096
/** In milliseconds. */
const timeout = 2_000

/** Rejects with Node's error. An existing socket is replaced only if no process listens on it. */
export async function openToolSocket(path: string, answer: (query: string) => string): Promise<Server> {
  if (await isInUse(path)) throw new Error(`${path}: another program listens there`)
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    let query = ""
    socket.setEncoding("utf8")
    socket.setTimeout(timeout, () => socket.destroy())
    // The tool may exit before it has read the reply, which is harmless.
    socket.on("error", () => socket.destroy())
    socket.on("end", () => socket.end())
    socket.on("data", (text: string) => {
      query += text
      if (query.length > queryBytesMax) socket.destroy()
      else if (query.includes("\n")) socket.end(answer(query))
    })
  })
  server.maxConnections = 16
  mkdirSync(dirname(path), { recursive: true })
  rmSync(path, { force: true })
  return new Promise((resolve, reject) => {
    server.once("error", reject)
    server.listen(path, () => resolve(server))
  })
}

async function isInUse(path: string): Promise<boolean> {
  const socket = connect(path)
  const isConnected = await once(socket, "connect").then(
    () => true,
    () => false,
  )
  socket.destroy()
  return isConnected
}
