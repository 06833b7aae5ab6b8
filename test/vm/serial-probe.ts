/**
 * Runs in the virtual machine, where a cable joins two serial ports of emulated hardware. Sends frames in both
 * directions as agents do, and prints one line of JSON for each speed (`SerialFigures`).
 */
import { setTimeout as sleep } from "node:timers/promises"
import { SerialPort } from "../../node-agent/host/spares/serial-port.ts"

export interface SerialFigures {
  readonly baud: number
  readonly sent: number
  readonly arrived: number
  /** Time in ms for one frame after the other in each direction. */
  readonly took: number
}

const devices = ["/dev/ttyS1", "/dev/ttyS2"]
const frameBytes = 250
/** In ms. An emulated CPU is slow. */
const timeout = 20_000

for (const [baud, count] of [
  [115_200, 100],
  [9_600, 10],
] as const) {
  const arrived = new Set<string>()
  const [first, second] = devices.map((device) => {
    const setup = {
      kind: "serial",
      device,
      baud,
      cluster: "vm",
      self: 1,
      peers: [],
      scheduling: "none",
    } as const
    return new SerialPort(setup, {
      received: (frame) => arrived.add(`${device} ${Buffer.from(frame).readUInt16BE()}`),
      failed: (reason) => process.stdout.write(`${device} failed: ${reason}\n`),
    })
  })
  const began = performance.now()
  for (let number = 0; number < count; number += 1) {
    const frame = Buffer.alloc(frameBytes)
    frame.writeUInt16BE(number)
    for (const port of [first, second]) port?.send(frame, 1)
    const isThere = () => devices.every((device) => arrived.has(`${device} ${number}`))
    while (!isThere() && performance.now() < began + timeout) await sleep(1)
  }
  const figures: SerialFigures = {
    ...{ baud, sent: 2 * count, arrived: arrived.size },
    took: Math.round(performance.now() - began),
  }
  process.stdout.write(`${JSON.stringify(figures)}\n`)
  for (const port of [first, second]) port?.close()
}
process.exit()
