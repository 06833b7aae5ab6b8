/** Faults of the cluster other than services that are not running, with advice for each. */

import { catalogue } from "../../../protocol/events/catalogue.ts"
import type { Destination } from "../../../protocol/frames/paths.ts"
import { remedyIn } from "../../../protocol/released-texts.ts"
import { type Advice, command, fixOf, remedy } from "../../../protocol/remedy.ts"
import { onThisNode, type Viewpoint } from "../../../protocol/verdict.ts"
import { isConfigurationRefused, partsOf, restored } from "../../core/quorum/witness-trouble.ts"
import type { CloneStatus } from "../../core/service/clones.ts"
import { gateFaultText } from "../../core/step/obstacle.ts"
import { primaryDown, writesMissing } from "../../core/step/replica.ts"
import { cannotStoreText } from "../../core/ticket/reports/disks.ts"
import type { StatusAnswer } from "../report/answer.ts"
import { unableAdvice, witnessAdvice } from "./advice/advice.ts"
import { savedGateRemedy } from "./advice/saved-gate.ts"
import { problemOf } from "./findings.ts"
import { forcedFaults } from "./forced.ts"
import { linkFaults } from "./links.ts"
import { profileFaults } from "./profile.ts"
import { checkProblems } from "./services/checks.ts"
import { findingProblems } from "./services/findings.ts"
import { pointerProblems } from "./services/pointers.ts"
import { stalledWrites } from "./site-loss.ts"
import type { Problem } from "./verdict.ts"

type Status = StatusAnswer["status"]

export function faultsIn(answer: StatusAnswer, from: Viewpoint = onThisNode): readonly Problem[] {
  const { status, host, unaccepted_key: keyFile, failed_stops = [] } = answer
  const { services, configuration, clock_problems = [], file_problems = [] } = status
  return [
    ...forcedFaults(status),
    ...services.flatMap(findingProblems),
    ...services.flatMap(pendingElsewhere),
    ...(configuration.agreed ? [] : [problem("the nodes' configurations differ", sameFile)]),
    ...unacceptedFiles(status),
    ...openChanges(status),
    ...failed_stops.map(({ service, reason }) => ({
      critical: true as const,
      text: `service ${service} was changed or removed, but may still be running on ${from.node}: ${reason}`,
      fix: "Stop it by hand. If its old stop action still fails, restart this agent.",
    })),
    ...(status.failed_stops_on ?? []).map((node) => ({
      critical: true as const,
      text: `a service was changed or removed, but may still be running on ${node}`,
      fix: `The status on ${node} shows the service and the cause.`,
    })),
    ...(keyFile === undefined
      ? []
      : [
          problem(
            `${from.node}'s key rotation is unfinished`,
            command(`quorumbeat key rotate-node ${keyFile}`),
          ),
        ]),
    ...outdatedKey(answer, from),
    ...cutPaths(status),
    ...witnessFaults(status, from),
    ...clock_problems.map((text) => problem(text, command("quorumbeat explain clock-rate-off"))),
    ...[...file_problems, ...diskTexts(status)].map((text) =>
      problem(text, "Free some space, or repair the disk."),
    ),
    ...profileFaults(answer),
    ...linkFaults(answer, from),
    ...maintenanceIn(status),
    ...impairmentsIn(answer),
    ...services.flatMap(pointerProblems),
    ...(answer.unbound_health_ports ?? []).map(({ service, port, reason }) =>
      problem(
        `load balancers cannot check service ${service} on ${status.node.name}: ${reason}`,
        `Stop the program that \`ss -ltnp sport = ${port}\` shows, or change health_port.`,
      ),
    ),
    ...checkProblems(status),
    ...services.flatMap(unableNodes),
    ...services.flatMap(instanceFaults),
    ...services.flatMap(replicasBehind),
    ...services.flatMap(waitingWrites),
    ...services.flatMap(stalledWrites),
    ...(status.clones ?? []).flatMap(brokenClones),
    ...services.flatMap(({ name, safety }) =>
      (safety?.problems ?? []).map((text) => problem(`service ${name}: ${text}`)),
    ),
    ...(status.saved_gates ?? []).map(({ node, file, is_listing: isListing }) =>
      problem(
        `the saved firewall of ${node} contains the gate's tables and may fail to load: ${file}`,
        `On ${node}: ${savedGateRemedy({ file, isListing })}`,
      ),
    ),
    ...(host.gate.kind === "missing"
      ? [
          problem(
            `the gate is missing, ${gateFaultText(host.gate)}`,
            command("quorumbeat explain gate-missing"),
          ),
        ]
      : []),
  ]
}

function pendingElsewhere({ name, pending_at: site }: Status["services"][number]): readonly Problem[] {
  if (site === undefined) return []
  return [
    problem(
      `service ${name} is not running at site ${site} yet`,
      remedy`If this lasts, run there: ${command("quorumbeat status")}`,
    ),
  ]
}

/** `file_problems` has the error of this node's own failing disk. */
function diskTexts({ faulty_disks = [], node: self }: Status): readonly string[] {
  return faulty_disks.flatMap(({ node, fault }) => {
    if (fault === "full") return `the disk of ${node}'s state directory is full`
    return node === self.name ? [] : cannotStoreText(node)
  })
}

function outdatedKey({ outdated_key: file, status }: StatusAnswer, from: Viewpoint): readonly Problem[] {
  if (file === undefined) return []
  const replace = command(`quorumbeat invite --replace ${status.node.name}`)
  return [
    problem(
      `${file} is no longer the key of ${from.node}, so its agent will not start again`,
      remedy`Restore the current key. Or stop the agent, empty its configuration and state directories, and run on another node: ${replace}`,
    ),
  ]
}

/** The owner knows all of them in full. The other members know the first of each service. */
function impairmentsIn({ status, impairments = [] }: StatusAnswer): readonly Problem[] {
  const here = impairments.map((each) => ({ ...each, owner: status.node.name }))
  const reported = status.services.flatMap(({ name, owner, impairment }) =>
    impairment === undefined || here.some(({ service }) => service === name)
      ? []
      : [{ ...impairment, service: name, owner }],
  )
  return [...here, ...reported].map(({ service, owner, cause, detail }) =>
    problem(`service ${service} runs on ${owner}, but ${detail}`, unableAdvice(cause)),
  )
}

const sameFile =
  "Copy cluster.toml from the other nodes to those marked DIFFERS in the status, and restart their agents."

/** An edited file takes effect only once the cluster has accepted it (SPEC LC11). */
function unacceptedFiles({ configuration, node }: Status): readonly Problem[] {
  return (configuration.unaccepted ?? []).map(({ node: name, differences }) =>
    problemOf({ code: "file-differs", node: name, differences, isSelf: name === node.name }),
  )
}

/** SPEC LC23, LC24. */
function openChanges({ configuration, node }: Status): readonly Problem[] {
  const { version, changing, unfinished, waits_for: awaited } = configuration
  if (changing !== undefined) {
    const stopped = changing.services.length === 0 ? "" : ` and stops ${changing.services.join(", ")}`
    return [
      problem(
        `the change to configuration version ${changing.version} is in progress${stopped}`,
        awaited && `It waits for ${awaited}.`,
      ),
    ]
  }
  if (unfinished === undefined) return []
  const { adds = [] } = unfinished
  const down = adds.length === 0 ? "" : `; down meanwhile: ${adds.join(", ")}`
  const where = unfinished.site === node.site ? "" : ` at site ${unfinished.site}`
  return [
    problem(
      `a configuration change is unfinished: version ${version} is active, and its last step is version ${unfinished.last_version}${down}`,
      remedy`The cluster continues as soon as it can. To try now and see what it waits for, run${where}: ${command("quorumbeat config resume")}`,
    ),
  ]
}

function problem(text: string, advice?: Advice): Problem {
  return { text, ...fixOf(advice) }
}

function maintenanceIn({ maintenance, services }: Status): readonly Problem[] {
  if (maintenance) return [problem("the site is in maintenance", command("quorumbeat maintenance off"))]
  return services
    .filter((service) => service.maintenance)
    .map(({ name }) =>
      problem(`service ${name} is in maintenance`, command(`quorumbeat maintenance off ${name}`)),
    )
}

function brokenClones({ name, instances }: CloneStatus): readonly Problem[] {
  return instances
    .filter(({ state, expected }) => state === "failed" || (expected && state !== "running"))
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
      .map(({ topic, text, fix }) => ({
        ...problemOf({
          code: "replica-note",
          node,
          service: name,
          detail: text,
          remedy: fix && remedyIn(fix),
        }),
        ...(topic === writesMissing && { critical: true as const }),
      })),
  )
}

/** The forecast does not show this while another replica can take over, or at an asynchronous site. */
function replicasBehind(service: Status["services"][number]): readonly Problem[] {
  const { name, maintenance, replicas = [] } = service
  if (maintenance || !replicas.some(({ role }) => role === "primary")) return []
  return replicas
    .filter(({ role, in_sync }) => role === "waiting" && !in_sync)
    .filter(({ notes = [] }) => notes.every(({ effect }) => effect === "info"))
    .map(({ node }) =>
      problemOf({
        code: "replica-note",
        node,
        service: name,
        detail: "the replica has not caught up with the primary",
        remedy:
          "If this lasts, check that it can reach the service's port on the primary, and read its node's log.",
      }),
    )
}

function waitingWrites({ name, writes_wait_for: count }: Status["services"][number]): readonly Problem[] {
  if (count === undefined) return []
  const replicas = `${count} more ${count === 1 ? "replica has" : "replicas have"} to be in sync`
  const text = `writes to service ${name} are blocked: ${replicas}`
  return [{ text, fix: "Bring back its other nodes.", critical: true }]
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
    .map(({ to, text }) => problem(`${text}, so the path is cut while that is down`, pathRemedy(to)))
}

export function pathRemedy(to: Destination): string {
  if (to === "name-servers")
    return "Add a name server that does not depend on the cluster. Otherwise only the witness's last known address is left."
  return to === "witness"
    ? "Give each node its own address and route to the witness, run a witness on another machine in the LAN, or add a third node."
    : `Give each node a route to ${to} that needs no virtual IP and no other node.`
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
  const unpinned = problem(
    `${from.node} has lost its state, and does not know yet which witness to trust`,
    isLockedOut ? undefined : advice,
  )
  const held = "the witness was restored or copied, and gives no vote until its state is confirmed"
  return [
    ...(witness.memo_refused
      ? [
          problem(
            `${from.node} cannot open what other nodes left at the witness, so it does not use the witness's vote`,
            command("quorumbeat explain witness-memo-refused"),
          ),
        ]
      : []),
    ...(expiry === undefined ? [] : [problem(expiry, catalogue["witness-certificate-expiring"].advice)]),
    ...(reason === restored ? [problem(held, advice)] : []),
    ...copies.map((name) =>
      problem(
        `node ${name} is running twice: a copy of its machine reports to the witness`,
        "Find the clone or restored copy and shut it down. This fault clears 90 s after its last report.",
      ),
    ),
    ...(refusal !== undefined
      ? [problem(`the witness refuses ${from.node}: ${refusal}`, advice)]
      : // A quarantined witness was reached, whatever the node's last attempt reports.
        uplink === "unreachable" && state !== "quarantined"
        ? [problem(`${from.node} cannot reach the witness: ${reason}`, advice)]
        : state === "ok"
          ? []
          : [reason === "no-pin" ? unpinned : problem(`the witness is ${state}`, advice)]),
    ...others.map(({ name }) => problemOf({ code: "no-uplink", node: name })),
    ...refused.map((name) => problemOf({ code: "refused-by-witness", node: name })),
  ]
}
