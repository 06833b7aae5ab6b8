/** The words, symbols and colours of the overview's states. Colour never stands alone. */
import type { Answer, Condition } from "../../../../protocol/losses.ts"
import type { IconName } from "../icons.ts"
import type { Topology } from "../overview.ts"
import type { Look } from "../pages/parts.ts"

export interface Shown {
  readonly word: string
  readonly look: Look
  readonly symbol: IconName
}

export const shown = (word: string, look: Look, symbol: IconName): Shown => ({ word, look, symbol })

export const conditionLooks: Readonly<Record<Condition, Shown>> = {
  "never-heard": shown("Never heard", "plain", "never"),
  "no-contact": shown("No contact", "bad", "silent"),
  down: shown("Down", "bad", "down"),
  "no-quorum": shown("No quorum", "bad", "vote"),
  blocked: shown("Blocked", "bad", "rest"),
  "at-risk": shown("At risk", "warn", "risk"),
  degraded: shown("Degraded", "warn", "half"),
  unknown: shown("Unknown", "plain", "ask"),
  healthy: shown("Healthy", "good", "ok"),
}

export const answerLooks: Readonly<Record<Answer, Shown>> = {
  no: shown("No", "warn", "risk"),
  unknown: shown("Unknown", "plain", "ask"),
  "not-covered": shown("No", "plain", "silent"),
  partly: shown("Partly", "plain", "half"),
  yes: shown("Yes", "good", "ok"),
}

/** The class that gives an element the colour of a site. */
export function hueOf({ sites }: Pick<Topology, "sites">, site: string | undefined): string {
  const index = sites.findIndex(({ name }) => name === site)
  return `hue-${index < 0 ? "none" : "abc"[index % 3]}`
}

/** The names that apply, as a `class` attribute. */
export function classes(...names: readonly (string | false | undefined)[]): string {
  return names.filter(Boolean).join(" ")
}
