/**
 * Evaluates a status, in this order: are all services running that should be; what else is wrong, and how
 * to fix it; would the cluster survive the next failure? `status`, `check`, `doctor`, the node's dashboard
 * and the metrics all show the result of `judge`, and derive no verdict of their own.
 */

import { remedyIn } from "../../../protocol/released-texts.ts"
import { type Advice, command, type Remedy, remedy } from "../../../protocol/remedy.ts"
import type { Outcome, VerdictSummary } from "../../../protocol/verdict.ts"
import { onThisNode, type Viewpoint } from "../../../protocol/verdict.ts"
import { inWords } from "../../../protocol/wording.ts"
import { partsOf } from "../../core/quorum/witness-trouble.ts"
import type { StatusAnswer } from "../report/answer.ts"
import { logAdvice, unableAdvice } from "./advice/advice.ts"
import { faultsIn } from "./faults.ts"
import { withForceAdvice } from "./forced.ts"
import { doubtBetweenSites, withLinkDoubts } from "./links.ts"
import { nextFailureOf, unknownBecause, withLeaseWarning } from "./next-failure.ts"
import { type ClusterFinding, problemOf } from "./problems/catalogue.ts"
import { adviceForFlaws, refusedData } from "./services/copies.ts"
import { withDataLines } from "./services/local-data.ts"
import { withPointerDoubts } from "./services/pointers.ts"
import { siteLossProblems } from "./site-loss.ts"
import { threatsIn } from "./threats.ts"
import {
  lostTickets,
  possibleHolders,
  primaryDownIn,
  standbyLines,
  standbysIn,
  whereaboutsIn,
} from "./whereabouts.ts"
import { shownReason } from "./words.ts"

/** Exit statuses of `quorumbeat status`. */
export const verdictStatus = { healthy: 0, degraded: 1, "no-rights": 2, hangs: 3 } as const

/** A sentence with its advice. */
export interface ProblemLine {
  readonly text: string
  /** A command or other advice; undefined if the text includes it, or the problem clears automatically. */
  readonly fix: string | undefined
  readonly commands?: Remedy["commands"]
}

export interface Problem extends ProblemLine {
  /** A fault of a running service that pages as critical, such as blocked writes. */
  readonly critical?: true
  /** Its code in the catalogue, and its data. */
  readonly finding: ClusterFinding
}

export interface NextFailure {
  readonly outcome: Outcome
  /** The outcome in one line. */
  readonly text: string
  /** What `text` says besides the outcome, as a clause. */
  readonly because?: string
  /** Failures that are not covered, or whose effect is unknown. `threats` has the others. */
  readonly details: readonly string[]
  /** Data that a failover leaves behind, or of which nothing is known. Left out if there is none. */
  readonly data?: readonly ProblemLine[]
}

export interface Verdict extends VerdictSummary {
  /** Decides the exit status. `state` is finer: it tells `service-down` from `degraded`. */
  readonly kind: keyof typeof verdictStatus
  readonly next_failure: NextFailure
  /** Services that should run here and do not. */
  readonly not_running: readonly Problem[]
  readonly faults: readonly Problem[]
  /** Failures that would stop a service, although the configuration should cover them. */
  readonly threats: readonly Problem[]
  /** Failures that the configuration does not cover. They do not make a status degraded. */
  readonly limits: readonly string[]
  /** Services with `other_sites = "in-sync"` that are not known to survive the loss of their site. */
  readonly site_loss: readonly Problem[]
  /** Whether this site would take over the services of other sites. Does not make a status degraded. */
  readonly standby_site: readonly string[]
}

/** Age in ms from which the real-time process is considered to hang. A status arrives every second. */
const ageMax = 5_000

export function judge(answer: StatusAnswer, from: Viewpoint = onThisNode): Verdict {
  const { age_ms, status } = answer
  const nothing = { not_running: [], threats: [], limits: [], site_loss: [], standby_site: [] }
  if (age_ms > ageMax || (answer.overdue === true && age_ms > rightsLastFor(status))) {
    return {
      kind: "hangs",
      state: "hangs",
      ...nothing,
      faults: [problemOf({ code: "agent-hangs", ageMs: age_ms })],
      next_failure: unknownBecause("the status is out of date"),
      services: status.services.map(({ name }) => ({ name, runs: "unknown" })),
    }
  }
  const services = whereaboutsIn(status)
  const noRights = (...faults: readonly Problem[]): Verdict => ({
    kind: "no-rights",
    state: "no-rights",
    ...nothing,
    faults,
    services,
    next_failure: unknownBecause(`services may not run on ${from.node}`),
  })
  if (status.start_hold !== undefined)
    return noRights(problemOf({ code: "start-held", hold: status.start_hold }, from))
  if (seemsRemoved(status)) return noRights(problemOf({ code: "seems-removed" }, from))
  if (status.membership !== "operational")
    return noRights(problemOf({ code: "no-ring", membership: status.membership }), ...faultsIn(answer, from))
  if (!status.rights.voice.held) {
    const added = status.rights.voice.outdated_by
    // All other faults follow from the old file, and their advice would mislead.
    if (added !== undefined) return noRights(problemOf({ code: "added-node-heard", ...added }, from))
    const rejecting = status.peers.find((peer) => peer.knows_later_start === true)
    if (rejecting !== undefined)
      return noRights(problemOf({ code: "record-outdated", peer: rejecting.name }, from))
    // The refusal is listed as a separate fault, with the right advice.
    const { reason } = status.witness
    const isRefused = ["refused:counter-not-rising", "node-runs-elsewhere", "restored"].includes(reason ?? "")
    const fix = isRefused ? undefined : withForceAdvice(status, quorumAdvice(status.rights.voice))
    const detail = isRefused ? undefined : unreachedVoters(status)
    return noRights(
      problemOf({ code: "no-quorum", detail, remedy: fix }, from),
      ...status.services.flatMap(refusedData),
      ...faultsIn(answer, from),
    )
  }
  const isForced = status.forced?.here === true
  const found = {
    not_running: notRunning(status),
    faults: faultsIn(answer, from),
    // The forecast counts ordinary votes.
    ...(isForced ? { threats: [], limits: [] } : threatsIn(status, from)),
    site_loss: siteLossProblems(status),
    standby_site: standbyLines(standbysIn(status, doubtBetweenSites(answer))),
    services,
  }
  const kind = reasonsOf(found).length === 0 ? "healthy" : "degraded"
  const state = found.not_running.length > 0 ? "service-down" : kind
  if (isForced)
    return {
      kind,
      state,
      ...found,
      next_failure: unknownBecause(`the forced quorum depends on ${status.forced?.node}`),
    }
  const next = withPointerDoubts(withLinkDoubts(nextFailureOf(status, found), answer), answer)
  return { kind, state, ...found, next_failure: withDataLines(withLeaseWarning(next, status), answer) }
}

/** All other faults of such a node follow from its removal, and their advice would mislead. */
function seemsRemoved({ witness, rights, sites, peers, node }: StatusAnswer["status"]): boolean {
  if (witness.reason !== "refused:unknown-key" || peers.length === 0) return false
  if (!rights.voice.held) return peers.every(({ state }) => state === "down")
  const isCutOff =
    sites.length > 1 && sites.every(({ name, state }) => name === node.site || state === "silent")
  return isCutOff && !rights.mandates.some(({ held }) => held)
}

/** For example `cannot reach a2 or the witness`. A witness that refuses this node has been reached. */
function unreachedVoters({ node, peers, witness }: StatusAnswer["status"]): string | undefined {
  const down = peers
    .filter(({ site, state }) => site === node.site && state === "down")
    .map(({ name }) => name)
  const isWitnessLost = witness.state === "unreachable" && partsOf(witness.reason ?? "").code !== "refused"
  const voters = [
    ...(down.length > 3 ? [`${down.length} nodes`] : down),
    ...(isWitnessLost ? ["the witness"] : []),
  ]
  return voters.length === 0 ? undefined : `cannot reach ${inWords(voters, "or")}`
}

function quorumAdvice(quorum: StatusAnswer["status"]["rights"]["voice"]): string {
  const { witness_vote_free_in_ms: voteFreeIn, without_record: forgetful } = quorum
  if (forgetful !== undefined)
    return `Start the other nodes of the site. A node whose state.json is lost or outdated (${forgetful.join(", ")}) has no vote until it has caught up with them.`
  if (voteFreeIn === undefined)
    return "Start the other nodes of the site, or repair the connection to them or to the witness."
  const seconds = Math.ceil(voteFreeIn / 1_000)
  return `Other nodes of the site hold the witness's vote. If they are down, the vote is free in ${seconds} s. Otherwise repair the connection to them.`
}

/** Time in ms after a status until the first of its rights expires, unless it is renewed. */
function rightsLastFor({ rights }: StatusAnswer["status"]): number {
  const others = [rights.voice, ...rights.mandates].flatMap(({ remaining_ms }) => remaining_ms ?? [])
  return Math.min(rights.ring_lease_ms ?? 0, ...others)
}

/** The reasons why a status is not healthy, most urgent first. */
export function reasonsOf({
  not_running,
  faults,
  threats,
  site_loss,
}: Pick<Verdict, "not_running" | "faults" | "threats" | "site_loss">): readonly string[] {
  return [...not_running, ...faults, ...threats, ...site_loss].map(({ text }) => text)
}

type Service = StatusAnswer["status"]["services"][number]

function notRunning(status: StatusAnswer["status"]): readonly Problem[] {
  return [
    ...lostTickets(status).map(({ ticket, holder }) =>
      problemOf({
        code: "ticket-lost",
        ticket,
        isCertain: holder === undefined && possibleHolders(status, ticket).length === 0,
        remedy: status.sites.some(({ state }) => state === "silent")
          ? withForceAdvice(status, adviceWhileSilent(status, ticket))
          : adviceAmongReachable(
              status,
              status.services.find(
                (each) => each.ticket === ticket && dataReasons.includes(each.reason_code),
              ),
            ),
      }),
    ),
    ...status.services.flatMap(({ name, at_holder: there }) =>
      there?.state === "down" ? problemOf({ code: "down-at-site", service: name, site: there.site }) : [],
    ),
    ...status.services.flatMap((service) => {
      const down = primaryDownIn(service)
      if (down !== undefined)
        return problemOf({
          code: "primary-down",
          service: service.name,
          node: service.owner,
          site: service.at_holder?.site,
          detail: down.text,
          remedy: down.fix && remedyIn(down.fix),
        })
      const outage = outageOf(service)
      return outage === undefined
        ? []
        : problemOf({ ...outage, cause: service.reason_code, remedy: remedyFor(service, status) })
    }),
  ]
}

/** Agents of version 0.1.0 do not say whether a service is expected to run, or down. */
function outageOf(service: Service): (ClusterFinding & { readonly code: "not-running" }) | undefined {
  const { name, state, owner, down, expected } = service
  const outage = { code: "not-running", service: name, state, reason: shownReason(service) } as const
  if (down) return { ...outage, state: "down" }
  if (state === "blocked" || state === "failed") return outage
  // An operator may have stopped it on purpose. The faults say what was found.
  if (state === "unknown" && service.maintenance) return undefined
  if (expected !== true || state === "running") return undefined
  return state === "stopped" ? outage : { ...outage, owner }
}

/** Whether the verdict already gives the reason why the service is not running. */
export function explainsOutage({ not_running }: Verdict, service: string): boolean {
  return not_running.some(({ finding }) => finding.code === "not-running" && finding.service === service)
}

/** Why a site does not claim the ticket of a service with replicas. */
const dataReasons: readonly Service["reason_code"][] = ["data-elsewhere", "newer-data-possible"]

const decision = (service: string): Advice =>
  remedy`Choose the last primary, and run at its site: ${command(`quorumbeat service accept-loss ${service} NODE --yes`)}`

/** A site that needs a forced quorum can accept a loss only afterwards. */
function adviceWhileSilent({ services, forceable, witness }: StatusAnswer["status"], ticket: string): Advice {
  const lacking = services.find((each) => each.ticket === ticket && each.reason_code === "data-elsewhere")
  return lacking === undefined || (forceable !== undefined && witness.state !== "ok")
    ? "Repair the network between the sites, or their connection to the witness."
    : remedy`Bring back the site with the writes of ${lacking.name} that this site lacks. If that site is destroyed: ${command(`quorumbeat service accept-loss ${lacking.name} NODE --yes`)}`
}

/** For a wait that the network between the sites does not cause. `doubted` waits for proof of its data. */
function adviceAmongReachable({ witness }: StatusAnswer["status"], doubted: Service | undefined): Advice {
  if (witness.state === "quarantined" || witness.state === "unreachable")
    return "The sites reach each other. First correct the fault of the witness, at each site."
  if (doubted === undefined)
    return remedy`The sites reach each other. If this persists, run ${command("quorumbeat status")} at the other sites.`
  return remedy`The sites reach each other. If this lasts over a minute and no site reports another fault, too many voters have lost their state. ${decision(doubted.name)}`
}

function remedyFor(service: Service, status: StatusAnswer["status"]): Advice | undefined {
  const { name, state, reason_code, failures, unable = [], awaited_sites, needs_decision } = service
  if (status.forced?.here === true && service.excluded?.some(({ code }) => code === "not-in-sync"))
    return remedy`Only the absent nodes can tell whether they have later writes. Bring them back, or compare the copies and choose one: ${command(`quorumbeat service accept-loss ${name} NODE`)}`
  if (service.forked_on !== undefined)
    return remedy`${service.forked_on} may have taken writes under a forced quorum that was interrupted. Compare the copies, and choose whose data to keep: ${command(`quorumbeat service accept-loss ${name} NODE`)}`
  if (needs_decision === true)
    return remedy`Too many voters have lost their state to tell which node has all writes. ${decision(name)}`
  if (awaited_sites !== undefined) {
    const silent = awaited_sites.filter(
      (site) => !status.sites.some((each) => each.name === site && each.state === "alive"),
    )
    if (silent.length === 0) return adviceAmongReachable(status, service)
    return remedy`Bring back ${silent.join(" or ")}, or the link to it. If it is destroyed: ${command(`quorumbeat service accept-loss ${name} NODE --yes`)}`
  }
  if (reason_code === "needs-confirmation") {
    const [only, ...others] = service.reason_nodes ?? []
    if (status.peers.some((peer) => peer.state === "alive" && service.reason_nodes?.includes(peer.name)))
      return remedy`The service starts once all these nodes are up and have stopped it. Otherwise make sure that none runs it, then run for each: ${command("quorumbeat fence confirm NODE --yes")}`
    return only === undefined || others.length > 0
      ? remedy`Make sure that these nodes are off, then run ${command("quorumbeat fence confirm NODE --yes")}.`
      : remedy`Make sure that ${only} is off, then run ${command(`quorumbeat fence confirm ${only} --yes`)}.`
  }
  if (reason_code === "configuration-outdated")
    return "Other nodes may be running it. Copy cluster.toml from one of them, and restart the agent."
  if (reason_code === "unknown-to-witness")
    return "Other machines may be running it. After a restore, follow docs/how-to/recover/node.md. If this node was removed, uninstall Quorumbeat here. Only if the others are permanently off, apply a file without [witness]."
  if (reason_code === "conflicting-data")
    return "Choose the node whose data to keep. On each other one, stop the agent and the server, move the data directory's contents elsewhere, and start the agent."
  if (service.excluded?.length && service.excluded.every(({ code }) => code === "behind"))
    return remedy`Another site has the data. Give ${name} its own ticket, or move all services there: ${command(`quorumbeat ticket move ${service.ticket} SITE`)}`
  if (state === "blocked") return undefined
  // The reason says what to do, and no obstacle matters before that.
  if (reason_code === "stop-failed") return undefined
  const forData =
    reason_code === "no-eligible-node"
      ? (adviceWithoutData(service, status) ?? adviceForFlaws(name, service))
      : undefined
  if (forData !== undefined) return forData
  if (state === "starting" || reason_code === "starting") return undefined
  if (service.blocked_database !== undefined)
    return remedy`It may fail because writes to ${service.blocked_database} are blocked. Repair that first, and ${name} is retried at once. ${logAdvice(failures.map(({ node }) => node))}`
  if (failures.length > 0)
    return remedy`${logAdvice(failures.map(({ node }) => node))} Then run ${command(`quorumbeat service cleanup ${name}`)}.`
  // The other nodes then report a duplicate, whose advice is to remove the node's own address.
  const obstacle = unable.find(({ cause }) => cause === "own-address") ?? unable[0]
  return obstacle === undefined ? endOfStandby(service) : unableAdvice(obstacle.cause, name)
}

function endOfStandby({ excluded }: Service): Advice | undefined {
  const resting = excluded?.find(({ code }) => code === "standby")
  return resting && command(`quorumbeat node online ${resting.node}`)
}

/** A site keeps a ticket for its other services, even without the data of this one (SPEC RS21). */
function adviceWithoutData(
  { name, ticket, replicas = [] }: Service,
  { node, peers }: StatusAnswer["status"],
): Advice | undefined {
  const inSync = replicas
    .filter(({ in_sync }) => in_sync)
    .map((each) => ({ ...each, site: peers.find((peer) => peer.name === each.node)?.site ?? node.site }))
  const present = inSync.filter(({ role }) => role !== "away")
  if (present.some(({ site }) => site === node.site)) return undefined
  const holder = [...present, ...inSync].find(({ site }) => site !== node.site)
  if (holder === undefined) return undefined
  const move = command(`quorumbeat ticket move ${ticket} ${holder.site}`)
  return holder.role === "away"
    ? remedy`Bring back ${holder.node}, which has all writes, then run ${move}. If it is destroyed: ${command(`quorumbeat service accept-loss ${name} NODE --yes`)}`
    : remedy`${holder.node} has all writes. Move the ticket there, with all its services: ${move}`
}
