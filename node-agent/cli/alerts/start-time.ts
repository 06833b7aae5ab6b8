/** The time of `--from`. */
import { usageFailure, warn } from "../command.ts"

/**
 * Refuses dates whose day and month could be confused, because `Date.parse` takes 03.04.2027 for the 4th of
 * March. It also takes the 31st of April for the 1st of May.
 */
export function startTimeOf(text: string): number {
  const reordered = withYearFirst(text)
  const time = parseClearTime(reordered ?? text)
  if (!Number.isFinite(time))
    throw usageFailure(
      `--from ${text}: expected a time that begins with year, month and day, for example 2026-12-01T08:00:00Z`,
    )
  if (reordered !== undefined)
    warn(`--from ${text} is read as ${new Date(time).toISOString()}; begin with the year to be sure`)
  return time
}

/** `12/31/2027 08:00` as `2027/12/31 08:00`. Undefined unless exactly one reading is possible. */
function withYearFirst(text: string): string | undefined {
  const [, first, second, year = "", rest] =
    /^(?:[a-z]{3,9},? )?(\d\d?)[-/. ](\d\d?)[-/. ](\d{4}|\d\d)(,? .*|)$/i.exec(text.trim()) ?? []
  const [month, day] = [Number(first), Number(second)].toSorted((a, b) => a - b)
  if (rest === undefined || month === undefined || day === undefined) return undefined
  if (day <= 12 && day !== month) return undefined
  if (year.length === 4) return `${year}/${month}/${day}${rest}`
  // 27/12/31 may begin with its year, and so may 11/11/27.
  return Number(second) > 12 ? `20${year}/${month}/${day}${rest}` : undefined
}

function parseClearTime(text: string): number {
  const isClear = /^\d{4}[-/. ]/.test(text) || /jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec/i.test(text)
  const [year, month = 0, day] = /^(\d{4})[-/. ](\d\d?)[-/. ](\d\d?)/.exec(text)?.slice(1).map(Number) ?? []
  const exists = year === undefined || new Date(Date.UTC(year, month - 1, day)).getUTCMonth() === month - 1
  return isClear && exists ? Date.parse(text) : Number.NaN
}
