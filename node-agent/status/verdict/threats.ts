/** Whether the next failure would be survived, from the outlook that the agent computes for each service. */

import { type Advice, remedy } from "../../../protocol/remedy.ts"
import type { FailureForecast, ServiceForecast } from "../../../protocol/verdict.ts"
import { onThisNode, type Viewpoint } from "../../../protocol/verdict.ts"
import { type FailoverReason, failoverText } from "../forecast/reasons.ts"
import type { StatusAnswer } from "../report/answer.ts"
import type { Threat } from "../report/outlook.ts"
import { onlineCommands } from "./advice/advice.ts"
import { problemOf } from "./problems/catalogue.ts"
import type { Problem, Verdict } from "./verdict.ts"

type Status = StatusAnswer["status"]

/** Agents of version 0.1.0 send no outlook. */
export function threatsIn(status: Status, from: Viewpoint = onThisNode): Pick<Verdict, "threats" | "limits"> {
  const hasOwnLine = (service: string): boolean =>
    status.services.some(({ name, site_loss }) => name === service && site_loss?.synchronous === true)
  const threats = (status.outlook ?? []).flatMap((each) =>
    each.threats
      .filter(({ of_site }) => !of_site || !hasOwnLine(each.service))
      .map((threat) => ({ service: each.service, ...worded(threat, from) })),
  )
  for (const { outcome, service, loss, reason = "", by_design = false } of beyondOutlook(status, from)) {
    const isTold = forecastOfService(status, service)?.threats.some((each) => by_design || !each.by_design)
    if (outcome === "not-survived" && !isTold) threats.push({ service, loss, reason, by_design })
  }
  return {
    threats: linesOf(
      status,
      threats.filter(({ by_design }) => !by_design),
    ),
    limits: linesOf(
      status,
      threats.filter(({ by_design }) => by_design),
    ).map(({ text }) => text),
  }
}

/** Failures whose effect the agent cannot tell, with one line for each reason. */
export function doubtsIn(status: Status, from: Viewpoint = onThisNode): readonly string[] {
  const doubts = (status.outlook ?? []).flatMap((each) => each.doubts ?? []).map((each) => worded(each, from))
  for (const { outcome, service, loss, reason = "" } of beyondOutlook(status, from)) {
    const { threats = [], doubts: told = [] } = forecastOfService(status, service) ?? {}
    if (outcome === "unknown" && threats.length + told.length === 0) doubts.push({ loss, reason })
  }
  return [...new Set(doubts.map(({ reason }) => reason))].map((reason) => {
    const losses = new Set(doubts.filter((each) => each.reason === reason).map(({ loss }) => loss))
    return `if ${[...losses].join(" or ")} is lost, ${reason}`
  })
}

/** The agent's own sentence is for readers on its node. */
function worded<T extends Pick<ServiceForecast, "cause">>(entry: T, from: Viewpoint): T {
  return from === onThisNode || entry.cause === undefined
    ? entry
    : { ...entry, reason: failoverText(entry.cause as FailoverReason, from) }
}

function forecastOfService({ outlook }: Status, service: string) {
  return outlook?.find((each) => each.service === service)
}

/**
 * The failures of links and of other sites, for each service. They mostly share their cause with a line of
 * the outlook, so they get their own only for a service that has none. `status --all` lists them all.
 */
function beyondOutlook({ forecast = [], node, ring }: Status, from: Viewpoint) {
  const isInOutlook = ({ kind, name = "" }: FailureForecast): boolean =>
    kind === "witness" ||
    (kind === "site" && name === node.site) ||
    (kind === "node" && ring?.members.includes(name) === true)
  return forecast
    .filter((failure) => !isInOutlook(failure))
    .flatMap((failure) => failure.services.map((each) => ({ ...worded(each, from), loss: lossOf(failure) })))
}

/** The subject of "... is lost". */
export function lossOf({ kind, name }: FailureForecast): string {
  const words = {
    node: `${name}`,
    "node-link": `the link to ${name}`,
    site: `site ${name}`,
    "site-link": `the link to site ${name}`,
    witness: "the witness",
  }
  return words[kind]
}

/** One line for all services and all losses with the same reason. */
function linesOf(
  status: Status,
  all: readonly (Threat & { readonly service: string })[],
): readonly Problem[] {
  const lines = new Map<string, Threat & { readonly losses: string[]; readonly services: Set<string> }>()
  for (const threat of all) {
    const { service, reason } = threat
    const same = all.filter((each) => each.service === service && each.reason === reason)
    const losses = same.map((each) => each.loss)
    const key = JSON.stringify([losses, reason])
    const line = lines.get(key) ?? { ...threat, losses, services: new Set() }
    line.services.add(service)
    lines.set(key, line)
  }
  return [...lines.values()].map(({ losses, reason, services, standby, loses_writes, cause }) =>
    problemOf({
      code: "threat",
      losses,
      services: [...services],
      reason,
      cause: cause?.code,
      losesWrites: loses_writes === true,
      isByStandby: standby !== undefined || isByStandbyElsewhere(status, cause),
      // Only an operator ends a standby. Other threats end with the fault behind them.
      remedy: standby && onlineAdvice(status, standby),
    }),
  )
}

/** Another site says only in words why it is not ready. If it has a fault too, it pages for that itself. */
function isByStandbyElsewhere(status: Status, cause: FailoverReason | undefined): boolean {
  if (cause?.code === "at-both-sites") return isByStandbyElsewhere(status, cause.there)
  if (cause === undefined || !("site" in cause)) return false
  const { orders = [], peers } = status
  return orders.some(
    ({ order, node }) =>
      order === "standby" && peers.some(({ name, site }) => name === node && site === cause.site),
  )
}

/** The nodes of one threat are at one site, and only that site accepts the command. */
function onlineAdvice({ node, peers }: Status, standby: readonly string[]): Advice {
  const commands = onlineCommands(standby)
  const site = peers.find(({ name }) => standby.includes(name))?.site ?? node.site
  return site === node.site ? commands : remedy`At site ${site}: ${commands}`
}
