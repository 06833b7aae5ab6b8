/**
 * Samples the machine's load, memory pressure and clock quality every two seconds. The result is for
 * operators and for placement; no right depends on it.
 */
import { type AdjustedInstant, after, millis } from "../../protocol/units.ts"
import { wallNow } from "../host/kernel/clock.ts"
import { readOptional } from "../host/kernel/optional-files.ts"
import type { HealthSample } from "./messages.ts"
import { readClockHealth } from "./time-sync.ts"

/** In ms: slightly less than two pings of the real-time process. */
const sampleInterval = millis(1_900)
/** In ms. Time daemons measure about once a minute, so polling more often would only waste processes. */
const clockInterval = millis(30_000)

type ClockSample = Pick<HealthSample, "clockSource" | "clockDeviationMicros" | "clockAsked">

/** Returns a function to be called about once a second. It returns `undefined` if no new sample is due. */
export function healthSampler(now: () => AdjustedInstant): () => HealthSample | undefined {
  let processor = readProcessorTimes()
  let clock: ClockSample = { clockSource: "none", clockDeviationMicros: 0, clockAsked: undefined }
  let clockDue = now()
  let due = clockDue
  const lookAtClock = async (): Promise<void> => {
    const health = await readClockHealth()
    clock = { ...health, clockAsked: { wall: wallNow(), monotonic: now() } }
  }
  return () => {
    const at = now()
    if (at >= clockDue) {
      clockDue = after(at, clockInterval)
      void lookAtClock()
    }
    if (at < due) return undefined
    due = after(at, sampleInterval)
    const before = processor
    processor = readProcessorTimes()
    const cpuLoadPercent = loadBetween(before, processor)
    const sample = { cpuLoadPercent, memoryPressurePercent: readMemoryPressure(), ...clock }
    clock = { ...clock, clockAsked: undefined }
    return sample
  }
}

export interface ProcessorTimes {
  readonly busy: number
  readonly total: number
}

/** First line of /proc/stat: user nice system idle iowait irq softirq steal. */
export function parseProcessorTimes(text: string): ProcessorTimes {
  const [, ...numbers] = text.slice(0, text.indexOf("\n")).trim().split(/\s+/)
  const times = numbers.slice(0, 8).map(Number)
  const total = times.reduce((sum, each) => sum + each, 0)
  return { total, busy: total - (times[3] ?? 0) - (times[4] ?? 0) }
}

export function loadBetween(before: ProcessorTimes, now: ProcessorTimes): number {
  const total = now.total - before.total
  return total <= 0 ? 0 : Math.round((100 * (now.busy - before.busy)) / total)
}

/**
 * Percentage of the last ten seconds in which a task waited for memory. On kernels without PSI, the
 * percentage of memory in use.
 */
export function parseMemoryPressure(pressure: string | undefined, meminfo: string | undefined): number {
  const waited = /^some avg10=([\d.]+)/m.exec(pressure ?? "")?.[1]
  if (waited !== undefined) return Math.round(Number(waited))
  const total = Number(/^MemTotal:\s+(\d+)/m.exec(meminfo ?? "")?.[1])
  const available = Number(/^MemAvailable:\s+(\d+)/m.exec(meminfo ?? "")?.[1])
  return total > 0 && available >= 0 ? Math.round(100 * (1 - available / total)) : 0
}

function readProcessorTimes(): ProcessorTimes {
  return parseProcessorTimes(readOptional("/proc/stat") ?? "cpu 0 0 0 0\n")
}

function readMemoryPressure(): number {
  const pressure = readOptional("/proc/pressure/memory")
  return parseMemoryPressure(pressure, pressure ? undefined : readOptional("/proc/meminfo"))
}
