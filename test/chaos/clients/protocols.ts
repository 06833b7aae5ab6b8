/** How a client asks a service which node serves it. No question waits for an earlier one to time out. */

import { createSocket } from "node:dgram"
import { Resolver } from "node:dns"
import { get } from "node:http"
import { now } from "../../support/cluster/waiting.ts"
import { Connection } from "../../support/postgresql/connection.ts"

export interface Target {
  readonly host: string
  readonly nameServer?: string
  readonly port: number
  /** The client's own port, or 0 for any. */
  readonly from: number
}

/** `sent`: when the question was asked. */
type Answered = (sent: number, node: string, epoch?: string) => void

export const protocols = { echo, http, postgresql } satisfies Record<
  string,
  (target: Target, answered: Answered) => void
>

export type ProtocolName = keyof typeof protocols

/** A datagram, which comes back as `NODE QUESTION` or `NODE QUESTION EPOCH`. */
function echo({ host, nameServer, port, from }: Target, answered: Answered): void {
  const addresses = nameServer === undefined ? () => [host] : lookingUp(host, nameServer)
  const socket = createSocket("udp4")
  socket.on("error", () => undefined)
  socket.on("message", (answer) => {
    const [node = "", sent = "", epoch] = answer.toString().split(" ")
    answered(Number(sent), node, epoch)
  })
  socket.bind(from)
  // A way through one neighbour is there to find a second owner, which may answer only briefly.
  const interval = from === 0 ? 50 : 10
  setInterval(() => {
    for (const address of addresses()) socket.send(now().toFixed(1), port, address, () => undefined)
  }, interval)
}

/** Keeps the last answer while the name server is out of reach, as a resolver that serves stale data does. */
function lookingUp(name: string, nameServer: string): () => readonly string[] {
  let addresses: readonly string[] = []
  setInterval(() => {
    const resolver = new Resolver({ timeout: 1_000, tries: 1 })
    resolver.setServers([nameServer])
    resolver.resolve4(name, (error, found) => {
      if (error === null) addresses = found
    })
  }, 500)
  return () => addresses
}

/** A new connection for each request. The body is the name of the node. */
function http({ host, port }: Target, answered: Answered): void {
  setInterval(() => {
    const sent = now()
    get({ host, port, agent: false, signal: AbortSignal.timeout(1_000) }, (response) => {
      response
        .on("error", () => undefined)
        .once("data", (node) => response.statusCode === 200 && answered(sent, String(node)))
    }).on("error", () => undefined)
  }, 100)
}

/** A commit that the server acknowledges. `checks/writes.ts` looks for its row. */
const write = (sent: number): string => `CREATE TABLE IF NOT EXISTS writes (sent text);
INSERT INTO writes VALUES ('${sent}') RETURNING rtrim(pg_read_file('/proc/sys/kernel/hostname'), E'\\n')`

/** Connections that may wait for a silent server. The oldest is given up. */
const waitingMax = 8

function postgresql({ host, port }: Target, answered: Answered): void {
  const open: Connection[] = []
  let heard = 0
  const connect = (): void => {
    const ask = (): void => {
      const sent = now()
      connection.ask(write(sent), (answer) => {
        heard = now()
        if (answer.kind === "rows") answered(sent, answer.values[0] ?? "")
        for (const other of open.filter((each) => each !== connection)) other.close()
        setTimeout(ask, 100)
      })
    }
    const closed = (): void => void open.splice(open.indexOf(connection), 1)
    const connection: Connection = new Connection({ host, port }, { ready: ask, closed })
    open.push(connection)
    if (open.length > waitingMax) open[0]?.close()
  }
  setInterval(() => now() - heard > 300 && connect(), 300)
}
