/**
 * Runs in the virtual machine and adjusts the kernel's clock as far as time daemons can. Measures on the raw clock
 * when the kernel's timers on the adjusted clock expire: the timeout of an open gate, and that of softdog.
 *
 * Prints one line of JSON for each adjustment (`Measurement`).
 */
import { createSocket } from "node:dgram"
import { constants, openSync, readSync } from "node:fs"
import { setTimeout as sleep } from "node:timers/promises"
import { monotonicNow, RightsClock, rawClock } from "../../node-agent/host/kernel/clock.ts"
import { Gate } from "../../node-agent/host/kernel/gate/gate.ts"
import { loadNative } from "../../node-agent/host/kernel/native.ts"
import { Watchdog } from "../../node-agent/host/watchdog/watchdog.ts"
import {
  type AdjustedInstant,
  after,
  elapsed,
  type Instant,
  instant,
  millis,
  serviceName,
} from "../../protocol/units.ts"
import { stepWallClock } from "./wall-clock.ts"

export interface Measurement {
  readonly adjustment: string
  /** How much slower the adjusted clock ran than the raw one when it was slowest, in ppm. */
  readonly slowdown_ppm: number
  /** How long before the end of a right the gate closed, if its deadline was handed over as the agent does it. */
  readonly gate_early_ms: number
  /** The same if nothing but the timeout in the kernel closes it. */
  readonly timeout_early_ms: number
  /** The same as the first for a deadline that was only converted. */
  readonly converted_early_ms: number
  readonly softdog_s: number
}

/** What `adjtimex` is asked for. `offset_ms` is removed by a quarter a second, which is the fastest. */
interface Adjustment {
  readonly tick_us: number
  readonly frequency_ppm: number
  readonly offset_ms: number
}

const none: Adjustment = { tick_us: 10_000, frequency_ppm: 0, offset_ms: 0 }
const adjustments: Readonly<Record<string, Adjustment>> = {
  none,
  "slowest tick and frequency": { tick_us: 9_000, frequency_ppm: -500, offset_ms: 0 },
  "largest offset and slowest frequency": { tick_us: 10_000, frequency_ppm: -500, offset_ms: -400 },
  "fastest tick and frequency": { tick_us: 11_000, frequency_ppm: 500, offset_ms: 0 },
  "slowest tick, frequency and offset at once": { tick_us: 9_000, frequency_ppm: -500, offset_ms: -500 },
}

/** How long the right lasts for which the gate is opened. */
const right = millis(2_000)
const address = "10.9.9.9"
const port = 9_999
const service = serviceName("probe")
const [softdogTimeout = "6"] = process.argv.slice(2)

const loaded = await loadNative()
if (loaded.kind === "error") throw new Error(loaded.error)
const native = loaded.value
const clock = new RightsClock(rawClock(native))

/** Fields of `struct timex` on x64 that are set here, as offsets in bytes. */
const timex = { modes: 0, offset: 8, frequency: 16, status: 40, constant: 48, tick: 88, length: 208 } as const
/** ADJ_OFFSET, ADJ_FREQUENCY, ADJ_STATUS, ADJ_TIMECONST, ADJ_NANO, ADJ_TICK. */
const allModes = 0x1 | 0x2 | 0x10 | 0x20 | 0x2000 | 0x4000
/** STA_PLL: the kernel removes the offset. */
const phaseLocked = 1

function adjust({ tick_us, frequency_ppm, offset_ms }: Adjustment): void {
  const bytes = Buffer.alloc(timex.length)
  bytes.writeUInt32LE(allModes, timex.modes)
  bytes.writeBigInt64LE(BigInt(offset_ms * 1e6), timex.offset)
  bytes.writeBigInt64LE(BigInt(frequency_ppm * 65_536), timex.frequency)
  bytes.writeInt32LE(phaseLocked, timex.status)
  bytes.writeBigInt64LE(0n, timex.constant)
  bytes.writeBigInt64LE(BigInt(tick_us), timex.tick)
  native.declare("adjtimex", "int", ["bytes"])(bytes)
}

const gate = new Gate({
  addresses: new Map([[service, [address]]]),
  ports: new Map(),
  nodes: [],
  servicePorts: new Map(),
  own: [],
  lease: millis(1.25 * right),
  native,
  changed: () => undefined,
  log: () => undefined,
})
if (gate.state.kind !== "ready") throw new Error(JSON.stringify(gate.state))

/** When the latest datagram was sent that has passed the gate. */
let passed = clock.now()
const receiver = createSocket("udp4", (bytes) => {
  passed = instant(bytes.readDoubleLE())
})
const sender = createSocket("udp4")
receiver.bind(port, address)
setInterval(() => {
  const bytes = Buffer.alloc(8)
  bytes.writeDoubleLE(clock.now())
  sender.send(bytes, port, address)
}, 1)

/** How long before the end of a right the gate closes. */
async function gateEarly(handOver: (deadline: Instant) => AdjustedInstant): Promise<number> {
  const end = after(clock.now(), right)
  gate.set(service, handOver(end))
  gate.write()
  await sleep(1.25 * right)
  return elapsed(passed, end)
}

/**
 * The same where only the timeout closes the gate. An element has an end in real time as well (SPEC G3), so real
 * time is set back. A timeout is measured from the write, so the time that the write took is not its fault.
 */
async function timeoutEarly(): Promise<number> {
  const end = after(clock.now(), right)
  gate.set(service, clock.handedOver(end))
  gate.write()
  const written = elapsed(end, after(clock.now(), right))
  await sleep(right / 2)
  stepWallClock(native, -right / 4)
  await sleep(0.75 * right)
  return elapsed(passed, end) + written
}

const converted = (deadline: Instant): AdjustedInstant =>
  after(monotonicNow(), elapsed(clock.now(), deadline))

const watchdog = new Watchdog({
  native,
  stateDirectory: "/run",
  configured: () => ({ device: "/dev/watchdog0", timeout: millis(Number(softdogTimeout) * 1000) }),
  deliver: (event) => {
    if (event.kind === "watchdog-failed") throw new Error(event.reason)
  },
})
const kernelLog = openSync("/dev/kmsg", constants.O_RDONLY | constants.O_NONBLOCK)

/** The next line of the kernel's log, if there is one. */
function kernelLine(): string | undefined {
  const bytes = Buffer.alloc(8_192)
  try {
    return bytes.toString("utf8", 0, readSync(kernelLog, bytes))
  } catch {
    // There is no further line, or lines were lost.
    return undefined
  }
}

/** How long softdog waits for the next feed. It was loaded with `soft_noboot` and only says that it fires. */
async function softdogFires(): Promise<number> {
  const from = clock.now()
  watchdog.arm()
  watchdog.feed()
  for (;;) {
    const line = kernelLine()
    if (line?.includes("Reboot ignored") === true) return elapsed(from, clock.now()) / 1_000
    if (line === undefined) await sleep(1)
  }
}

/**
 * While the gate is open. An offset is removed from the next second on, and less and less. It takes the result that
 * the agent judges (SPEC A15.3): `adjustment` errs by a thousandth if the machine pauses for 0.2 ms between two readings.
 */
async function slowdownMost(): Promise<number> {
  let most = Number.NEGATIVE_INFINITY
  for (let measured = 0; measured < right; measured += right / 10) {
    await sleep(right / 10)
    most = Math.max(most, clock.compare())
  }
  return most
}

const rounded = (value: number): number => Math.round(value * 1_000) / 1_000

/** Adjusts the clock once more, because an offset is removed after some seconds. */
async function adjusted<T>(asked: Adjustment, measure: () => Promise<T>): Promise<T> {
  adjust(asked)
  return measure()
}

for (const [adjustment, asked] of Object.entries(adjustments)) {
  adjust(none)
  await sleep(100)
  clock.compare()
  const fires = adjusted(asked, softdogFires)
  const slowdown = slowdownMost()
  const measurement: Measurement = {
    adjustment,
    gate_early_ms: rounded(await adjusted(asked, () => gateEarly((deadline) => clock.handedOver(deadline)))),
    slowdown_ppm: await slowdown,
    timeout_early_ms: rounded(await adjusted(asked, timeoutEarly)),
    converted_early_ms: rounded(await adjusted(asked, () => gateEarly(converted))),
    softdog_s: rounded(await fires),
  }
  process.stdout.write(`${JSON.stringify(measurement)}\n`)
}
process.exit(0)
