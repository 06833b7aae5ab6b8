/**
 * Configurations that come from outside the ring: from a peer, or from the witness (SPEC LC6, LC22).
 *
 * Another site or the witness sends a configuration to a single member. That member relays it to the others
 * before adopting it, so that all leave the ring together. Otherwise it would form a ring without them,
 * because nodes with different versions never share one.
 */

import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import type { ConfigurationMark } from "../../../protocol/frames/frame.ts"
import { after, type NodeId } from "../../../protocol/units.ts"
import type { RegisteredConfiguration } from "../../../protocol/witness/summaries.ts"
import { type SiteMessage, sendSiteMessage } from "../link/site-messages.ts"
import { hasQuorum } from "../quorum/rights.ts"
import { postSoon } from "../quorum/witness-state.ts"
import { piecesMax, piecesOf } from "../replicated/messages.ts"
import { enterGather } from "../ring/membership.ts"
import { report } from "../step/notices.ts"
import { log } from "../step/step.ts"
import { addedNodeOf } from "./added-node.ts"
import { mayHaveLeftWitness } from "./lost-witness.ts"
import { needsOwnRing, orderHere, standingBy } from "./other-sites.ts"
import { awaitsStop, wouldForgetOwner } from "./preconditions.ts"
import { needsEnvelope } from "./registering.ts"
import { portionPause } from "./sending.ts"
import { collectSent, takeUp } from "./spread.ts"
import type { ChangeStep } from "./state.ts"

/** A piece of a newer configuration from a peer that knows it to be active. */
export function onConfigurationPiece(
  step: ChangeStep,
  from: NodeId,
  piece: SiteMessage & { readonly kind: "configuration" },
): void {
  const { node } = step
  const whole = collectSent(step, from, piece)
  if (whole !== undefined) takeUpReceived(step, whole, node.peers.get(from)?.sameSite ?? false)
}

function takeUpReceived(step: ChangeStep, document: string, sameSite: boolean): void {
  const { node } = step
  const config = node.readConfiguration(document)
  if (config === undefined) return log(step, "error", "configuration-unreadable", { chars: document.length })
  if (wouldForgetOwner(node, config)) return
  if (sameSite) return takeUp(step, config, document)
  if (!needsOwnRing(node, config)) return relayAndTakeUp(step, config, document)
  if (config.version > node.config.version) return orderHere(step, config, document)
  log(step, "error", "configuration-conflict", { version: config.version })
}

/** A configuration that the witness has registered is known to be active. Its document has opened (LC28). */
export function onRegistered(step: ChangeStep, registered: RegisteredConfiguration): void {
  const { node } = step
  const { version } = registered
  const { document: _, ...noted } = registered
  const before = node.configuration.registered
  const neededEnvelope = needsEnvelope(node)
  node.configuration = { ...node.configuration, registered: noted }
  if (needsEnvelope(node) && !neededEnvelope) postSoon(node)
  if (noted.isRefused && !before?.isRefused && version > node.config.version) {
    const detail = `version ${version} is not sealed with a ring key of this node`
    report(step, "witness-document-refused", node.self.name, detail)
  }
  takeUpRegistered(step, registered)
}

/** The node has lost its record, and trusts no witness (SPEC LC7.5, LC7.7). */
export function onRegisteredWithoutPin(step: ChangeStep, registered: RegisteredConfiguration): void {
  step.node.configuration = { ...step.node.configuration, unpinnedVersion: registered.version }
  takeUpUntrusted(step, registered)
}

/**
 * The node trusts no witness yet. An outdated file may give it a majority that it no longer has, so it still
 * adopts a newer document, which only a node can have sealed (SPEC LC7.5).
 */
export function takeUpUntrusted(step: ChangeStep, registered: RegisteredConfiguration | undefined): void {
  const { node } = step
  const hasMajority = node.view?.standing.kind === "majority-alone" || addedNodeOf(node) !== undefined
  if (hasMajority && registered?.document !== undefined) takeUpRegistered(step, registered)
}

function takeUpRegistered(step: ChangeStep, registered: RegisteredConfiguration): void {
  const { node } = step
  const { version, checksum } = registered
  if (mayHaveLeftWitness(node, checksum)) return
  const document = registered.document ?? proposalWithoutQuorum(step, registered)
  const config =
    version > node.config.version && document !== undefined ? node.readConfiguration(document) : undefined
  if (config?.version !== version || config.checksum !== checksum || document === undefined) return
  if (wouldForgetOwner(node, config)) return
  // The other members have the proposal too.
  if (registered.document === undefined) takeUp(step, config, document)
  else relayAndTakeUp(step, config, document)
}

/**
 * Returns the proposal that the witness has registered, because the witness sends no document to a node
 * that has it. A view with quorum orders `activate` instead. A removed node may miss that order, and its
 * previous peers do not answer it. Other nodes rely on the witness only if that can give them quorum
 * (SPEC I8.3).
 */
function proposalWithoutQuorum(
  { node, now }: ChangeStep,
  { version, checksum }: { readonly version: number; readonly checksum: string },
): string | undefined {
  const { prepared } = node.configuration
  const isSame = prepared?.config.version === version && prepared.config.checksum === checksum
  if (!isSame || hasQuorum(node, now)) return undefined
  const { view, self } = node
  if (view !== undefined && awaitsStop(node, view, prepared)) return undefined
  const isRemoved = !prepared.config.nodes.some(({ id }) => id === self.id)
  const mayGetQuorum = view !== undefined && standingBy(prepared.config, node, view).kind !== "minority"
  return isRemoved || mayGetQuorum ? prepared.document : undefined
}

function relayAndTakeUp(step: ChangeStep, config: ClusterConfig, document: string): void {
  const { node, now } = step
  const { adopting, relaying } = node.configuration
  if (config.version <= (adopting?.config ?? node.config).version) return takeUp(step, config, document)
  if (relaying !== undefined && config.version <= relaying.config.version) return
  node.configuration = { ...node.configuration, relaying: { config, document, sent: 0, nextAt: now } }
  relayOn(step)
}

/** Sends the next pieces, at most one portion in total across all members (SPEC LC1). */
export function relayOn(step: ChangeStep): void {
  const { node, now } = step
  const { relaying } = node.configuration
  if (relaying === undefined || relaying.nextAt > now) return
  const { config, document } = relaying
  // Outside a ring no node is waiting, and peers get the configuration when they ask to join.
  const isWanted = config.version > node.config.version
  const members = isWanted ? (node.ring?.members ?? []).filter((id) => id !== node.self.id) : []
  const pieces = piecesOf("configure", document)
  const sent = members.length === 0 ? pieces.length : relaying.sent + Math.ceil(piecesMax / members.length)
  const of = config.checksum.slice(0, 8)
  for (const { part, parts, text } of pieces.slice(relaying.sent, sent))
    for (const member of members)
      sendSiteMessage(step, member, { kind: "configuration", part, parts, text, of })
  const isDone = sent >= pieces.length
  const rest = isDone ? undefined : { ...relaying, sent, nextAt: after(now, portionPause) }
  node.configuration = { ...node.configuration, relaying: rest }
  if (isDone) takeUp(step, config, document)
}

/**
 * A member has left the ring for a configuration whose copy did not arrive here. This node enters Gather
 * immediately, because the member answers a join with the configuration, and does not wait long.
 */
export function askMemberAhead(step: ChangeStep, from: NodeId, mark: ConfigurationMark | undefined): void {
  const { config, configuration, ring } = step.node
  const isAhead = mark?.confirmed === true && mark.version > config.version
  if (isAhead && configuration.adopting === undefined && ring?.members.includes(from) === true)
    enterGather(step, "member-left", undefined)
}
