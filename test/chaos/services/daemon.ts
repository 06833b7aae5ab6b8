/**
 * `daemon.ts SERVICE PORT`: a server that fences itself with the lease file, as docs/how-to/set-up/self-fencing.md says. It returns each
 * datagram with its host name before it and its epoch after it.
 */
import "../../support/runner/keep-compiled.ts"
import { createSocket } from "node:dgram"
import { readFileSync } from "node:fs"
import { hostname } from "node:os"

const [service = "", port = ""] = process.argv.slice(2)
/** The OCF agent passes no variables on. Its daemon takes the epoch of the first lease that it sees. */
let epoch = process.env.QUORUMBEAT_EPOCH

function mayAct(): boolean {
  try {
    const [deadline = "0", leased] = readFileSync(`/run/quorumbeat/${service}.lease`, "utf8").split("\n")
    if (process.hrtime.bigint() >= BigInt(deadline)) return false
    epoch ??= leased
    return leased === epoch
  } catch {
    // No file, no lease.
    return false
  }
}

const socket = createSocket("udp4")
socket.on("message", (question, { address, port }) => {
  if (mayAct()) socket.send(`${hostname()} ${question} ${epoch}`, port, address, () => undefined)
})
socket.bind(Number(port))
