/**
 * The dead man's alarm, which fires when all sites have stopped posting (SPEC A2). An object hibernates
 * between keepalives and loses all unstored state, and each stored row costs money, so keepalives store
 * nothing. Instead, a post postpones the alarm if it would fire less than `dead_man_ms` after that post. When
 * this alarm fires, it therefore proves that no site has posted for `dead_man_ms`, whatever state the object
 * has lost.
 *
 * Such an alarm is set to a whole second. Alarms for other work never are, so the object can tell them apart
 * after waking up with no state in memory. Pure.
 */

import type { WallTime } from "../../../protocol/units.ts"
import { wallTime } from "../../../protocol/units.ts"
import type { WitnessConfiguration } from "../../portable/arbiter/configuration.ts"
import type { Watch } from "./sites.ts"

const second = 1_000

export const isDeadMan = (alarm: number): boolean => alarm % second === 0

/** A time for other work, moved by a millisecond if it would look like that of a dead man's alarm. */
export const forOtherWork = (at: WallTime): WallTime => (isDeadMan(at) ? wallTime(at + 1) : at)

/**
 * When the alarm must fire for silent sites; `undefined` if all known sites are silent already. `armed` is
 * the time to which the alarm is currently set, and is returned if it need not change.
 */
export function deadManAt(
  { sites }: Watch,
  { sites: names, dead_man_ms: deadMan }: WitnessConfiguration,
  armed: WallTime | undefined,
  now: WallTime,
): WallTime | undefined {
  const watched = names.flatMap((name) => sites[name] ?? []).filter(({ kind }) => kind !== "silent")
  if (watched.length === 0) return undefined
  const assumed = watched.flatMap(({ kind, at }) => (kind === "assumed" ? [at] : []))
  if (assumed.length > 0) return forOtherWork(wallTime(Math.min(...assumed) + deadMan))
  const current = armed !== undefined && isDeadMan(armed) ? armed : undefined
  const times = watched.flatMap(({ kind, at }) => (kind === "recalled" ? [] : [at]))
  // The object has just woken, and does not know what it missed.
  if (times.length === 0) return current ?? wholeSecond(now + deadMan)
  const last = Math.max(...times)
  const canStay = current !== undefined && current >= last + deadMan && current <= last + 2 * deadMan + second
  return canStay ? current : wholeSecond(last + 2 * deadMan)
}

/** The watch when the dead man's alarm fires at `alarm`: no site has posted later than the times in it. */
export function heardBefore(watch: Watch, alarm: number, configuration: WitnessConfiguration): Watch {
  if (!isDeadMan(alarm)) return watch
  const { sites } = withTimes(watch, alarm, configuration)
  const heard = Object.entries(sites).map(([site, known]) => {
    return [site, known.kind === "recalled" ? { ...known, kind: "heard" as const } : known] as const
  })
  return { ...watch, sites: Object.fromEntries(heard) }
}

/**
 * The watch of an object that woke up with no state in memory while its alarm is set to `alarm`: sites were
 * heard at these times or later.
 */
export function withTimes(
  watch: Watch,
  alarm: number | undefined,
  { dead_man_ms: deadMan }: WitnessConfiguration,
): Watch {
  if (alarm === undefined || !isDeadMan(alarm)) return watch
  const sites = Object.entries(watch.sites).map(([site, known]) => {
    const at = wallTime(Math.max(known.at, alarm - 2 * deadMan))
    return [site, known.kind === "recalled" ? { ...known, at } : known] as const
  })
  return { ...watch, sites: Object.fromEntries(sites) }
}

/** No site has posted after this time, or the alarm would have been postponed. Undefined for other alarms. */
export function noPostAfter(
  alarm: number | undefined,
  { dead_man_ms: deadMan }: WitnessConfiguration,
): WallTime | undefined {
  return alarm !== undefined && isDeadMan(alarm) ? wallTime(alarm - deadMan) : undefined
}

function wholeSecond(time: number): WallTime {
  return wallTime(Math.ceil(time / second) * second)
}
