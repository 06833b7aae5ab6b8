/**
 * `writer.ts FILE PORT`: a server that knows nothing of leases. It appends a line for each datagram, and
 * acknowledges it with its answer. It keeps no file open, so an unmount neither fails nor kills it.
 */
import "../../support/runner/keep-compiled.ts"
import { randomUUID } from "node:crypto"
import { createSocket } from "node:dgram"
import { appendFileSync } from "node:fs"
import { hostname } from "node:os"

const [file = "", port = ""] = process.argv.slice(2)
/** In place of an epoch: no other node may answer between two answers of one process. */
const run = randomUUID().slice(0, 8)

const socket = createSocket("udp4")
socket.on("message", (question, { address, port }) => {
  const line = `${hostname()} ${question} ${run}`
  appendFileSync(file, `${line}\n`)
  socket.send(line, port, address, () => undefined)
})
socket.bind(Number(port))
