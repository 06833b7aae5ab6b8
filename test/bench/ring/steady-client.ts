/**
 * A client that sends a numbered probe to a virtual IP every 2 ms, and prints one line per finding:
 *
 *   lost TIME        a probe got no answer. The network loses nothing, so the gate was closed.
 *   stalled TIME MS  this process woke up late. It has a higher priority than the agents, so the machine stood still.
 *
 * A late answer is no finding. TIME is the wall clock, as in the agents' logs.
 */
import { createSocket } from "node:dgram"
import { probePort } from "../../support/virtual-ips/ports.ts"

const interval = 2
const answerTimeout = 1_000
const stallMin = 5

const [address = ""] = process.argv.slice(2)
const unanswered = new Map<number, number>()
let [sent, last, isAnswered] = [0, performance.now(), false]
const say = (finding: string, at: number, more = ""): boolean =>
  process.stdout.write(`${finding} ${new Date(performance.timeOrigin + at).toISOString()} ${more}\n`)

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
  if (now - last - interval >= stallMin) say("stalled", last, (now - last - interval).toFixed(1))
  last = now
  sent += 1
  unanswered.set(sent, now)
  socket.send(`${sent}`, probePort, address)
  for (const [number, at] of unanswered) {
    if (now - at < answerTimeout) break
    unanswered.delete(number)
    if (isAnswered) say("lost", at)
  }
}, interval)
