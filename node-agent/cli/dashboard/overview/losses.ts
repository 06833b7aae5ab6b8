/**
 * The forecast and the verdict as one answer for each failure. It needs only the status, so the control
 * process can report it to the witness too.
 */
import { type Answer, answers, type Loss } from "../../../../protocol/losses.ts"
import type { FailureForecast, ServiceForecast } from "../../../../protocol/verdict.ts"
import type { Verdict as Shown } from "../../../../worker/dashboard/overview.ts"
import type { NodeStatus } from "../../../core/status.ts"
import type { StatusAnswer } from "../../../host/control/api/local-api.ts"
import { doubtBetweenSites, pathDoubts } from "../../status/links.ts"
import { flappingMember } from "../../status/next-failure.ts"
import type { Verdict } from "../../status/verdict.ts"
import { standbysIn } from "../../status/whereabouts.ts"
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

/** Services that a failure would affect alike. */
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
    const scope = takeovers.size === 0 ? "" : ` at ${status.node.site}`
    const quiet = `${kind === "witness" ? "nothing stops" : "nothing moves"}${scope}${pauseOf(failure)}`
    return {
      kind,
      name,
      answer: worstAnswer(effects.map((each) => each.answer)),
      text: told.join("; ") || quiet,
    }
  })
}

function pauseOf({ services }: FailureForecast): string {
  const longest = Math.max(0, ...services.map(({ within_ms = 0 }) => within_ms))
  return longest === 0 ? "" : `, pause ${atMost(longest)}`
}

function effectsOf({ kind, services }: FailureForecast, { outlook = [] }: NodeStatus): readonly Effect[] {
  const fateOf = (each: ServiceForecast) => {
    const { owner, threats = [] } = outlook.find(({ service }) => service === each.service) ?? {}
    const { outcome, reason, nodes = [], sites = [] } = each
    const places = [...nodes, ...sites]
    const isLossy = threats.some((threat) => threat.reason === reason && threat.loses_writes === true)
    const to = outcome === "survived" && places.some((place) => place !== owner) ? places.join(" or ") : ""
    return { answer: answerFor(each), isLossy, to }
  }
  const groups = [...Map.groupBy(services, (each) => JSON.stringify(fateOf(each))).values()].flatMap((same) =>
    same.slice(0, 1).map((first) => ({
      ...fateOf(first),
      names: same.map(({ service }) => service),
      within: atMost(Math.max(...same.map(({ within_ms = 0 }) => within_ms))),
    })),
  )
  const moves = groups.filter(({ to }) => to !== "")
  const isOnlyMove = kind === "node" && groups.every(({ answer }) => answer === "yes")
  const others = groups
    .filter(({ to }) => to === "")
    .map(({ answer, isLossy, names }): Effect => {
      if (answer === "yes") return { answer, text: undefined }
      if (answer === "unknown") return { answer, text: `not known for ${named(names)}` }
      return { answer, text: isLossy ? `${named(names)} may lose writes` : doing(names, "stop") }
    })
  if (moves.length === 0) return others
  const moved = services.filter((each) => fateOf(each).to !== "")
  const longest = atMost(Math.max(...moved.map(({ within_ms = 0 }) => within_ms)))
  const targets = named(
    moves.map(({ to }) => to),
    "nodes",
  )
  const text =
    isOnlyMove || moves.length > 2
      ? `${targets} ${moves.length === 1 ? "takes" : "take"} over in ${longest}`
      : moves.map(({ names, to, within }) => `${doing(names, "move")} to ${to} in ${within}`).join("; ")
  return [{ answer: "yes", text }, ...others]
}

/** Whether this site would take over, for each service whose ticket another site holds. */
export function standbyAnswers(answer: StatusAnswer, verdict: Verdict) {
  if (!isForecastValid(verdict)) return []
  return standbysIn(answer.status, doubtBetweenSites(answer)).map((standby) => {
    const { readiness, by_design } = standby
    const outcome = ({ ready: "survived", "not-ready": "not-survived", unknown: "unknown" } as const)[
      readiness
    ]
    const { ticket } = answer.status.services.find(({ name }) => name === standby.service) ?? {}
    const holder = answer.status.rights.mandates.find((each) => each.ticket === ticket)?.holder
    return { ...standby, holder, answer: answerFor({ service: standby.service, outcome, by_design }) }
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
      [...Map.groupBy(all, (each) => each.answer)].map(([fate, same]) =>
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
    tile("A node", ({ kind }) => kind === "node"),
    ...(status.witness.state === "none" ? [] : [tile("The witness", ({ kind }) => kind === "witness")]),
    ...(only === undefined
      ? []
      : [
          tile(hasForecast || sites.length > 1 ? "A site" : "The active site", ({ kind }) => kind === "site"),
        ]),
  ]
  const isLink = ({ kind }: Loss): boolean => kind === "node-link" || kind === "site-link"
  if (!losses.some(isLink)) return tiles
  const link = tile("A link", isLink)
  const rank = ({ answer }: typeof link): number => answers.indexOf(answer)
  return tiles.length < 3 || tiles.every((each) => rank(link) < rank(each)) ? [...tiles, link] : tiles
}
