/** Pacemaker's spellings of booleans, scores, durations and roles. Other text gives undefined. */
import { secretUrl } from "../draft.ts"

export const infinity = 1_000_000

export function truthOf(text: string | undefined): boolean | undefined {
  if (/^(true|yes|y|on|1)$/i.test(text ?? "")) return true
  return /^(false|no|n|off|0)$/i.test(text ?? "") ? false : undefined
}

export function scoreOf(text: string | undefined): number | undefined {
  const [, sign, amount] = /^([+-]?)(INFINITY|\d+)$/i.exec(text?.trim() ?? "") ?? []
  if (amount === undefined) return undefined
  return (sign === "-" ? -1 : 1) * (/^\d/.test(amount) ? Math.min(Number(amount), infinity) : infinity)
}

/** -INFINITY outweighs INFINITY, which outweighs any number. */
export function sumOfScores(scores: readonly number[]): number {
  if (scores.includes(-infinity)) return -infinity
  if (scores.includes(infinity)) return infinity
  const sum = scores.reduce((total, score) => total + score, 0)
  return clamp(sum, -infinity, infinity)
}

export function clamp(value: number, min: number, max: number): number {
  return Math.min(Math.max(value, min), max)
}

const units = new Map(
  Object.entries({ us: 0.001, usec: 0.001, ms: 1, msec: 1, "": 1e3, s: 1e3, sec: 1e3 }).concat(
    Object.entries({ m: 60e3, min: 60e3, h: 3_600e3, hr: 3_600e3 }),
  ),
)

/** In milliseconds. Reads `30` (seconds), `500ms`, `2min` and ISO 8601's `PT1M30S`. */
export function durationOf(text: string | undefined): number | undefined {
  const trimmed = text?.trim() ?? ""
  const period = /^P(?=.*\d)(?:(\d+)W)?(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+)S)?)?$/.exec(trimmed)
  if (period !== null)
    return [604_800, 86_400, 3_600, 60, 1].reduce(
      (sum, seconds, index) => sum + Number(period[index + 1] ?? 0) * seconds * 1e3,
      0,
    )
  const [, amount, unit = ""] = /^(\d+(?:\.\d+)?) *([a-z]*)$/i.exec(trimmed) ?? []
  const factor = units.get(unit.toLowerCase())
  return amount === undefined || factor === undefined ? undefined : Math.ceil(Number(amount) * factor)
}

export type Role = "started" | "stopped" | "promoted" | "unpromoted"

const roles = new Map<string, Role>([
  ["started", "started"],
  ["stopped", "stopped"],
  ["promoted", "promoted"],
  ["master", "promoted"],
  ["unpromoted", "unpromoted"],
  ["slave", "unpromoted"],
])

export function roleOf(text = "Started"): Role | undefined {
  return roles.get(text.toLowerCase())
}

export function wordsOf(text: string | undefined, separator = /\s+/): readonly string[] {
  return (text ?? "").split(separator).filter((word) => word !== "")
}

/**
 * Supports a literal with `^`, `$` and a leading or trailing `.*`. Other regular expressions are not run,
 * because their dialect differs and they can take exponential time.
 */
export function matcherOf(pattern: string): ((name: string) => boolean) | undefined {
  const [, not, source] = /^(!?)(\^?(?:\.\*)?[\w-]{0,100}(?:\.\*)?\$?)$/.exec(pattern) ?? []
  if (source === undefined) return undefined
  const expression = new RegExp(source.replace(/^\^?\.\*/, "").replace(/\.\*\$?$/, ""))
  return (name) => expression.test(name) === (not === "")
}

const secretWord =
  /pass(?!ive|through)|pwd|secret|token|credential|community|bearer|authorization|(?:^|[^a-z])(?:pw|pin|psk|kg)(?![a-z])|keys?(?![a-z])/i

/** Errs towards yes, because a parameter that is left out is named, and a password that is copied is not. */
export function looksSecret(name: string, value: string): boolean {
  // `cibsecret` leaves this in place of the value.
  if (value === "lrm://" || secretUrl.test(value)) return true
  const isPath = /^\/[\w./-]*$/.test(value)
  if (secretWord.test(name) || /^auth./i.test(name)) return !(isPath && /file|path|dir|script/i.test(name))
  if (isPath) return false
  const hasLogin = wordsOf(value).some((word) => /[:/]/.test(word.slice(0, word.lastIndexOf("@") + 1)))
  const hasOption = /(?:^|\s)(?:-[pPaw] ?[^\d\s/-]|(?:-[uU]|--user)[ =]?[\w.-]{1,64}[:%])/.test(value)
  return hasLogin || hasOption || (/[=:\s]|^-/.test(value) && secretWord.test(value))
}
