/** Services that do not run, run badly, or would not survive the next failure. */
import { type Advice, command, remedy } from "../../../../protocol/remedy.ts"
import type { PointerFaultStatus } from "../../../core/service/pointers/faults.ts"
import { noPointer, unreachableText } from "../../../core/step/pointer.ts"
import type { NodeStatus } from "../../report/status.ts"
import { logAdvice, unableAdvice } from "../advice/advice.ts"
import { stateText } from "../words.ts"
import {
  type Advised,
  type Detailed,
  entry,
  givenRemedy,
  noIncident,
  type OfNode,
  type OfService,
  type OfSite,
  pages,
  pagesOneOf,
  type Target,
} from "./entry.ts"
import {
  excused,
  isUnderMaintenance,
  nodeTarget,
  pagesForService,
  reportedThere,
  serviceIn,
  serviceTarget,
  theServiceThere,
} from "./targets.ts"

/** With `isJoined`, `service` names several services. */
type Outage = OfService & { isJoined?: true }
type Hindered = OfService & OfNode & Detailed & { cause: string }
type PointerFault = OfService &
  OfNode &
  Detailed &
  Pick<PointerFaultStatus, "pointer" | "cause" | "may_be_set">

const outageKinds = ["service-down", "service-blocked", "service-failed", "service-stop-failed"] as const
type OutageKind = (typeof outageKinds)[number]

const kindByState: Readonly<Record<string, OutageKind>> = {
  down: "service-down",
  stopped: "service-down",
  blocked: "service-blocked",
  failed: "service-stop-failed",
}

export const serviceProblems = {
  "not-running": entry<
    Outage &
      Advised & {
        state: string
        owner?: string | undefined
        reason: string | undefined
        cause?: string | undefined
      }
  >({
    means: "A service should run at this site, and does not.",
    severity: "outage",
    joinedBy: "service",
    text: ({ state, owner, reason, ...outage }) =>
      `${serviceIs(outage)} ${stateText({ state, owner, reason })}`,
    fix: givenRemedy,
    paging: pagesOneOf(
      outageKinds,
      outageTarget,
      "in maintenance, or while a change of the configuration stops it",
    ),
  }),
  "down-at-site": entry<Outage & OfSite>({
    means: "A service is down at the site that holds its ticket.",
    severity: "outage",
    joinedBy: "service",
    text: (outage) => `${serviceIs(outage)} down at site ${outage.site}`,
    fix: ({ site }) => remedy`At site ${site}: ${command("quorumbeat status")}`,
    paging: noIncident(reportedThere, theServiceThere),
  }),
  "pending-at-site": entry<OfService & OfSite>({
    means: "Another site has not started a service yet.",
    severity: "warning",
    text: ({ service, site }) => `service ${service} is not running at site ${site} yet`,
    fix: () => remedy`If this lasts, run there: ${command("quorumbeat status")}`,
    paging: noIncident(reportedThere, theServiceThere),
  }),
  unable: entry<Hindered>({
    means: "A node cannot run a service.",
    severity: "warning",
    joinedBy: "node",
    text: ({ service, node, detail }) => `service ${service} cannot run on ${node}: ${detail}`,
    fix: ({ cause, service }) => unableAdvice(cause, service),
    paging: pagesOneOf(
      ["service-unable", "gate-missing"],
      (data, status) =>
        data.cause === "no-gate"
          ? nodeTarget("gate-missing", data, status)
          : serviceTarget("service-unable", data, status),
      excused,
    ),
  }),
  impaired: entry<OfService & Detailed & { node: string | undefined; cause: string }>({
    means: "A service keeps running with a fault.",
    severity: "warning",
    text: ({ service, node, cause, detail }) =>
      `service ${service} runs on ${node}${["optional-failed", "resource-starting"].includes(cause) ? " without" : ", but"} ${detail}`,
    fix: ({ cause, service }) => unableAdvice(cause, service),
    paging: pagesForService("service-impaired"),
  }),
  "left-behind": entry<OfService & { node: string | undefined; companion: string }>({
    means: "A service cannot follow a service in its `only_with`.",
    severity: "warning",
    text: ({ service, node, companion }) =>
      `service ${service} runs on ${node}, but ${companion}, which its only_with names, runs on another node`,
    fix: ({ service, companion }) =>
      remedy`Move ${companion} back, or correct what keeps ${service} off that node. If it has failed there: ${command(`quorumbeat service cleanup ${service}`)}`,
    paging: pagesForService("service-impaired"),
  }),
  incomplete: entry<OfService & Detailed & { node: string | undefined; cause: string }>({
    means: "A service keeps running without a preferred resource.",
    severity: "critical",
    text: ({ service, node, detail }) => `service ${service} runs on ${node} without ${detail}`,
    fix: ({ cause, service }) => unableAdvice(cause, service),
    paging: pagesForService("service-incomplete"),
  }),
  "minor-stop-failed": entry<OfService & Detailed & { node: string | undefined; cause: string }>({
    means: "A service keeps running, but one of its minor resources has failed to stop.",
    severity: "critical",
    text: ({ service, node, detail }) =>
      `service ${service} runs on ${node}, but cannot move, because a failed resource may still be active: ${detail}`,
    fix: ({ cause, service }) => unableAdvice(cause, service),
    paging: pagesForService("service-stop-failed"),
  }),
  "clone-broken": entry<Hindered>({
    means: "An instance of a clone does not run, is restarting, or failed to stop.",
    severity: "warning",
    joinedBy: "node",
    text: ({ service, cause, node, detail }) =>
      `${service} ${cause === "failed" ? "has failed to stop" : "is not running"} on ${node}: ${detail || "it has not started yet"}`,
    fix: ({ node }) => logAdvice([node]),
    paging: pagesOneOf(
      ["service-stop-failed", "service-unable"],
      (data, status) =>
        serviceTarget(
          data.cause === "failed" ? "service-stop-failed" : data.detail ? "service-unable" : undefined,
          data,
          status,
        ),
      "in maintenance, or before its first start",
    ),
  }),
  "pointer-wrong": entry<PointerFault>({
    means: "A pointer does not lead to the running service.",
    severity: "critical",
    text: ({ service, node, pointer, detail, may_be_set }) =>
      `service ${service} runs on ${node}, but pointer ${pointer} is not ${may_be_set ? "confirmed" : "set"}: ${detail}`,
    fix: pointerAdvice,
    paging: pagesForService("pointer-wrong"),
  }),
  "pointer-pending": entry<
    OfService & OfNode & { pointer?: string | undefined; detail?: string | undefined }
  >({
    means: "The owner has not confirmed yet that a pointer leads to the running service.",
    severity: "warning",
    text: ({ service, node, pointer, detail }) =>
      pointer === undefined
        ? `service ${service} runs on ${node}, but its pointers are not confirmed yet`
        : `service ${service} runs on ${node}, but pointer ${pointer} is not confirmed yet: ${detail}`,
    paging: noIncident("because the pointer is right or wrong within 30 s", ({ service, node }) => ({
      subject: service,
      node,
      isPlanned: true,
    })),
  }),
  "pointer-unverified": entry<OfService & Detailed & { pointer: string }>({
    means: "A secondary name server does not answer, so it may give clients an old address.",
    severity: "warning",
    text: ({ service, pointer, detail }) => `pointer ${pointer} of service ${service}: ${detail}`,
    fix: () =>
      "Repair that server, or let the nodes reach its TCP port 53. To compare other servers or none, set the key secondaries.",
    paging: pages("pointer-unverified", ({ service }) => ({ subject: service, isOwn: true })),
  }),
  "pointer-unable": entry<PointerFault>({
    means: "A node could not set a pointer after a failover.",
    severity: "warning",
    text: ({ service, node, pointer, detail, cause }) =>
      unreachableText(service, node, { pointer, cause, reason: detail }),
    fix: pointerAdvice,
    paging: pagesForService("pointer-unable"),
  }),
  unreachable: entry<OfService & OfNode & Detailed>({
    means: "Something on the owner, such as its firewall, keeps clients from the running service.",
    severity: "critical",
    text: ({ service, node, detail }) =>
      `service ${service} runs on ${node}, but clients cannot reach it: ${detail}`,
    fix: portAdvice,
    paging: pagesForService("service-unreachable"),
  }),
  "standby-unreachable": entry<OfService & OfNode & Detailed & { cause?: "rehearsal" }>({
    means: "Something on a node, such as its firewall, would keep clients from the service after a failover.",
    severity: "warning",
    text: ({ service, node, detail, cause }) =>
      unreachableText(service, node, { pointer: noPointer, cause: cause ?? "blocked", reason: detail }),
    fix: (finding) => (finding.cause === "rehearsal" ? rehearsalAdvice(finding) : portAdvice(finding)),
    paging: pagesForService("standby-unreachable"),
  }),
  "fencing-fault": entry<OfService & Detailed>({
    means: "The fencing of a service does not work.",
    severity: "warning",
    text: ({ service, detail }) => `service ${service}: ${detail}`,
    paging: pagesOneOf(["gate-missing", "watchdog-failed"], fencingTargets, "for other kinds of fencing"),
  }),
  threat: entry<
    Advised & {
      losses: readonly string[]
      services: readonly string[]
      reason: string
      cause?: string | undefined
      losesWrites: boolean
      isByStandby: boolean
    }
  >({
    means: "The next failure would stop a service, or lose writes.",
    severity: "warning",
    text: ({ losses, services, losesWrites, reason }) =>
      `if ${losses.join(" or ")} is lost, ${services.join(", ")} ${verbFor(services.length, losesWrites)}: ${reason}`,
    fix: givenRemedy,
    paging: noIncident("because it follows from another problem", ({ services, isByStandby }, status) =>
      services.map((service) => ({
        subject: service,
        isPlanned: isByStandby || isUnderMaintenance(status, service),
      })),
    ),
  }),
}

function serviceIs({ service, isJoined }: Outage): string {
  return isJoined ? `${service} are` : `service ${service} is`
}

function outageTarget(
  { service, state }: OfService & { state: string },
  status: NodeStatus,
): Target<OutageKind> {
  if (status.configuration.changing?.services.some((name) => name === service))
    return { subject: service, isPlanned: true }
  const { reason_code, failures = [] } = serviceIn(status, service) ?? {}
  // A service that starts or stops serves no clients either. Its page waits for 40 s (SPEC A23.2).
  const inTransition = failures.length > 0 ? "service-failed" : "service-down"
  const kind = reason_code === "stop-failed" ? "service-stop-failed" : (kindByState[state] ?? inTransition)
  return serviceTarget(kind, { service }, status)
}

function fencingTargets(
  { service }: OfService,
  status: NodeStatus,
): readonly Target<"gate-missing" | "watchdog-failed">[] {
  const lacking = (serviceIn(status, service)?.unable ?? []).filter(
    ({ cause }) => cause === "no-gate" || cause === "no-watchdog",
  )
  if (lacking.length === 0) return [{ subject: service }]
  return lacking.map((unable) =>
    nodeTarget(unable.cause === "no-gate" ? "gate-missing" : "watchdog-failed", unable, status),
  )
}

function portAdvice({ node }: OfNode): string {
  return `Correct the firewall or the routes on ${node}. The agent notices that by itself.`
}

function rehearsalAdvice({ service, node }: OfService & OfNode): Advice {
  return remedy`Correct that on ${node}, then run ${command(`quorumbeat rehearse ${service} --yes`)}. To dismiss the finding: ${command(`quorumbeat service cleanup ${service}`)}`
}

function pointerAdvice({ service, node, cause }: PointerFault): Advice {
  if (cause === "missing")
    return `Add a pointer for ${node} to the service, or take ${node} out of its nodes.`
  if (cause === "earlier")
    return remedy`Correct the cause on ${node}, then run: ${command(`quorumbeat service cleanup ${service}`)}`
  return `Read the log on ${node} and correct the cause. The agent retries automatically.`
}

function verbFor(services: number, losesWrites: boolean): string {
  if (losesWrites) return services === 1 ? "fails over" : "fail over"
  return services === 1 ? "stops" : "stop"
}
