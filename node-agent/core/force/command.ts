/** `quorumbeat quorum force`: when it is refused, and how it begins (SPEC FQ1). */

import { elapsed, epoch, type Instant, type NodeId } from "../../../protocol/units.ts"
import { forcesQuorum } from "../../../protocol/version.ts"
import { heardAt } from "../link/links.ts"
import { versionWith } from "../link/session.ts"
import { epochLeap, isForced } from "../quorum/force-rules.ts"
import { olderAgents } from "../quorum/sealing.ts"
import { coordinatorUplink } from "../quorum/witness-state.ts"
import type { ServiceState, ServiceStep } from "../service/state.ts"
import { type CommandResult, type Refusal, refused } from "../step/effects.ts"
import type { OperatorCommand } from "../step/events.ts"
import { report } from "../step/notices.ts"
import { hasUnreadOrders } from "../step/order-state.ts"
import { nameOf } from "../step/step.ts"
import { isPresentElsewhere } from "../ticket/in-sync-sites.ts"
import { holderHeard } from "../ticket/reports/status.ts"
import { voteDuration } from "../ticket/votes.ts"
import { hasVoters, sharedTickets } from "./end.ts"
import { obey } from "./notices.ts"

type ForceCommand = OperatorCommand & { readonly kind: "quorum-force" }

export function onForceCommand(step: ServiceStep, request: number, command: ForceCommand): void {
  step.effects.push({ kind: "answer-operator", request, result: resultOf(step, command) })
}

function resultOf(step: ServiceStep, { off, isTrial }: ForceCommand): CommandResult {
  const { node, now } = step
  const { self } = node
  if (isForced(node)) return { kind: "done", message: "quorum is already forced", isUnchanged: true }
  const refusal = refusalOf(node, off, now)
  if (refusal !== undefined) return refusal
  if (isTrial === true) return { kind: "done", message: "quorum can be forced" }
  const id = `${self.id}.${node.incarnation}.${node.nextEvent}`
  const leaped = epoch(Math.max(node.ordered.voiceEpoch, node.forced?.force.epoch ?? 0) + epochLeap)
  obey(step, { id, anchor: self.id, site: self.site, off, epoch: leaped, at: node.wall }, now)
  const message = `quorum is forced on ${self.name}, without ${namesOf(node, off)}`
  report(step, "quorum-forced", self.site, message)
  return { kind: "done", message }
}

/** In ms. A node that was heard this recently is not taken to be off. */
const silenceMin = 5_000

/** The nodes that the command has to name. */
export function silentNodes(node: ServiceState, now: Instant): readonly NodeId[] {
  return absentNodes(node).filter((id) => silenceLeft(node, id, now) <= 0)
}

function absentNodes(node: ServiceState): readonly NodeId[] {
  return [...node.peers.keys()].filter(
    (id) => !node.view?.members.includes(id) && !isPresentElsewhere(node, id),
  )
}

function silenceLeft(node: ServiceState, id: NodeId, now: Instant): number {
  return Math.max(silenceMin, voteDuration(node)) - elapsed(heardAt(node, id) ?? node.runningSince, now)
}

export function refusalOf(node: ServiceState, off: readonly NodeId[], now: Instant): Refusal | undefined {
  const { membership, leaving, durable } = node
  if (membership.kind !== "operational" || leaving !== "no")
    return refused("busy", "this node is joining or leaving a membership; try again in a moment")
  const absent = absentNodes(node)
  const present = off.filter((id) => !absent.includes(id))
  if (present.length > 0) return refused("still-here", `not off, but online: ${namesOf(node, present)}`)
  const needless = whyNeedless(node)
  if (needless !== undefined) return refused("unable", needless)
  const unnamed = absent.filter((id) => !off.includes(id))
  if (unnamed.length > 0)
    return refused(
      "node-away",
      `absent too: ${namesOf(node, unnamed)}. Make sure that each absent node is off, and name it with --off`,
    )
  const recent = off.filter((id) => silenceLeft(node, id, now) > 0)
  if (recent.length > 0) {
    const seconds = Math.ceil(Math.max(...recent.map((id) => silenceLeft(node, id, now))) / 1_000)
    return refused(
      "still-here",
      `not silent for long enough: ${namesOf(node, recent)}. Try again in ${seconds} s`,
    )
  }
  const older = [...node.peers.keys()].filter((id) => mayBeOlder(node, id)).map((id) => nameOf(node, id))
  if (node.config.witness !== undefined && durable.state.isWitnessOlder) older.push("the witness")
  if (older.length > 0)
    return refused(
      "older-agent",
      `not known to run 0.4.0 or later: ${older.join(", ")}. Older releases ignore a forced quorum, so bring back a node or the witness instead`,
    )
  return durable.problem === undefined
    ? undefined
    : refused("unable", `this node cannot write its state: ${durable.problem}`)
}

function mayBeOlder(node: ServiceState, id: NodeId): boolean {
  const version = versionWith(node.sessions, id)
  return version === undefined ? olderAgents(node).includes(id) : version < forcesQuorum
}

function whyNeedless(node: ServiceState): string | undefined {
  const { view, witness, forced } = node
  for (const state of sharedTickets(node)) {
    const holder = holderHeard(node, state)
    if (holder !== undefined) return `site ${holder} is online and holds ticket ${state.ticket}`
  }
  if (forced !== undefined) return undefined
  const hasWitness =
    node.config.witness !== undefined &&
    coordinatorUplink(node) === "ok" &&
    !hasUnreadOrders(node) &&
    view?.memo.missing === undefined &&
    (witness.reason ?? witness.quarantine ?? witness.forcedBy) === undefined
  const standing = view?.standing.kind
  const isQuorate = standing === "majority-alone" || (standing === "needs-witness" && hasWitness)
  return isQuorate && sharedTickets(node).every((state) => hasVoters(node, state, hasWitness))
    ? "enough voters answer, so nothing needs to be forced; quorumbeat status shows what the services wait for"
    : undefined
}

function namesOf(node: ServiceState, ids: readonly NodeId[]): string {
  return ids.map((id) => nameOf(node, id)).join(", ")
}
