/**
 * Rotates the ring key while the cluster is running (SPEC KR). There is no leader: each node reports which
 * nodes it knows to have the new key and to seal with it, and takes its next step once all of them do.
 *
 *   settled    generates a new key, or fetches it from another node
 *   accepting  waits until all nodes have the new key, and seals with the old one
 *   sending    waits until all nodes seal with the new key, and still accepts the old one
 */

import { after, elapsed, type Instant, millis, type NodeId } from "../../../protocol/units.ts"
import { rotatesKeys } from "../../../protocol/version.ts"
import { refused } from "../step/effects.ts"
import { report } from "../step/notices.ts"
import {
  type RingKeyChange,
  type RingKeyLetter,
  type RingKeyName,
  type RingKeys,
  ringKeyId,
} from "../step/ring-keys.ts"
import { answer, log, upcoming } from "../step/step.ts"
import { hearsKey, noteLacking, replaceKeyRing, versionWith } from "./session.ts"
import type { KeyRing } from "./session-state.ts"
import { type SiteMessage, sendSiteMessage } from "./site-messages.ts"
import type { LinksState, LinksStep, Rotation } from "./state.ts"

/** Interval at which rotation messages to a node are repeated, because they can get lost. */
const reportInterval = millis(1_000)
/** Up to this many nodes pass on news at once. With N nodes, that can cause N^3 datagrams. */
const fewNodes = 5
/** In a larger cluster the nodes take turns with their reports, and each turn lasts this many ms. */
const turn = 100
/** Time before a node asks again for a copy of the new key. */
const requestPause = millis(1_000)
/** Pause between two steps, so that datagrams in flight arrive and every peer learns of the first step. */
const stepPause = millis(1_000)
/** Delay before a failed change of the key files is retried. */
const retryPause = millis(5_000)
/** A node that was heard within this time cannot be left out. */
const reachableWithin = millis(10_000)

type Report = SiteMessage & { readonly kind: "ring-key" }

export function startRotation(self: NodeId, keys: RingKeys | undefined, now: Instant): Rotation {
  return {
    keys,
    ...progressAt(self, keys),
    leftOut: [],
    wanted: undefined,
    isChanging: false,
    pausedUntil: now,
    nextTelling: now,
    problem: undefined,
    request: undefined,
  }
}

function progressAt(self: NodeId, keys: RingKeys | undefined): Pick<Rotation, "has" | "sends"> {
  return { has: [self], sends: keys?.kind === "accepting" ? [] : [self] }
}

export function keyRingOf(keys: RingKeys): KeyRing {
  const key = ringKeyId(keys.key)
  if (keys.kind === "settled") return { active: key, accepted: [key] }
  const previous = ringKeyId(keys.former)
  return { active: keys.kind === "accepting" ? previous : key, accepted: [key, previous] }
}

/** A node that was left out, or has just joined, may have only the old key (SPEC KR4). */
function noteHolders({ sessions, config, rotation: { keys, has } }: LinksState): void {
  const lacking = config.nodes.map(({ id }) => id).filter((id) => !has.includes(id))
  noteLacking(sessions, keys?.kind === "sending" && lacking.length > 0 ? lacking : undefined)
}

/** `quorumbeat key rotate`: generates a new key, unless a rotation is under way. */
export function beginRotation(step: LinksStep, request: number): void {
  const { node } = step
  const { keys, isChanging } = node.rotation
  const older = olderNodes(node)
  if (keys === undefined)
    return answer(
      step,
      request,
      refused(
        "by-restarts",
        "this agent runs with several --ring-key options: restart it with only the new key first",
      ),
    )
  if (older.length > 0)
    return answer(
      step,
      request,
      refused(
        "older-agent",
        `upgrade the agent of ${older.join(", ")} first: it does not support key rotation`,
      ),
    )
  if (keys.kind !== "settled" || isChanging)
    return answer(step, request, {
      kind: "done",
      message: "a ring key rotation is already in progress",
      isUnchanged: true,
    })
  update(node, { request })
  change(step, { kind: "create" })
}

function olderNodes({ config, sessions, self }: LinksState): readonly string[] {
  return config.nodes
    .filter(({ id }) => id !== self.id && (versionWith(sessions, id) ?? rotatesKeys) < rotatesKeys)
    .map(({ name }) => name)
}

/** `quorumbeat key leave-out`: the rotation does not wait for an absent node any more (SPEC KR6). */
export function leaveOut(step: LinksStep, request: number, id: NodeId): void {
  const { node, now } = step
  const { keys, leftOut } = node.rotation
  const name = node.config.nodes.find((each) => each.id === id)?.name
  if (name === undefined || id === node.self.id)
    return answer(step, request, refused("unknown-node", `there is no other node ${id}`))
  if (keys === undefined || keys.kind === "settled")
    return answer(step, request, refused("nothing-to-do", "no ring key rotation is in progress"))
  if (isReachable(node, id, now))
    return answer(
      step,
      request,
      refused("still-here", `${name} is reachable and will get the new key automatically`),
    )
  if (node.forced !== undefined)
    return answer(
      step,
      request,
      refused(
        "no-quorum",
        `quorum is forced, and without the key ${name} could not learn of that when it returns; bring back enough voters first`,
      ),
    )
  update(node, { leftOut: union(leftOut, [id]), nextTelling: now })
  answer(step, request, {
    kind: "done",
    message: `the ring key rotation will not wait for ${name}`,
    ...(leftOut.includes(id) && { isUnchanged: true }),
  })
}

function isReachable({ links }: LinksState, id: NodeId, now: Instant): boolean {
  const heard = links.peers.get(id)?.heard
  return heard !== undefined && elapsed(heard, now) < reachableWithin
}

export function tickRotation(step: LinksStep): void {
  const { node, now } = step
  const { keys, isChanging, pausedUntil, nextTelling } = node.rotation
  if (keys === undefined || keys.kind === "settled") return
  if (!isChanging && pausedUntil <= now && isNextStepSafe(node, keys, now))
    change(step, { kind: keys.kind === "accepting" ? "send" : "drop" })
  if (nextTelling > now) return
  const interval = Math.max(reportInterval, turn * node.config.nodes.length)
  update(node, { nextTelling: after(now, millis(interval)) })
  noteHolders(node)
  for (const { id } of node.config.nodes) if (id !== node.self.id) sendProgress(step, id)
}

function takesTurns({ config }: LinksState): boolean {
  return config.nodes.length > fewNodes
}

/** When this node reports a step of its own. All nodes take that step at about the same time. */
function ownTurn(node: LinksState, now: Instant): Instant {
  const position = node.config.nodes.findIndex(({ id }) => id === node.self.id)
  return takesTurns(node) ? after(now, millis(turn * position)) : now
}

export function nextRotationWork(node: LinksState): Instant | undefined {
  const { keys, pausedUntil, nextTelling } = node.rotation
  return keys === undefined || keys.kind === "settled"
    ? undefined
    : upcoming(node, [pausedUntil, nextTelling])
}

function isNextStepSafe(node: LinksState, keys: RingKeys, now: Instant): boolean {
  // A node seals with the new key only once it knows that all nodes have it.
  if (keys.kind === "accepting" && hearsKey(node.sessions, ringKeyId(keys.key))) return true
  return awaitedNodes(node, now).length === 0
}

/** The nodes that must have the new key, or seal with it, before this node takes its next step. */
export function awaitedNodes(node: LinksState, now: Instant): readonly NodeId[] {
  const { keys, has, sends } = node.rotation
  // A node that returns must be able to read the notices of a force (SPEC FQ16).
  const leftOut = node.forced === undefined ? node.rotation.leftOut : []
  const ready = keys?.kind === "accepting" ? has : sends
  return node.config.nodes
    .map(({ id }) => id)
    .filter((id) => !ready.includes(id) && (!leftOut.includes(id) || isReachable(node, id, now)))
}

function sendProgress({ node, ...step }: LinksStep, to: NodeId): void {
  const { keys, has, sends, leftOut } = node.rotation
  if (keys === undefined || (versionWith(node.sessions, to) ?? 0) < rotatesKeys) return
  sendSiteMessage({ node, ...step }, to, {
    kind: "ring-key",
    key: keys.key,
    former: keys.kind === "settled" ? "" : keys.former,
    has: has.filter((id) => !sends.includes(id)),
    sends,
    left: leftOut,
  })
}

export function onRotationReport(step: LinksStep, from: NodeId, reported: Report): void {
  const { node, now } = step
  const { rotation } = node
  const { keys } = rotation
  if (keys === undefined) return
  if (reported.key === keys.key) {
    learn(step, reported)
    if (keys.kind === "settled" && reported.former !== "") sendProgress(step, from)
  } else if (keys.kind === "sending" && reported.former === keys.key) {
    // The peer is already replacing this key, so it has sealed with it.
    learn(step, { has: [], sends: [from], left: [] })
  } else if (keys.kind === "sending" && reported.former === keys.former && rotation.has.includes(from)) {
    // The peer has taken another new key since it took this one (SPEC KR8).
    update(node, { has: rotation.has.filter((id) => id !== from), nextTelling: now })
    noteHolders(node)
  } else if (isNewer(keys, reported) && !rotation.isChanging && rotation.pausedUntil <= now) {
    update(node, { wanted: reported.key, pausedUntil: after(now, requestPause) })
    write(step, { kind: "request", to: from, key: reported.key })
  }
}

/**
 * Whether the peer's new key supersedes this node's key. If two new keys compete, the one that is already
 * used for sealing wins, or else the higher one.
 */
function isNewer(keys: RingKeys, { key, former, sends }: Report): boolean {
  if (keys.kind === "settled") return former === keys.key
  return keys.kind === "accepting" && former === keys.former && (sends.length > 0 || key > keys.key)
}

/** Merges another node's knowledge of the same key. It stays true, because nodes never go back a step. */
function learn({ node, now }: LinksStep, reported: Pick<Report, "has" | "sends" | "left">): void {
  const { rotation } = node
  const sends = union(rotation.sends, reported.sends)
  const has = union(rotation.has, [...reported.has, ...reported.sends])
  const leftOut = union(rotation.leftOut, reported.left)
  const isNews = has.length + sends.length > rotation.has.length + rotation.sends.length
  update(node, { has, sends, leftOut, ...(isNews && !takesTurns(node) ? { nextTelling: now } : {}) })
  if (isNews) noteHolders(node)
}

function union(known: readonly NodeId[], more: readonly NodeId[]): readonly NodeId[] {
  return more.every((id) => known.includes(id)) ? known : [...new Set([...known, ...more])]
}

/** A peer asks for a copy of the new key. */
export function onKeyRequested(step: LinksStep, from: NodeId, key: RingKeyName, request: string): void {
  if (step.node.rotation.keys?.key === key) write(step, { kind: "copy", to: from, key, request })
}

export function onKeyReceived(step: LinksStep, from: NodeId, key: RingKeyName, copy: string): void {
  const { wanted, isChanging } = step.node.rotation
  if (wanted === key && !isChanging) change(step, { kind: "take", from, key, copy })
}

/** The host has written a request or a copy. */
export function onKeySealed(
  step: LinksStep,
  { kind, to, key }: Pick<RingKeyLetter, "kind" | "to" | "key">,
  text: string,
): void {
  sendSiteMessage(step, to, { kind: `ring-key-${kind}`, key, text })
}

function write({ effects }: LinksStep, letter: RingKeyLetter): void {
  effects.push({ kind: "seal-ring-key", letter })
}

function change(step: LinksStep, change: RingKeyChange): void {
  update(step.node, { isChanging: true })
  step.effects.push({ kind: "change-ring-keys", change })
}

/** The key files have changed, and the host can seal with these keys. */
export function onRingKeysChanged(step: LinksStep, keys: RingKeys): void {
  const { node, now } = step
  const { rotation } = node
  replaceKeyRing(node.sessions, keyRingOf(keys))
  const own = progressAt(node.self.id, keys)
  const isSame = rotation.keys?.key === keys.key
  const progress = isSame
    ? { has: union(rotation.has, own.has), sends: union(rotation.sends, own.sends) }
    : { ...own, leftOut: [] }
  update(node, {
    ...progress,
    keys,
    isChanging: false,
    wanted: undefined,
    problem: undefined,
    request: undefined,
    nextTelling: ownTurn(node, now),
    pausedUntil: after(now, stepPause),
  })
  noteHolders(node)
  log(step, "info", "ring-keys-changed", { step: keys.kind, key: keys.key })
  if (rotation.request !== undefined)
    answer(step, rotation.request, { kind: "done", message: `created ring key ${keys.key}` })
}

/** Nothing has changed. The current keys stay in use. */
export function onRingKeysFailed(step: LinksStep, reason: string): void {
  const { node, now } = step
  const { request, problem } = node.rotation
  const pausedUntil = after(now, retryPause)
  update(node, { isChanging: false, pausedUntil, problem: reason, request: undefined })
  if (problem !== reason) report(step, "file-unusable", node.self.name, reason)
  if (request !== undefined) answer(step, request, refused("not-written", reason))
}

function update(node: LinksState, change: Partial<Rotation>): void {
  node.rotation = { ...node.rotation, ...change }
}
