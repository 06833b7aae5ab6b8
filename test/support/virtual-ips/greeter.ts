/**
 * A TCP server on all addresses of a node. It answers a connection's first request with the node's name, and closes.
 * Started with that name, the port, and optionally a file. It then listens only while the file exists, and notices the
 * file late, like a daemon that is considered started before it listens.
 */
import "../runner/keep-compiled.ts"
import { existsSync } from "node:fs"
import { createServer } from "node:net"

const [name = "", port = "", file] = process.argv.slice(2)

const server = createServer((socket) => {
  socket.on("error", () => undefined)
  socket.once("data", () => socket.end(name))
})
const listen = () => server.listen({ port: Number(port), host: "::", backlog: 4_096 })

if (file === undefined) listen()
else {
  let wasThere = false
  setInterval(() => {
    const isThere = existsSync(file)
    if (isThere && wasThere && !server.listening) listen()
    if (!isThere && server.listening) server.close()
    wasThere = isThere
  }, 100)
}
