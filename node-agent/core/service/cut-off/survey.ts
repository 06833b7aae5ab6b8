/**
 * While a network link to a member is cut, this node compares its reach with the members' in rounds (SPEC
 * CO1, CO2). A verdict needs two rounds that agree, because probes get lost, and nodes measure at different
 * times.
 */

import { isSameData } from "../../../../protocol/canonical.ts"
import { after, millis, type NodeId } from "../../../../protocol/units.ts"
import { hasSeveralLinks, networksTo } from "../../link/links.ts"
import { sendSiteMessage } from "../../link/site-messages.ts"
import type { Reach } from "../../step/reach.ts"
import { withEntry } from "../../step/step.ts"
import type { ServiceState, ServiceStep } from "../state.ts"
import { makeWay } from "./making-way.ts"
import { answerAskers, cutName, freshFor, isOlder, measurement, otherMembers } from "./measure.ts"
import { type Measurement, type Survey, updateCutOff } from "./state.ts"
import { isConnected, verdictOn } from "./verdict.ts"

/** Time for the members to measure and answer, also over a slow serial line. */
const answerTimeout = millis(5_000)
/** Time between rounds while the verdict stays the same. A cable may be missing for days. */
const steadyInterval = millis(4_000)

/** Called in each step. The token's visits are frequent enough, so it needs no timer. */
export function surveyNetworks(step: ServiceStep): void {
  const { node, now } = step
  if (node.cutOff === undefined || node.membership.kind !== "operational") return
  answerAskers(step)
  const before = node.cutOff.survey
  if (before === undefined && !hasSeveralLinks(node)) return
  const cuts = cutsOf(node)
  let survey: Survey | undefined
  if (cuts.length === 0) survey = undefined
  else if (before?.cuts.join() === cuts.join()) survey = advanced(step, before)
  else {
    const judged = before?.judged.filter((cut) => cuts.includes(cut)) ?? []
    // A measurement from before the change is not reused.
    const measuredAt = node.cutOff.measured?.at
    const nextRound = measuredAt === undefined ? now : after(measuredAt, millis(freshFor))
    survey = { ...before, cuts, judged, nextRound }
  }
  if (survey !== before) updateCutOff(node, { survey })
}

function cutsOf(node: ServiceState): readonly string[] {
  const cuts: string[] = []
  for (const [id, { links }] of node.links.peers)
    for (let link = 0; link < node.self.links.length; link += 1)
      if (links[link]?.isCut && node.view?.members.includes(id)) cuts.push(cutName(id, link))
  return cuts
}

function advanced(step: ServiceStep, survey: Survey): Survey {
  const { node, now } = step
  const { round } = survey
  if (round === undefined) {
    const own = now < survey.nextRound ? undefined : measurement(step)
    return own === undefined ? survey : advanced(step, { ...survey, round: beginRound(step, own) })
  }
  const isComplete = round.awaited.every((member) => round.others.has(member))
  if (!isComplete && now < round.until) return survey
  const verdicts = new Map(
    node.config.services
      .filter(({ nodes }) => nodes.includes(node.self.id))
      .map((service) => [service.name, verdictOn(node, service, round)]),
  )
  const proposed = { verdicts, cuts: round.own.unanswered }
  const earlier = survey.proposed ?? proposed
  // A node that had no reason to ask anybody is not cut off, so writes need not wait for a second round.
  const isObvious = round.awaited.length === 0 && round.others.size === 0
  const isConfirmed = survey.proposed !== undefined && isSameData([...verdicts], [...earlier.verdicts])
  const next = { ...survey, round: undefined, proposed }
  if (!isConfirmed && !isObvious) return { ...next, nextRound: after(now, millis(freshFor)) }
  makeWay(step, round, verdicts)
  const judged = proposed.cuts.filter((cut) => earlier.cuts.includes(cut))
  const isSteady = survey.cuts.every((cut) => judged.includes(cut))
  return { ...next, verdicts, judged, nextRound: after(now, isSteady ? steadyInterval : millis(freshFor)) }
}

function beginRound(step: ServiceStep, own: Measurement): Survey["round"] {
  const { node, now } = step
  const unheard = otherMembers(node).filter((member) =>
    own.reach.networks.some(({ hears }, link) => !hears.includes(member) && !isConnected(own.reach, link)),
  )
  const awaited = unheard.filter((member) => !isOlder(node, member))
  for (const member of awaited) sendSiteMessage(step, member, { kind: "reach-request" })
  const older = unheard.filter((member) => isOlder(node, member))
  const others = new Map(older.map((member) => [member, reachOfOlder(own, member)]))
  return { own, others, awaited, until: after(now, answerTimeout) }
}

/**
 * An older agent says only whether it reaches any host on a link. That counts like a gateway, but only
 * against a node that hears no member there. Otherwise the member gets the lowest rank.
 */
function reachOfOlder({ reach, findings }: Measurement, member: NodeId): Reach {
  const networks = reach.networks.map((network, link) => {
    const isReaching = findings.reaching.some((older) => older.node === member && older.link === link)
    return isReaching && network.hears.length === 0
      ? { hasCarrier: true, gateway: true, hears: [] }
      : { hasCarrier: false, hears: [] }
  })
  return { networks, witness: reach.witness }
}

export function onReachReported(node: ServiceState, from: NodeId, { networks, witness }: Reach): void {
  const survey = node.cutOff?.survey
  if (!survey?.round?.awaited.includes(from)) return
  if (networks?.length !== networksTo(node, from).length) return
  if (!Array.isArray(networks) || !networks.every((network) => Array.isArray(network?.hears))) return
  const others = withEntry(survey.round.others, from, { networks, witness })
  updateCutOff(node, { survey: { ...survey, round: { ...survey.round, others } } })
}
