/**
 * The client of the live demo: `node client.ts PLAN`. It asks each service ten times a second, and reports to
 * its parent which node answered when. It is a process of its own, so that work in the parent cannot look
 * like an outage.
 */
import { connect } from "node:net"
import { answerGapMax, type ClientPlan, type ClientReport, type Span, shownPeriod } from "./answers.ts"

const askInterval = 100
const reportInterval = 200

const { port, hosts }: ClientPlan = JSON.parse(process.argv[2] ?? "")
const spans = new Map<string, Span[]>(Object.keys(hosts).map((service) => [service, []]))

function ask(service: string, host: string): void {
  const socket = connect({ host, port, timeout: answerGapMax }, () => socket.write(service))
  socket.on("timeout", () => socket.destroy())
  socket.on("error", () => undefined)
  socket.once("data", (node) => note(spans.get(service) ?? [], String(node), Date.now()))
}

function note(answers: Span[], node: string, at: number): void {
  const last = answers.at(-1)
  if (last?.node === node && at - last.until <= answerGapMax) answers.splice(-1, 1, { ...last, until: at })
  else answers.push({ node, from: at, until: at })
  // The last two tell how long the last outage was, however long ago.
  while (answers.length > 2 && (answers[0]?.until ?? at) < at - shownPeriod) answers.shift()
}

setInterval(() => {
  for (const [service, all] of Object.entries(hosts)) for (const host of all) ask(service, host)
}, askInterval)
setInterval(() => {
  const report: ClientReport = { at: Date.now(), spans: Object.fromEntries(spans) }
  process.send?.(report)
}, reportInterval)
process.on("disconnect", () => process.exit())
