/** What the displays claim about one failure, before it is caused. */
import type { FailureForecast } from "../../../protocol/verdict.ts"
import type { Status } from "../displays/displays.ts"
import type { Reading } from "../displays/reading.ts"
import type { Failure } from "../step.ts"
import { seconds } from "./allowance.ts"

/** The service survives the failure. */
export interface Claim {
  readonly service: string
  /** In ms. */
  readonly within: number
  /** The display and its words. */
  readonly source: string
}

/** The claim of a node's forecast. A cut between two nodes has an entry for each of them, and both must hold. */
export function forecastClaim({ status }: Status, failure: Failure, service: string): Claim | undefined {
  const entries = (status.forecast ?? [])
    .filter((each) => isAbout(each, failure))
    .flatMap(({ services }) => services.filter((each) => each.service === service))
  if (entries.length === 0 || entries.some(({ outcome }) => outcome !== "survived")) return undefined
  const within = Math.max(...entries.map(({ within_ms = 0 }) => within_ms))
  return {
    service,
    within,
    source: `the forecast of ${status.node.name} said: survived within ${seconds(within)}`,
  }
}

/** "Next failure: survived" covers every failure. It names no time, so the caller gives one. */
export function generalClaim(reading: Reading, service: string, within: number): Claim | undefined {
  return reading.saysSurvived
    ? { service, within, source: `${reading.display} said: ${reading.words}` }
    : undefined
}

export function isAbout({ kind, name }: FailureForecast, failure: Failure): boolean {
  switch (failure.kind) {
    case "node":
      return kind === "node" && name === failure.node
    case "site":
      return kind === "site" && name === failure.site
    case "witness":
      return kind === "witness"
    case "link":
      return kind === (failure.between === "sites" ? "site-link" : "node-link")
  }
}
