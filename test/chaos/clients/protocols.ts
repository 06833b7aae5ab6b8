/** How a client asks a service which node serves it. No question waits for an earlier one to time out. */
import { createSocket } from "node:dgram"
import { now } from "../../support/cluster/waiting.ts"
import { Connection } from "../../support/postgresql/connection.ts"

export interface Target {
  readonly host: string
  readonly port: number
  /** The client's own port, or 0 for any. */
  readonly from: number
}

/** `sent`: when the question was asked. */
type Answered = (sent: number, node: string, epoch?: string) => void

export const protocols = { echo, postgresql } satisfies Record<
  string,
  (target: Target, answered: Answered) => void
>

export type ProtocolName = keyof typeof protocols

/** A datagram, which comes back as `NODE QUESTION` or `NODE QUESTION EPOCH`. */
function echo({ host, port, from }: Target, answered: Answered): void {
  const socket = createSocket("udp4")
  socket.on("error", () => undefined)
  socket.on("message", (answer) => {
    const [node = "", sent = "", epoch] = answer.toString().split(" ")
    answered(Number(sent), node, epoch)
  })
  socket.bind(from)
  // A way through one neighbour is there to find a second owner, which may answer only briefly.
  const interval = from === 0 ? 50 : 10
  setInterval(() => socket.send(now().toFixed(1), port, host, () => undefined), interval)
}

/** A commit that the server acknowledges. It writes a record, so it waits for the replicas like any other. */
const write = `SELECT rtrim(pg_read_file('/proc/sys/kernel/hostname'), E'\\n')
  FROM pg_logical_emit_message(true, 'chaos', '')`

/** Connections that may wait for a silent server. The oldest is given up. */
const waitingMax = 8

function postgresql({ host, port }: Target, answered: Answered): void {
  const open: Connection[] = []
  let heard = 0
  const connect = (): void => {
    const ask = (): void => {
      const sent = now()
      connection.ask(write, (answer) => {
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
