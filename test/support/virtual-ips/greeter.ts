/**
 * A TCP server on all addresses of a node. It answers a connection's first request with the node's name, and closes.
 * Started with that name and the port.
 */
import "../runner/keep-compiled.ts"
import { createServer } from "node:net"

const [name = "", port = ""] = process.argv.slice(2)

createServer((socket) => {
  socket.on("error", () => undefined)
  socket.once("data", () => socket.end(name))
}).listen({ port: Number(port), host: "::", backlog: 4_096 })
