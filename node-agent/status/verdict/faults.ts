/** Finds the faults of the cluster other than services that are not running. */

import type { Destination } from "../../../protocol/frames/paths.ts"
import { remedyIn } from "../../../protocol/released-texts.ts"
import { onThisNode, type Viewpoint } from "../../../protocol/verdict.ts"
import { isConfigurationRefused, partsOf, restored } from "../../core/quorum/witness-trouble.ts"
import type { CloneStatus } from "../../core/service/clones.ts"
import { gateFaultText } from "../../core/step/obstacle.ts"
import { primaryDown } from "../../core/step/replica.ts"
import type { FailoverReason } from "../forecast/reasons.ts"
import type { StatusAnswer } from "../report/answer.ts"
import { witnessAdvice } from "./advice/advice.ts"
import { forcedFaults } from "./forced.ts"
import { linkFaults } from "./links.ts"
import { problemOf } from "./problems/catalogue.ts"
import { profileFaults } from "./profile.ts"
import { checkProblems } from "./services/checks.ts"
import { findingProblems } from "./services/findings.ts"
import { pointerDoubts, pointerProblems } from "./services/pointers.ts"
import { setupFaults } from "./setup-faults.ts"
import { stalledWrites } from "./site-loss.ts"
import type { Problem } from "./verdict.ts"
import { watchdogFaults } from "./watchdogs.ts"

type Status = StatusAnswer["status"]

export function faultsIn(answer: StatusAnswer, from: Viewpoint = onThisNode): readonly Problem[] {
  const { status, host, unaccepted_key: keyFile, failed_stops = [] } = answer
  const { services, configuration, clock_problems = [], file_problems = [] } = status
  return [
    ...forcedFaults(status),
    ...services.flatMap(findingProblems),
    ...services.flatMap(pendingElsewhere),
    ...(configuration.agreed ? [] : [problemOf({ code: "configurations-differ" })]),
    ...unacceptedFiles(status),
    ...openChanges(status),
    ...failed_stops.map(({ service, reason }) =>
      problemOf({ code: "leftover", service, detail: reason }, from),
    ),
    ...(status.failed_stops_on ?? []).map((node) => problemOf({ code: "leftover-on-peer", node })),
    ...(keyFile === undefined ? [] : [problemOf({ code: "key-unaccepted", file: keyFile }, from)]),
    ...outdatedKey(answer, from),
    ...setupFaults(answer),
    ...cutPaths(status),
    ...witnessFaults(status, from),
    ...refusedTickets(status),
    ...clock_problems.map((detail, index) =>
      problemOf({ code: "clock-fault", detail, cause: status.clock_problem_codes?.[index] }),
    ),
    ...file_problems.map((detail, index) =>
      problemOf({ code: "file-fault", detail, cause: status.file_problem_codes?.[index] }),
    ),
    ...diskFaults(status),
    ...profileFaults(answer),
    ...linkFaults(answer, from),
    ...maintenanceIn(status),
    ...impairmentsIn(answer),
    ...services.flatMap(leftBehind),
    ...services.flatMap(pointerProblems),
    ...pointerDoubts(answer),
    ...(answer.unbound_health_ports ?? []).map(({ service, port, reason }) =>
      problemOf({ code: "health-port-unbound", service, node: status.node.name, port, detail: reason }),
    ),
    ...checkProblems(status),
    ...services.flatMap(unableNodes),
    ...services.flatMap(instanceFaults),
    ...services.flatMap(replicasBehind),
    ...services.flatMap(waitingWrites),
    ...services.flatMap(stalledWrites),
    ...(status.clones ?? []).flatMap(brokenClones),
    ...services.flatMap(({ name, safety }) =>
      (safety?.problems ?? []).map((detail) => problemOf({ code: "fencing-fault", service: name, detail })),
    ),
    ...watchdogFaults(answer),
    ...(status.saved_gates ?? []).map(({ node, file, is_listing: isListing }) =>
      problemOf({ code: "gate-saved", node, file, isListing }),
    ),
    ...(host.gate.kind === "missing"
      ? [problemOf({ code: "gate-missing", detail: gateFaultText(host.gate) })]
      : []),
  ]
}

function pendingElsewhere({ name, pending_at: site }: Status["services"][number]): readonly Problem[] {
  return site === undefined ? [] : [problemOf({ code: "pending-at-site", service: name, site })]
}

/** `file_problems` has the error of this node's own failing disk. */
function diskFaults({ faulty_disks = [], node: self }: Status): readonly Problem[] {
  return faulty_disks.flatMap(({ node, fault }) => {
    if (fault === "full") return problemOf({ code: "disk-full", node })
    return node === self.name ? [] : problemOf({ code: "disk-failing", node })
  })
}

function outdatedKey({ outdated_key: file, status }: StatusAnswer, from: Viewpoint): readonly Problem[] {
  if (file === undefined) return []
  return [problemOf({ code: "key-outdated", node: status.node.name, file }, from)]
}

/** The owner knows all of them in full. The other members know the first of each service. */
function impairmentsIn({ status, impairments = [] }: StatusAnswer): readonly Problem[] {
  const here = impairments.map((each) => ({ ...each, owner: status.node.name }))
  const reported = status.services.flatMap(({ name, owner, impairment }) =>
    impairment === undefined || here.some(({ service }) => service === name)
      ? []
      : [{ ...impairment, service: name, owner }],
  )
  return [...here, ...reported].map(({ service, owner, cause, detail }) => {
    const fault = { service, node: owner, cause, detail }
    if (cause === "resource-stuck") return problemOf({ code: "minor-stop-failed", ...fault })
    return problemOf(
      cause === "preferred-failed" ? { code: "incomplete", ...fault } : { code: "impaired", ...fault },
    )
  })
}

/** An edited file takes effect only once the cluster has accepted it (SPEC LC11). */
function unacceptedFiles({ configuration, node }: Status): readonly Problem[] {
  return (configuration.unaccepted ?? []).map(({ node: name, differences }) =>
    problemOf({ code: "file-differs", node: name, differences, isSelf: name === node.name }),
  )
}

/** SPEC LC23, LC24. */
function openChanges({ configuration, node }: Status): readonly Problem[] {
  const { version, changing, unfinished, waits_for: awaited } = configuration
  if (changing !== undefined)
    return [
      problemOf({ code: "change-in-progress", version: changing.version, stops: changing.services, awaited }),
    ]
  if (unfinished === undefined) return []
  const { adds: down = [], last_version: lastVersion, site } = unfinished
  const otherSite = site === node.site ? undefined : site
  return [problemOf({ code: "change-unfinished", version, lastVersion, down, otherSite })]
}

function maintenanceIn({ maintenance, services }: Status): readonly Problem[] {
  if (maintenance) return [problemOf({ code: "site-maintenance" })]
  return services
    .filter((service) => service.maintenance)
    .map(({ name }) => problemOf({ code: "service-maintenance", service: name }))
}

function brokenClones({ name, instances }: CloneStatus): readonly Problem[] {
  return instances
    .filter(
      ({ state, expected, reason }) =>
        state === "failed" || (expected && (state !== "running" || reason !== "")),
    )
    .map(({ node, state, reason }) =>
      problemOf({ code: "clone-broken", node, service: name, cause: state, detail: reason }),
    )
}

/** A missing watchdog is reported as a fencing problem instead, and a check with its output. */
const namedElsewhere = ["no-watchdog", "check-fails"]

/** A service that no node can run is reported as down. Agents of 0.1.0 do not list the nodes. */
function unableNodes({ name, down, safety, unable = [] }: Status["services"][number]): readonly Problem[] {
  if (down) return []
  return unable
    .filter(({ cause }) => !namedElsewhere.includes(cause))
    .filter(({ cause }) => cause !== "no-gate" || safety?.grade !== "gate")
    .map(({ node, cause, detail }) => problemOf({ code: "unable", node, service: name, cause, detail }))
}

/** Notes that are no faults are in the table of replicas. */
function instanceFaults({ name, replicas = [] }: Status["services"][number]): readonly Problem[] {
  return replicas.flatMap(({ node, notes = [] }) =>
    notes
      .filter(({ effect, topic }) => effect !== "info" && topic !== primaryDown)
      .map(({ topic, text, fix }) =>
        problemOf({
          code: "replica-note",
          node,
          service: name,
          detail: text,
          remedy: fix && remedyIn(fix),
          topic,
        }),
      ),
  )
}

/** The forecast does not show this while another replica can take over, or at an asynchronous site. */
function replicasBehind(service: Status["services"][number]): readonly Problem[] {
  const { name, maintenance, replicas = [] } = service
  if (maintenance || !replicas.some(({ role }) => role === "primary")) return []
  return replicas
    .filter(({ role, in_sync }) => role === "waiting" && !in_sync)
    .filter(({ notes = [] }) => notes.every(({ effect }) => effect === "info"))
    .map(({ node, notes = [] }) =>
      problemOf({
        code: "replica-note",
        node,
        service: name,
        detail: "the replica has not caught up with the primary",
        remedy:
          notes.find(({ topic }) => ["connection", "resync"].includes(topic))?.fix ??
          "If this lasts, check that it can reach the primary's port for replication (for a mirror, that of DRBD), and read its node's log.",
      }),
    )
}

function leftBehind({ name, owner, apart_from: companion }: Status["services"][number]): readonly Problem[] {
  return companion === undefined
    ? []
    : [problemOf({ code: "left-behind", service: name, node: owner, companion })]
}

function waitingWrites({ name, writes_wait_for: count }: Status["services"][number]): readonly Problem[] {
  return count === undefined ? [] : [problemOf({ code: "writes-wait", service: name, count })]
}

/** The likely cause if a voter is out of reach, or would be after the next failure (SPEC W25). */
function cutPaths({ path_risks = [], outlook = [], witness, sites }: Status): readonly Problem[] {
  const isThreatened = outlook.some(({ threats }) => threats.some(({ by_design }) => !by_design))
  const isCut = (to: Destination): boolean => {
    if (to === "witness") return isThreatened || witness.uplink === "unreachable"
    if (to === "name-servers") return witness.reason === "name-not-resolved"
    return sites.some(({ name, state }) => to === `site ${name}` && state === "silent")
  }
  return path_risks
    .filter(({ to }) => isCut(to))
    .map(({ to, text }) => problemOf({ code: "path-cut", to, detail: text }))
}

/** Unlike most doubts of the forecast, this one is a known fault that only an operator ends (SPEC M6.7). */
function refusedTickets({ forecast = [] }: Status): readonly Problem[] {
  const tickets = forecast
    .flatMap(({ services }) => services.map(({ cause }) => cause as FailoverReason | undefined))
    .flatMap((cause) => (cause?.code === "witness-ahead" ? cause.ticket : []))
  return [...new Set(tickets)].map((ticket) => problemOf({ code: "witness-ahead", ticket }))
}

/** Faults that would make the witness's vote unavailable when it is needed. */
function witnessFaults({ witness, peers, node }: Status, from: Viewpoint): readonly Problem[] {
  const { state, uplink, reason = "", refused = [], copies = [], certificate_warning: expiry } = witness
  if (state === "none") return []
  const others = peers.filter(
    (peer) => peer.site === node.site && peer.state === "alive" && peer.uplink === "failing",
  )
  const { code, argument } = partsOf(reason)
  const isRefusedClaim = isConfigurationRefused(reason) || reason === "node-runs-elsewhere"
  const refusal = code === "refused" ? argument : isRefusedClaim ? reason : undefined
  // The advice is to be followed on the node.
  const local = witnessAdvice(reason)
  const advice = local && from !== onThisNode ? `On ${node.name}: ${local}` : local
  // A peer with another ring key is running, so it will name the witness once the keys are the same.
  const isLockedOut = peers.some((peer) => peer.site === node.site && peer.other_ring_key === true)
  const unusable = (): readonly Problem[] => {
    if (refusal !== undefined)
      return [problemOf({ code: "witness-refuses", cause: refusal, remedy: advice }, from)]
    // A quarantined witness was reached, whatever the node's last attempt reports.
    if (uplink === "unreachable" && state !== "quarantined")
      return [problemOf({ code: "witness-unreachable", cause: reason, remedy: advice }, from)]
    if (state === "ok") return []
    if (reason === "no-pin")
      return [problemOf({ code: "witness-unpinned", remedy: isLockedOut ? undefined : advice }, from)]
    if (state === "quarantined") return [problemOf({ code: "witness-quarantined", remedy: advice })]
    return [problemOf({ code: "witness-unconfirmed", state, remedy: advice })]
  }
  return [
    ...(witness.memo_refused ? [problemOf({ code: "memo-refused" }, from)] : []),
    ...(expiry === undefined ? [] : [problemOf({ code: "certificate-expiring", detail: expiry })]),
    ...(reason === restored ? [problemOf({ code: "witness-restored", remedy: advice })] : []),
    ...copies.map((name) => problemOf({ code: "node-copied", node: name })),
    ...unusable(),
    ...others.map(({ name }) => problemOf({ code: "no-uplink", node: name })),
    ...refused.map((name) => problemOf({ code: "refused-by-witness", node: name })),
  ]
}
