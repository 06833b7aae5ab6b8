/**
 * A client of many IPv4 addresses. After each SIGUSR2 it probes every address until another node answers there.
 * It prints `watching` when all have answered, and `back MS` when all have moved. MS is the time from the start of
 * the outage to the first answer at the last address.
 *
 * Started with the milliseconds between two probes, and the addresses.
 */
import "../runner/keep-compiled.ts"
import { createSocket } from "node:dgram"
import { probePort } from "./ports.ts"

const [interval = "", ...addresses] = process.argv.slice(2)
const socket = createSocket("udp4")
const probe = Buffer.from("probe")
const waiting = new Set<string>()
/** The first node that answered at each address. */
const owners = new Map<string, string>()
let lastOfOwner = 0

socket.on("error", () => undefined)
socket.on("message", (answer, { address }) => {
  if (!waiting.has(address)) return
  const [node = ""] = answer.toString().split(" ")
  if (!owners.has(address) && owners.set(address, node).size === addresses.length) say("watching")
  if (owners.get(address) === node) lastOfOwner = performance.now()
  else if (waiting.delete(address) && waiting.size === 0) say(`back ${performance.now() - lastOfOwner}`)
})
process.on("SIGUSR2", () => {
  owners.clear()
  for (const address of addresses) waiting.add(address)
})
setInterval(() => {
  for (const address of waiting) socket.send(probe, probePort, address)
}, Number(interval))
say("ready")

function say(line: string): void {
  process.stdout.write(`${line}\n`)
}
