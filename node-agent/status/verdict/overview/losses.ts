/**
 * The forecast and the verdict as one answer for each failure. It needs only the status, so the control
 * process can report it to the witness too.
 */

import { type Answer, answers, type Loss } from "../../../../protocol/losses.ts"
import { type FailureForecast, type ServiceForecast, worstOf } from "../../../../protocol/verdict.ts"
import type { Verdict as Shown } from "../../../../worker/portable/dashboard/overview.ts"
import type { StatusAnswer } from "../../report/answer.ts"
import type { NodeStatus } from "../../report/status.ts"
import { doubtBetweenSites, pathDoubts } from "../links.ts"
import { flappingMember } from "../next-failure.ts"
import type { Verdict } from "../verdict.ts"
import { standbysIn } from "../whereabouts.ts"
import { atMost, doing, named } from "./words.ts"

/** Without quorum or a recent status, the forecast is void. */
const isForecastValid = ({ kind }: Verdict): boolean => kind === "healthy" || kind === "degraded"

/** The forecast, in which nothing is survived while the verdict doubts all of it. */
export function forecastOf(answer: StatusAnswer, verdict: Verdict): readonly FailureForecast[] {
  const { forecast = [] } = answer.status
  if (!isForecastValid(verdict)) return []
  if (pathDoubts(answer).length === 0 && flappingMember(answer.status) === undefined) return forecast
  return forecast.map((failure) => ({
    ...failure,
    services: failure.services.map((each) =>
      each.outcome === "survived" ? { ...each, outcome: "unknown" } : each,
    ),
  }))
}

export function answerFor({ outcome, by_design }: ServiceForecast): Answer {
  if (outcome === "not-survived") return by_design === true ? "not-covered" : "no"
  return outcome === "survived" ? "yes" : "unknown"
}

export function worstAnswer(all: readonly Answer[]): Answer {
  const worst = answers.find((each) => all.includes(each)) ?? "unknown"
  return worst === "not-covered" && all.some((each) => each !== worst) ? "partly" : worst
}

interface Effect {
  readonly answer: Answer
  /** Undefined if there is nothing to tell. */
  readonly text: string | undefined
}

/** What each failure would do to the services of this site, and to those that it would take over. */
export function lossesOf(answer: StatusAnswer, verdict: Verdict): readonly Loss[] {
  const { status } = answer
  const failures = forecastOf(answer, verdict)
  const takeovers = takeoversOf(answer, verdict)
  const unforecast = [...takeovers.keys()]
    .filter((site) => !failures.some(({ kind, name }) => kind === "site" && name === site))
    .map((name): FailureForecast => ({ kind: "site", name, outcome: "unknown", services: [] }))
  return [...failures, ...unforecast].map((failure) => {
    const { kind, name } = failure
    const effects = [...effectsOf(failure, status), ...((kind === "site" && takeovers.get(name ?? "")) || [])]
    const told = effects.flatMap(({ text }) => text ?? [])
    const quiet = quietWords(failure, takeovers.size === 0 ? "" : ` at ${status.node.site}`)
    return {
      kind,
      name,
      answer: worstAnswer(effects.map((each) => each.answer)),
      text: told.join("; ") || quiet,
    }
  })
}

function quietWords({ kind, services }: FailureForecast, where: string): string {
  const pause = Math.max(0, ...services.map(({ within_ms = 0 }) => within_ms))
  const mayRestart = services.some(({ cause }) => cause?.code === "lease-too-short")
  if (mayRestart) return "services may restart, because lease_ms is too short"
  if (pause > 0) return `a pause of ${atMost(pause)}`
  return `nothing ${kind === "witness" ? "stops" : "moves"}${where}`
}

function effectsOf({ kind, services }: FailureForecast, { outlook = [] }: NodeStatus): readonly Effect[] {
  const fates = services.map((each) => {
    const { owner } = outlook.find(({ service }) => service === each.service) ?? {}
    const places = [...(each.nodes ?? []), ...(each.sites ?? [])]
    const isMoved = each.outcome === "survived" && places.some((place) => place !== owner)
    const fate = isMoved ? "moves" : each.loses_writes ? "lossy" : each.outcome
    return { ...each, fate, to: places.join(" or ") }
  })
  const told = (fate: string, words: (names: readonly string[]) => string | undefined): readonly Effect[] => {
    const same = fates.filter((each) => each.fate === fate)
    return same.map((each, index) => ({
      answer: answerFor(each),
      text: index === 0 ? words(same.map(({ service }) => service)) : undefined,
    }))
  }
  const moved = fates.filter(({ fate }) => fate === "moves")
  const targets = [...new Set(moved.map(({ to }) => to))]
  const within = atMost(Math.max(0, ...moved.map(({ within_ms = 0 }) => within_ms)))
  const isShort = targets.length > 1 || (kind === "node" && worstOf(services) === "survived")
  const takeover = `${named(targets, "nodes")} ${targets.length === 1 ? "takes" : "take"} over`
  return [
    ...told(
      "moves",
      (names) => `${isShort ? takeover : `${doing(names, "move")} to ${targets[0]}`} in ${within}`,
    ),
    ...told("not-survived", (names) => doing(names, "stop")),
    ...told("lossy", (names) => `${named(names)} may lose writes`),
    ...told("unknown", (names) => `not known for ${named(names)}`),
    ...told("survived", () => undefined),
  ]
}

/** Whether this site would take over, for each service whose ticket another site holds. */
export function standbyAnswers(answer: StatusAnswer, verdict: Verdict) {
  if (!isForecastValid(verdict)) return []
  return standbysIn(answer.status, doubtBetweenSites(answer)).map((standby) => {
    const { readiness, by_design } = standby
    const outcome = ({ ready: "survived", "not-ready": "not-survived", unknown: "unknown" } as const)[
      readiness
    ]
    return { ...standby, answer: answerFor({ service: standby.service, outcome, by_design }) }
  })
}

/** What the loss of each other site would do to the services that run there. */
function takeoversOf(answer: StatusAnswer, verdict: Verdict): ReadonlyMap<string, readonly Effect[]> {
  const standbys = standbyAnswers(answer, verdict)
  const away = (isForecastValid(verdict) ? verdict.services : []).flatMap(({ name, site }) =>
    site === undefined
      ? []
      : { name, site, answer: standbys.find(({ service }) => service === name)?.answer ?? "unknown" },
  )
  const effectOf = (fate: Answer, names: readonly string[]): Effect => {
    const own = answer.status.node.site
    if (fate === "unknown") return { answer: fate, text: `not known for ${named(names)}` }
    return { answer: fate, text: `${own} ${fate === "yes" ? "can" : "cannot"} take over ${named(names)}` }
  }
  return new Map(
    [...Map.groupBy(away, ({ site }) => site)].map(([site, all]) => [
      site,
      [...Map.groupBy(all, (each) => each.answer)]
        .toSorted(([a], [b]) => answers.indexOf(b) - answers.indexOf(a))
        .map(([fate, same]) =>
          effectOf(
            fate,
            same.map(({ name }) => name),
          ),
        ),
    ]),
  )
}

/** "Would the next failure be survived?" None if the verdict has no forecast. */
export function answersOf(
  { status }: StatusAnswer,
  verdict: Verdict,
  losses: readonly Loss[],
): Shown["answers"] {
  if (losses.length === 0) return []
  const hasForecast = (status.forecast ?? []).length > 0
  const tile = (about: string, applies: (loss: Loss) => boolean) => {
    const worst = worstAnswer(losses.filter(applies).map(({ answer }) => answer))
    // The forecast leaves out the services that do not run.
    return { about, answer: worst === "yes" && verdict.not_running.length > 0 ? "unknown" : worst } as const
  }
  const sites = losses.filter(({ kind }) => kind === "site")
  const [only] = sites
  const tiles = [
    tile(
      hasForecast && verdict.services.some(({ site }) => site !== undefined) ? "A node here" : "A node",
      ({ kind }) => kind === "node",
    ),
    ...(!["ok", "unknown"].includes(status.witness.state)
      ? []
      : [tile("The witness", ({ kind }) => kind === "witness")]),
    ...(only === undefined
      ? []
      : [tile(hasForecast || sites.length > 1 ? "A site" : "Active site", ({ kind }) => kind === "site")]),
  ]
  const isLink = ({ kind }: Loss): boolean => kind === "node-link" || kind === "site-link"
  if (!losses.some(isLink)) return tiles
  const link = tile("A link", isLink)
  const rank = ({ answer }: typeof link): number => answers.indexOf(answer)
  return tiles.length < 3 || tiles.every((each) => rank(link) < rank(each)) ? [...tiles, link] : tiles
}
