/** The services and clones of a status as rows of the overview. */

import { zoned } from "../../../../protocol/configuration/address.ts"
import { virtualIpsOf } from "../../../../protocol/configuration/checks/reserved-addresses.ts"
import type { ClusterConfig, NodeConfig, ResourceConfig } from "../../../../protocol/configuration/cluster.ts"
import { isScoped } from "../../../../protocol/configuration/scope.ts"
import { serviceName } from "../../../../protocol/units.ts"
import type { FailureForecast, Whereabouts } from "../../../../protocol/verdict.ts"
import type { ServiceRow, Successor } from "../../../../worker/portable/dashboard/overview.ts"
import type { Hypothesis } from "../../../core/service/plan/hypothesis.ts"
import { kinds } from "../../../resources/kinds.ts"
import { moveTargets, switchingOver } from "../../preview/moves.ts"
import { modelOfStatus } from "../../preview/site-model.ts"
import type { StatusAnswer } from "../../report/answer.ts"
import type { NodeStatus, ServiceEntry } from "../../report/status.ts"
import { roundTrip } from "../site-loss.ts"
import type { Verdict } from "../verdict.ts"
import { explainsOutage } from "../verdict.ts"
import { idleAtHolder, possibleHolders } from "../whereabouts.ts"
import { deferredWords, isStopDeferred, shownReason } from "../words.ts"
import { answerFor, forecastOf, standbyAnswers } from "./losses.ts"
import { atMost } from "./words.ts"

export function serviceRows(
  answer: StatusAnswer,
  verdict: Verdict,
  config: ClusterConfig,
): readonly ServiceRow[] {
  const { status, virtual_ips } = answer
  const forecast = forecastOf(answer, verdict)
  // A command that is given during maintenance takes effect afterwards.
  const managed = status.services.map((each) => ({ ...each, maintenance: false }))
  const model = modelOfStatus(config, { ...status, maintenance: false, services: managed })
  const movable = switchingOver(model)
  const standbys = standbyAnswers(answer, verdict)
  const services = status.services.map((service): ServiceRow => {
    const { name, replicas = [], maintenance } = service
    const { resources = [], pointers = [] } = config.services.find((each) => each.name === name) ?? {}
    const whereabouts = verdict.services.find((each) => each.name === name) ?? { name, runs: "unknown" }
    const place = placeOf(service, whereabouts, { status, verdict })
    const ticket = config.tickets.find((each) => each.name === service.ticket)
    const hasSay =
      verdict.kind !== "hangs" && ticket?.sites.every((site) => site !== status.node.site) !== true
    const fixed = virtualIpsOf({ resources: resources.filter((each) => !isScoped(each)) }, kinds)
    const standby = standbys.find((each) => each.service === name)
    const successors =
      standby === undefined ? successorsOf(service, forecast, status) : [standbyOf(standby, status)]
    // Without quorum, a node does not know where the service runs, and refuses a move.
    const targets = verdict.kind === "no-rights" ? [] : targetsOf(service, model, successors)
    const controls = {
      targets,
      canSwitchOver: verdict.kind !== "no-rights" && movable.includes(name),
      isOurs: status.rights.mandates.find((each) => each.ticket === service.ticket)?.held ?? true,
      isStopped: isStoppedByHand(service) || isStopDeferred(service),
      maintenance: maintenance && !status.maintenance,
    }
    return {
      name,
      maintenance,
      successors,
      ...place,
      ...(hasSay && { controls }),
      addresses: virtual_ips?.find((each) => each.service === name)?.addresses ?? fixed.map(zoned),
      resources: kindsOf([...resources, ...pointers]),
      remarks: [...remarksOf(service, place.state, verdict), ...checkRemarks(name, status, verdict)],
      replicas: replicas.map(({ node, role, in_sync, behind }) => ({
        node,
        role,
        inSync: in_sync,
        behind: behind === undefined ? undefined : behind === 0 ? "< 1 MiB" : `${behind / 2 ** 20} MiB`,
      })),
    }
  })
  return [...services, ...cloneRows(status, verdict, config)]
}

/** Addresses have their own column. */
function kindsOf(resources: readonly ResourceConfig[]): readonly string[] {
  const others = resources.filter((each) => virtualIpsOf({ resources: [each] }, kinds).length === 0)
  return [...new Set(others.map(({ kind }) => kind))]
}

function isStoppedByHand({ reason_code: code, maintenance, owner, expected }: ServiceEntry): boolean {
  return (
    owner === undefined &&
    (code === "stopped-by-operator" || code === "manual" || (maintenance && expected === false))
  )
}

function placeOf(
  { state, owner, ticket, replicas = [], at_holder, expected, reason_code, reason_nodes = [] }: ServiceEntry,
  { runs, site }: Whereabouts,
  { status, verdict }: { readonly status: NodeStatus; readonly verdict: Verdict },
): Pick<ServiceRow, "state" | "owner" | "site"> {
  const own = status.node.site
  // A failed stop matters also if the service is meant to be stopped.
  if ((state === "failed" || state === "blocked") && runs !== "unknown")
    return { state, owner: owner ?? reason_nodes[0], site: own }
  switch (runs) {
    case "here":
      return { state, owner, site: own }
    case "elsewhere":
      return { state: "running", owner: replicas.find(({ role }) => role === "primary")?.node, site }
    case "maintenance":
      return { state: expected === true ? "down" : "stopped", owner, site: at_holder?.site ?? own }
    case "stopped":
      return { state: state === "stopping" ? state : "stopped", owner, site: at_holder?.site ?? own }
    case "unknown":
      return { state: "unknown", owner, site: owner && own }
    case "nowhere": {
      // Nodes without quorum, and sites that are cut off, cannot tell what the others do.
      if (verdict.kind === "no-rights" || possibleHolders(status, ticket).length > 0)
        return { state: "unknown", owner, site: owner && own }
      if (at_holder !== undefined) return { state: "down", owner: undefined, site: at_holder.site }
      if (reason_code === "no-ticket") return { state: "down", owner: undefined }
      return { state: state === "stopped" || state === "running" ? "down" : state, owner, site: own }
    }
  }
}

/** What the verdict does not tell already. */
function remarksOf(service: ServiceEntry, state: string, verdict: Verdict): readonly string[] {
  const { kind } = verdict
  const { failures, migration_threshold, preferred, site_loss, at_holder, reason_code } = service
  const reason =
    at_holder === undefined && reason_code !== "no-ticket" ? shownReason(service) : idleAtHolder(at_holder)
  const isNews =
    reason !== undefined &&
    kind !== "hangs" &&
    kind !== "no-rights" &&
    reason_code !== "maintenance" &&
    state !== "down"
  return [
    ...(isNews && !explainsOutage(verdict, service.name) ? [reason] : []),
    ...deferredWords(service),
    ...(service.maintenance && state === "running" ? ["a failure goes unnoticed during maintenance"] : []),
    ...failures.map(
      ({ node, count }) =>
        `failures on ${node}: ${count}${count > migration_threshold ? ", limit" : " of"} ${migration_threshold}`,
    ),
    ...(preferred === undefined ? [] : [`prefers ${preferred}`]),
    ...(site_loss?.commits_cross_sites === true ? [roundTrip] : []),
  ]
}

function checksFor(service: string, { checks = [] }: NodeStatus) {
  return checks.filter(({ services }) => services.includes(service))
}

function checkRemarks(service: string, status: NodeStatus, { kind }: Verdict): readonly string[] {
  if (kind === "hangs") return []
  return checksFor(service, status).flatMap(({ name, results }) => {
    const passing = results.filter(({ state }) => state === "passing").length
    return results.length === 0 ? [] : [`check ${name} passes on ${passing} of ${results.length}`]
  })
}

/** After the loss of its node, and after that of its site. */
function successorsOf(
  { name, owner }: ServiceEntry,
  forecast: readonly FailureForecast[],
  { node: { site: own } }: NodeStatus,
): readonly Successor[] {
  const after = (kind: "node" | "site", lost: string | undefined): readonly Successor[] => {
    const failure = forecast.find((each) => each.kind === kind && each.name === lost)
    const fate = failure?.services.find(({ service }) => service === name)
    if (fate === undefined) return []
    const answer = answerFor(fate)
    if (fate.outcome === "not-survived") return [{ answer, text: `no other ${kind}` }]
    const [node] = fate.nodes ?? []
    const site = node === undefined ? fate.sites?.[0] : undefined
    const who = node ?? site ?? `another ${kind}`
    const isSure = answer === "yes" && fate.within_ms !== undefined
    return [{ node, site, answer, text: isSure ? `${who} in ${atMost(fate.within_ms)}` : `perhaps ${who}` }]
  }
  const first = after("node", owner)
  const second = after("site", own)
  const isSame = first[0]?.site !== undefined && first[0].site === second[0]?.site
  return isSame ? first : [...first, ...second]
}

function standbyOf(
  { answer, node }: ReturnType<typeof standbyAnswers>[number],
  status: NodeStatus,
): Successor {
  const { site } = status.node
  if (answer === "yes") return { node, site, answer, text: `${node ?? site} is ready` }
  return { answer, text: answer === "unknown" ? `perhaps ${site}` : `not ${site}` }
}

/** The successor comes first. */
function targetsOf(
  { name, state }: ServiceEntry,
  model: Hypothesis,
  successors: readonly Successor[],
): NonNullable<ServiceRow["controls"]>["targets"] {
  if (state === "blocked") return []
  const isNext = (node: NodeConfig): number => Number(node.name === successors[0]?.node)
  return moveTargets(model, serviceName(name))
    .toSorted((a, b) => isNext(b) - isNext(a) || a.id - b.id)
    .map((node) => ({ id: node.id, name: node.name }))
}

function cloneRows(
  { clones = [], node }: NodeStatus,
  { kind }: Verdict,
  config: ClusterConfig,
): readonly ServiceRow[] {
  return clones.map(({ name, instances: all }) => {
    const instances = all
      .filter(({ expected, state }) => expected || state === "running")
      .map((each) => ({ node: each.node, runs: each.state === "running" }))
    const running = instances.filter(({ runs }) => runs).length
    const idle = instances.length === 0 ? "stopped" : "down"
    return {
      name,
      instances,
      owner: undefined,
      site: node.site,
      replicas: [],
      maintenance: false,
      state: kind === "hangs" ? "unknown" : running > 0 ? "running" : idle,
      resources: ["clone", ...kindsOf(config.clones?.find((each) => each.name === name)?.resources ?? [])],
      remarks:
        running > 0 && running < instances.length ? [`on ${running} of ${instances.length} nodes`] : [],
    }
  })
}
