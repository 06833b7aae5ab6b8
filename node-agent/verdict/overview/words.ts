/** Short phrases for the overview. */
import { duration } from "../words.ts"

/** `web and db`, or `5 services` if the names would be too many. */
export function named(names: readonly string[], plural = "services", joint = "and"): string {
  if (names.length > 3) return `${names.length} ${plural}`
  return names.length < 2 ? names.join("") : `${names.slice(0, -1).join(", ")} ${joint} ${names.at(-1)}`
}

/** `web stops`, `web and db stop`. */
export function doing(services: readonly string[], verb: string, singular = `${verb}s`): string {
  return `${named(services)} ${services.length === 1 ? singular : verb}`
}

/** `\u2264 1.1 s`, which a line break does not split. */
export function atMost(time: number): string {
  return `\u2264 ${duration(time)}`.replaceAll(" ", "\u00a0")
}
