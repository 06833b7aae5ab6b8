/**
 * A connection storm of the ordinary role `web`. At each address, one client opens sessions and keeps them until the
 * server is full. Others retry slow logins, each of which occupies a reserved slot until it is refused.
 *
 * Started with the port and the addresses. Prints `full ADDRESS` whenever a quick login finds no slot.
 */
import { connect } from "node:net"
import { setTimeout as sleep } from "node:timers/promises"

const [port = "", ...addresses] = process.argv.slice(2)
/** More than the three slots that PostgreSQL reserves for superusers. */
const slowClients = 8
/** Time in ms until a slow client sends its password, as with LDAP. */
const slowLogin = 1_000
/** Time in ms between two attempts of a client. Each costs the server a process. */
const retry = 200
/** Time in ms after which a silent server is given up. */
const timeout = 4_000
const tooManyConnections = "C53300"
const startup = "\0\x03\0\0user\0web\0database\0postgres\0idle_session_timeout\x000\0\0"

type Outcome = "admitted" | "full" | "failed"

/** A session that is admitted stays open. */
function logIn(host: string, delay: number): Promise<Outcome> {
  return new Promise((resolve) => {
    const socket = connect({ host, port: Number(port), timeout })
    socket.on("timeout", () => socket.destroy())
    socket.on("error", () => undefined)
    socket.on("close", () => resolve("failed"))
    socket.write(message("", startup))
    socket.on("data", (bytes: Buffer) => {
      const text = bytes.toString("latin1")
      if (text.includes(tooManyConnections)) resolve("full")
      else if (text === "R\0\0\0\x08\0\0\0\x03") setTimeout(() => socket.write(message("p", "web\0")), delay)
      else if (text.endsWith("Z\0\0\0\x05I")) {
        socket.setTimeout(0)
        resolve("admitted")
      }
    })
  })
}

function message(kind: string, body: string): Buffer {
  const bytes = Buffer.from(`${kind}....${body}`, "latin1")
  bytes.writeInt32BE(bytes.length - kind.length, kind.length)
  return bytes
}

async function keepTrying(host: string, delay: number): Promise<void> {
  for (;;) {
    const outcome = await logIn(host, delay)
    if (outcome === "full" && delay === 0) process.stdout.write(`full ${host}\n`)
    if (outcome !== "admitted") await sleep(retry)
  }
}

for (const host of addresses) {
  void keepTrying(host, 0)
  for (let count = 0; count < slowClients; count++)
    setTimeout(keepTrying, (count * slowLogin) / slowClients, host, slowLogin)
}
