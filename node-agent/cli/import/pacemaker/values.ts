/** Pacemaker's spellings of scores, roles and patterns. Other text gives undefined. */
import { clamp } from "../values.ts"

export const infinity = 1_000_000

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
