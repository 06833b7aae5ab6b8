/**
 * A client that sends a numbered probe to a virtual IP every 2 ms, and prints `lost TIME` for each one without an answer. The
 * network loses nothing, and a late answer counts, so the gate was closed. TIME is the wall clock, as in the agents' logs.
 */
import { createSocket } from "node:dgram"
import { probePort } from "../../support/virtual-ips/ports.ts"

const interval = 2
const answerTimeout = 1_000

const [address = ""] = process.argv.slice(2)
const unanswered = new Map<number, number>()
let [sent, isAnswered] = [0, false]
const say = (finding: string, at: number): boolean =>
  process.stdout.write(`${finding} ${new Date(performance.timeOrigin + at).toISOString()}\n`)

const socket = createSocket("udp4")
socket.on("error", () => undefined)
socket.on("message", (answer) => {
  if (!isAnswered) {
    unanswered.clear()
    say("answered", performance.now())
  }
  isAnswered = true
  unanswered.delete(Number(answer.toString().split(" ")[1]))
})
setInterval(() => {
  const now = performance.now()
  sent += 1
  unanswered.set(sent, now)
  socket.send(`${sent}`, probePort, address)
  for (const [number, at] of unanswered) {
    if (now - at < answerTimeout) break
    unanswered.delete(number)
    if (isAnswered) say("lost", at)
  }
}, interval)
