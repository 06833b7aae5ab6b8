/**
 * Reads the clock state from the time daemon: chrony, ntpd (including NTPsec), ptp4l with phc2sys, or
 * systemd-timesyncd. The result is for operators; no right depends on it (SPEC Q4).
 *
 * These daemons keep answering after they have lost their source, so the age of the last measurement decides
 * whether the clock is considered synchronised.
 */
import { execFile } from "node:child_process"
import { existsSync, statSync } from "node:fs"
import { promisify } from "node:util"
import { wallNow } from "../host/kernel/clock.ts"
import { isProgramRunning } from "../host/programs/processes.ts"
import type { HealthSample } from "./messages.ts"

/** The deviation is positive if the system clock is ahead of its source. */
export type ClockHealth = Pick<HealthSample, "clockDeviationMicros" | "clockSource">

/** In ms. */
const answerTimeout = 2_000

/**
 * In seconds. chrony and ntpd poll their sources at least every 1024 s, timesyncd every 2048 s. Three replies
 * in a row may be lost.
 */
const staleAfter = { chrony: 4 * 1024, ntpd: 4 * 1024, timesyncd: 4 * 2048 } as const

const unsynchronised: ClockHealth = { clockSource: "unsynchronised", clockDeviationMicros: 0 }

interface TimeDaemon {
  /** One of these files exists while the daemon runs. */
  readonly runtimeFiles: readonly string[]
  readonly read: () => Promise<ClockHealth | undefined>
}

/** In order of precedence: if several run, the first one controls the system clock. */
const timeDaemons: readonly TimeDaemon[] = [
  {
    runtimeFiles: ["/run/chrony/chronyd.pid", "/run/chronyd.pid"],
    read: async () => parseChronyTracking(await ask("chronyc", "-c", "tracking"), secondsNow()),
  },
  {
    runtimeFiles: ["/run/ntpd.pid", "/run/ntp/ntpd.pid"],
    read: async () => parseNtpVariables(await ask("ntpq", "-c", "rv 0 leap,offset,reftime"), secondsNow()),
  },
  {
    runtimeFiles: ["/run/ptp4l"],
    read: async () => {
      const questions = ["PORT_DATA_SET", "TIME_STATUS_NP", "PORT_PROPERTIES_NP"].map((name) => `GET ${name}`)
      return parsePtp(await ask("pmc", "-u", "-b", "0", ...questions), isProgramRunning)
    },
  },
  {
    runtimeFiles: ["/run/systemd/timesync"],
    read: async () => {
      const synchronisedAt = modifiedAt("/run/systemd/timesync/synchronized")
      if (synchronisedAt === undefined || secondsNow() - synchronisedAt > staleAfter.timesyncd)
        return unsynchronised
      return parseTimesyncStatus(await ask("timedatectl", "timesync-status"))
    },
  },
]

/** Reports `none` if no known time daemon is running. */
export async function readClockHealth(): Promise<ClockHealth> {
  const running = timeDaemons.find(({ runtimeFiles }) => runtimeFiles.some((path) => existsSync(path)))
  if (running === undefined) return { clockSource: "none", clockDeviationMicros: 0 }
  // A daemon that runs but cannot be queried is not known to keep the clock synchronised.
  return (await running.read()) ?? unsynchronised
}

/**
 * Reads a line of `chronyc -c tracking`: reference, name, stratum, time of the last measurement, offset
 * of the system time in seconds (positive if it is behind) ... state.
 */
export function parseChronyTracking(line: string, now: number): ClockHealth | undefined {
  const fields = line.trim().split(",")
  const measuredAt = Number(fields[3])
  const offset = Number(fields[4])
  if (fields.length < 14 || !Number.isFinite(offset) || !Number.isFinite(measuredAt)) return undefined
  if (fields[13] === "Not synchronised" || now - measuredAt > staleAfter.chrony) return unsynchronised
  const isPtp = /^(PTP|PHC)/.test(fields[1] ?? "")
  return { clockSource: isPtp ? "ptp" : "ntp", clockDeviationMicros: microsAhead(offset) }
}

/** Seconds between the NTP epoch (1900) and the Unix epoch (1970). */
const ntpEpoch = 2_208_988_800

/**
 * Reads `leap=00, offset=-0.123, reftime=e9b1c2d3.12345678 ...`. The offset is in ms, positive if the clock
 * is behind.
 */
export function parseNtpVariables(text: string, now: number): ClockHealth | undefined {
  const leap = /\bleap=(\w+)/.exec(text)?.[1]
  const offset = Number(/\boffset=([-+\d.]+)/.exec(text)?.[1])
  const measuredAt = Number.parseInt(/\breftime=(?:0x)?([0-9a-f]{8})\./i.exec(text)?.[1] ?? "", 16) - ntpEpoch
  if (leap === undefined || !Number.isFinite(offset) || Number.isNaN(measuredAt)) return undefined
  const isLost = /^(11|3)$/.test(leap) || now - measuredAt > staleAfter.ntpd
  return isLost ? unsynchronised : { clockSource: "ntp", clockDeviationMicros: microsAhead(offset / 1000) }
}

/**
 * Reads the answers of `pmc`. The state of the port decides, because ptp4l reports its grandmaster as present
 * for several seconds after it is gone. `master_offset` is in ns, positive if the clock is ahead.
 *
 * With hardware timestamps, its default, ptp4l disciplines the NIC's clock, and `master_offset` refers to
 * that clock. phc2sys then synchronises the system clock to it. With software or legacy timestamps, ptp4l
 * disciplines the system clock itself.
 */
export function parsePtp(text: string, isRunning: (program: string) => boolean): ClockHealth | undefined {
  const states = [...text.matchAll(/\bportState\s+(\w+)/g)].map(([, state]) => state)
  const offset = Number(/\bmaster_offset\s+(-?\d+)/.exec(text)?.[1])
  if (states.length === 0 || !Number.isFinite(offset)) return undefined
  const keepsSystemClock = /\btimestamping\s+(SOFTWARE|LEGACY_HW)\b/.test(text) || isRunning("phc2sys")
  if (!states.includes("SLAVE") || !keepsSystemClock) return unsynchronised
  return { clockSource: "ptp", clockDeviationMicros: Math.round(offset / 1000) }
}

const unitSeconds: Readonly<Record<string, number>> = {
  us: 1e-6,
  ms: 1e-3,
  s: 1,
  min: 60,
  h: 3600,
  d: 86_400,
}

/**
 * Reads the line `Offset: -1min 2.5s` of `timedatectl timesync-status`. It is positive if the clock is
 * behind.
 */
export function parseTimesyncStatus(text: string): ClockHealth | undefined {
  const [, sign, spans] = /^[ \t]*Offset: ([-+]?)(.+)$/m.exec(text) ?? []
  const parts = [...(spans ?? "").matchAll(/(?<![\d.])([\d.]+)\s*(us|ms|min|s|h|d)\b/g)]
  if (spans === undefined || (parts.length === 0 && spans.trim() !== "0")) return undefined
  const seconds = parts.reduce(
    (sum, [, count, unit = ""]) => sum + Number(count) * (unitSeconds[unit] ?? 0),
    0,
  )
  return { clockSource: "ntp", clockDeviationMicros: microsAhead(sign === "-" ? -seconds : seconds) }
}

/** `behind`: seconds by which the system clock is behind its source. */
function microsAhead(behind: number): number {
  return Math.round(-behind * 1e6) + 0
}

const secondsNow = (): number => wallNow() / 1000

function modifiedAt(path: string): number | undefined {
  const milliseconds = statSync(path, { throwIfNoEntry: false })?.mtimeMs
  return milliseconds === undefined ? undefined : milliseconds / 1000
}

/** Returns an empty string if the command is missing or times out. */
async function ask(program: string, ...parameters: readonly string[]): Promise<string> {
  const environment = { PATH: process.env.PATH ?? "/usr/sbin:/usr/bin:/sbin:/bin", LC_ALL: "C" }
  try {
    const answer = await promisify(execFile)(program, parameters, {
      timeout: answerTimeout,
      env: environment,
    })
    return answer.stdout
  } catch {
    return ""
  }
}
