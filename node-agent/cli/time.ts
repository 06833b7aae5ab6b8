/** Reads times and durations from the command line, and writes times. Errors name the option. */
import { type WallTime, wallTime } from "../../protocol/units.ts"
import { wallNow } from "../host/kernel/clock.ts"
import { usageFailure, warn } from "../host/output.ts"

const day = 86_400_000
const units: Readonly<Record<string, number>> = { s: 1_000, m: 60_000, h: 3_600_000, d: day }
/** Keeps the end of a duration within the range of `Date`. */
const durationMax = 999_999 * day

/** Reads `30m`, `12h` or `7d` as milliseconds. */
export function readDuration(option: string, text: string): number {
  const duration = parseDuration(text)
  if (duration <= durationMax) return duration
  throw usageFailure(`${option} ${text}: expected a duration, for example 30m or 2h`)
}

/** Reads a time, or a duration before now. `0` is the beginning of time. */
export function readPastTime(option: string, text: string): WallTime {
  const ago = text === "0" ? Number.POSITIVE_INFINITY : parseDuration(text)
  if (Number.isNaN(ago)) return readTime(option, text, "a duration such as 30m, 12h or 7d, or ")
  return wallTime(Math.max(wallNow() - ago, 0))
}

/** NaN if the text is not a duration. */
function parseDuration(text: string): number {
  const [, count, unit = ""] = /^(\d+)([smhd])$/.exec(text) ?? []
  return Number(count) * (units[unit] ?? 0)
}

/**
 * Reads a time whose date is unambiguous. `Date.parse` alone reads 03.04.2027 as the 4th of March,
 * the 31st of April as the 1st of May, and a date without a year as one in 2001.
 */
export function readTime(option: string, text: string, alternative = ""): WallTime {
  const clear = unambiguous(text)
  const time = Date.parse(clear ?? "")
  if (Number.isNaN(time))
    throw usageFailure(
      `${option} ${text}: expected ${alternative}a time that starts with year, month and day, for example 2026-12-01T08:00:00Z`,
    )
  if (clear !== text)
    warn(
      `${option} ${text} is read as ${new Date(time).toISOString()}; put the year first to avoid ambiguity`,
    )
  return wallTime(time)
}

const numericDate = /(?<![\d:])(\d+)[-/., ]+(\d\d?)[-/., ]+(\d{1,4})(?![\d:])/
const months = ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"]

/** The text in a form that `Date.parse` reads correctly. Undefined if its date is unclear or impossible. */
function unambiguous(text: string): string | undefined {
  const [date, first = "", second = "", third = ""] = numericDate.exec(text) ?? []
  if (date === undefined)
    return hasNamedDate(text) || /^\s*\d{4}([-/. ]\d\d?)?(\s*$|[T ]\d+:)/.test(text) ? text : undefined
  if (first.length >= 4) return exists(Number(first), Number(second), Number(third)) ? text : undefined
  const [month = 0, dayOfMonth = 0] = [Number(first), Number(second)].toSorted((a, b) => a - b)
  // With a two-digit year, the year could come first in 27/12/31, and also in 11/11/27.
  const isClear = third.length === 4 ? dayOfMonth > 12 || dayOfMonth === month : Number(second) > 12
  const year = new Date(`1/1/${third}`).getFullYear()
  if (!isClear || !exists(year, month, dayOfMonth)) return undefined
  return text.replace(date, `${year}/${month}/${dayOfMonth}`)
}

/** Whether the text has a month name and a year, and its day, if any, exists in that month. */
function hasNamedDate(text: string): boolean {
  const month = months.findIndex((name) => text.toLowerCase().includes(name)) + 1
  const numbers = text.replace(/\d+:[\d:.]+( ?[a-z]*[-+][\d:]+)?/i, "").match(/\d+/g) ?? []
  const hasYear = numbers.length > 1 || numbers[0]?.length === 4
  const dayOfMonth = Number(numbers.find(({ length }) => length <= 2) ?? 1)
  return month > 0 && hasYear && exists(new Date(text).getFullYear(), month, dayOfMonth)
}

function exists(year: number, month: number, dayOfMonth: number): boolean {
  return new Date(Date.UTC(year, month - 1, dayOfMonth)).getUTCMonth() === month - 1
}
