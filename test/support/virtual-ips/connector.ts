/**
 * A client that opens TCP connections at a steady rate, whatever happens to the earlier ones. Each sends one request,
 * reads the answer of `greeter.ts` and closes. One line for each goes to standard output:
 *
 *   BEGAN ENDED ADDRESS RESULT
 *
 * RESULT is the name of the node that answered, or an error code. Times are CLOCK_MONOTONIC in milliseconds.
 * Started with the milliseconds between two connections to each address, those between the handshake and the request,
 * the port, and the addresses.
 * After SIGTERM it opens no more, and exits when all have ended.
 */
import "../runner/keep-compiled.ts"
import { connect } from "node:net"

const [interval = "", pause = "", port = "", ...addresses] = process.argv.slice(2)
/** Leaves time for three retransmissions of a SYN. */
const timeout = 8_000

let lines = ""
const now = (): number => Number(process.hrtime.bigint()) / 1e6

function open(host: string): void {
  const began = now()
  const socket = connect({ host, port: Number(port), timeout }, () => {
    if (pause === "0") socket.write("who")
    else setTimeout(() => socket.write("who"), Number(pause))
  })
  let result = "EOF"
  socket.on("data", (answer) => {
    result = String(answer)
  })
  socket.on("error", ({ code = "EIO" }: NodeJS.ErrnoException) => {
    result = code
  })
  socket.on("timeout", () => {
    result = "ETIMEDOUT"
    socket.destroy()
  })
  socket.on("close", () => {
    lines += `${began.toFixed(2)} ${now().toFixed(2)} ${host} ${result}\n`
  })
}

function flush(): void {
  if (lines !== "") process.stdout.write(lines)
  lines = ""
}

const opening = setInterval(() => addresses.forEach(open), Number(interval))
setInterval(flush, 20).unref()
process.on("SIGTERM", () => clearInterval(opening)).on("exit", flush)
