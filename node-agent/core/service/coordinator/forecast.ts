/**
 * Where services would run in a hypothetical view, according to the coordinator's own placement. Operators
 * read the result; no right depends on it. Pure.
 *
 * Fencing is assumed to succeed, and so is every start for which the node expects no obstacle. Services whose
 * prerequisites are running start together, in the order of the configuration, and are assumed to take
 * equally long.
 */

import type { ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import {
  type Instant,
  incarnation,
  type NodeId,
  type ServiceName,
  type Ticket,
} from "../../../../protocol/units.ts"
import { runsPrechecks } from "../../../../protocol/version.ts"
import { versionWith } from "../../link/session.ts"
import type { View } from "../../quorum/state.ts"
import { failuresOn } from "../../replicated/apply.ts"
import { nameOf, withEntry } from "../../step/step.ts"
import { flawText } from "../checks/status.ts"
import { currentAssignment } from "../replicas/sets.ts"
import type { ServiceState } from "../state.ts"
import { withExpectedObstacles } from "./candidates.ts"
import { placementOnceFenced, reasonOf } from "./placement.ts"
import type { Reason } from "./reasons.ts"
import { isAwaited, prerequisitesOf } from "./sequence.ts"

export type Outcome =
  /** `doubt`: why it is not known whether the node could run the service. */
  | { readonly kind: "starts"; readonly node: NodeId; readonly doubt?: string }
  | { readonly kind: "stays-down"; readonly reason: Reason }

/** The outcome for each service without an owner in the view, in start order. */
export type Forecast = ReadonlyMap<ServiceConfig, Outcome>

type Hypothesis = ServiceState & { readonly view: View }

/** Places every service that has no owner among the members. The others stay where they are. */
function placeAll(hypothesis: Hypothesis, now: Instant): Forecast {
  const forecast = new Map<ServiceConfig, Outcome>()
  const owned = hypothesis.ordered.services.flatMap((record) => {
    // A site without the ticket keeps the assignment to a node that has restarted since.
    const owner = currentAssignment(record, hypothesis.view)?.owner
    return owner !== undefined && hypothesis.view.members.includes(owner) ? [record.service] : []
  })
  let node = { ...hypothesis, view: withExpectedObstacles(hypothesis.view) }
  let open = node.config.services.filter(({ name }) => !owned.includes(name))
  const awaited = new Set(open.map(({ name }) => name).filter((name) => isAwaited(node, name, now)))
  // Each round places at least one service, because prerequisites form no cycle (SPEC C18).
  while (open.length > 0) {
    const round = open.filter((service) => !prerequisitesOf(service).some((name) => awaited.has(name)))
    for (const service of round) {
      const placement = placementOnceFenced(node, service, now)
      if (placement.kind === "assign") {
        const doubt = doubtAbout(node, service, placement.node) ?? doubtAboutPrerequisites(forecast, service)
        forecast.set(service, { kind: "starts", node: placement.node, ...(doubt && { doubt }) })
        node = withRunning(node, service.name, placement.node)
      } else {
        const reason = reasonOf(node, service, placement) ?? { code: "unknown" }
        forecast.set(service, { kind: "stays-down", reason })
      }
      awaited.delete(service.name)
    }
    open = open.filter((service) => !forecast.has(service))
  }
  return forecast
}

/** A service waits for its prerequisites, so its start is no more certain than theirs. */
function doubtAboutPrerequisites(forecast: Forecast, service: ServiceConfig): string | undefined {
  const prerequisites = prerequisitesOf(service)
  for (const [{ name }, outcome] of forecast)
    if (prerequisites.includes(name) && outcome.kind === "starts" && outcome.doubt) return outcome.doubt
  return undefined
}

function doubtAbout(node: Hypothesis, { name }: ServiceConfig, id: NodeId): string | undefined {
  const { expected } = node.view.phases.get(id)?.get(name) ?? {}
  if (expected !== undefined) return `${nameOf(node, id)} may be unable to run ${name}: ${expected.detail}`
  const flaw = flawText(node, name, id)
  if (flaw !== undefined) return flaw
  const record = node.ordered.services.find(({ service }) => service === name)
  if (record !== undefined && failuresOn(record, id) > 0)
    return `${name} has failed on ${nameOf(node, id)} and may fail again (once repaired, run there: quorumbeat service cleanup ${name})`
  const version = id === node.self.id ? runsPrechecks : (versionWith(node.sessions, id) ?? runsPrechecks)
  return version < runsPrechecks
    ? `${nameOf(node, id)} has an older agent, which does not check whether it could run ${name}`
    : undefined
}

/** The forecast if this site alone had these tickets. The data of services with replicas is not looked at. */
export function forecastWithTickets(
  node: ServiceState,
  view: View,
  gained: ReadonlySet<Ticket>,
  now: Instant,
): Forecast {
  const tickets = node.config.tickets.map((each) =>
    gained.has(each.name) ? { ...each, sites: [node.self.site] } : each,
  )
  const services = node.config.services.map(({ replicas: _, ...plain }) => plain)
  const sites = new Map([...node.sites].map(([name, site]) => [name, { ...site, active: new Map() }]))
  const config = { ...node.config, tickets, services }
  return placeAll({ ...node, config, sites, view, ordered: { ...node.ordered, moves: [] } }, now)
}

/**
 * The forecast for the view without some members. Their assignments and their last reports as a primary
 * stay, because they say which replicas have its writes.
 */
export function forecastWithout(
  node: ServiceState,
  view: View,
  lost: readonly NodeId[],
  now: Instant,
): Forecast {
  const members = view.members.filter((member) => !lost.includes(member))
  const phases = new Map([...view.phases].filter(([member]) => !lost.includes(member)))
  const names = lost.map((id) => nameOf(node, id))
  const forecast = new Map(placeAll({ ...node, view: { ...view, members, phases } }, now))
  for (const [service, outcome] of forecast) {
    if (outcome.kind === "starts" || !("excluded" in outcome.reason)) continue
    const excluded = outcome.reason.excluded.filter((each) => !names.includes(each.node))
    forecast.set(service, { kind: "stays-down", reason: { code: "no-successor", excluded } })
  }
  return forecast
}

function withRunning(node: Hypothesis, service: ServiceName, owner: NodeId): Hypothesis {
  const { view, ordered } = node
  const epoch = "0"
  const assignment = {
    owner,
    incarnation: view.incarnations.get(owner) ?? incarnation(0),
    epoch,
    revoked: false,
  }
  const services = ordered.services.map((each) => (each.service === service ? { ...each, assignment } : each))
  const reported = withEntry(view.phases.get(owner) ?? new Map(), service, {
    phase: "running",
    epoch,
    reason: "",
  })
  const phases = withEntry(view.phases, owner, reported)
  return { ...node, ordered: { ...ordered, services }, view: { ...view, phases } }
}
