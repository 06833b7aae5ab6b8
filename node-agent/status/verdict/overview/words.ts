/** Short phrases for the overview. */

import { inWords } from "../../../../protocol/wording.ts"
import { duration } from "../words.ts"

/** `web and db`, or `5 services` if the names would be too many. */
export function named(names: readonly string[], plural = "services"): string {
  return names.length > 3 ? `${names.length} ${plural}` : inWords(names)
}

/** `web stops`, `web and db stop`. */
export function doing(services: readonly string[], verb: string, singular = `${verb}s`): string {
  return `${named(services)} ${services.length === 1 ? singular : verb}`
}

/** `\u2264 1.1 s`, which a line break does not split. */
export function atMost(time: number): string {
  return `\u2264 ${duration(time)}`.replaceAll(" ", "\u00a0")
}
