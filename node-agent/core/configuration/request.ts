/**
 * A change that an operator requested on this node (SPEC LC1, LC24): the command, any service stops, the
 * proposal, and the answer. `change.ts` covers what the ring does with a proposal.
 */

import { bounds } from "../../../protocol/configuration/bounds.ts"
import { configChange } from "../../../protocol/configuration/change/change.ts"
import { after, elapsed, type Instant, type Millis, millis, ringKey } from "../../../protocol/units.ts"
import { hasQuorum } from "../quorum/rights.ts"
import { piecesOf } from "../replicated/messages.ts"
import { order } from "../ring/token.ts"
import type { CommandResult } from "../step/effects.ts"
import { refused } from "../step/effects.ts"
import type { ConfigureCommand } from "../step/events.ts"
import { report } from "../step/notices.ts"
import { answer } from "../step/step.ts"
import { refusalOfRenewed, votesEnded } from "./destroyed.ts"
import { isHeld, refusalOfHold, releaseHolds, stopTimeout } from "./holds.ts"
import { isStoppedByOperator, refusalOf, replacedHere } from "./preconditions.ts"
import { waitsFor } from "./progress.ts"
import { isOver } from "./removed-services.ts"
import type { ChangeRequest, ChangeState, ChangeStep } from "./state.ts"

/** Longest time that an operator waits. Two rotations, two writes and a post take less. */
const baseTimeout = 15_000
/** Extra time per piece of the document, as a fraction of the heartbeat interval. A rotation takes less. */
const pieceShare = 10

/**
 * `quorumbeat config apply`: checks the document against what this node knows, then proposes it to the
 * ring.
 */
export function onConfigure(
  step: ChangeStep,
  request: number | undefined,
  { document, destroyed = [], stopsServices = false }: ConfigureCommand,
): void {
  const { node, now } = step
  const read = document.length > bounds.documentCharacters ? undefined : node.readConfiguration(document)
  if (read === undefined)
    return answer(
      step,
      request,
      refused(
        "unreadable",
        `not a valid configuration, or longer than ${bounds.documentCharacters} characters`,
      ),
    )
  if (node.forced !== undefined)
    return answer(
      step,
      request,
      refused("no-quorum", "the configuration cannot change while quorum is forced"),
    )
  const busy = node.configuration.request !== undefined || (node.view?.holds?.length ?? 0) > 0
  const refusal = busy
    ? refused("under-way", "another change is in progress: see quorumbeat status")
    : refusalOf(node, read, { document, destroyed, stopsServices }, now)
  if (refusal !== undefined) return answer(step, request, refusal)
  const { version, checksum } = read
  const notBefore = votesEnded(node, destroyed, now)
  const deadline = after(notBefore, timeoutFor(node, document))
  const asked = { request, version, checksum, document, destroyed, notBefore, deadline, ring: "" }
  const services = replacedHere(node, configChange(node.config, read, node.kinds, destroyed))
  if (services.every((name) => isStoppedByOperator(node, name))) setRequest(node, asked)
  else {
    const stops = { services, by: after(notBefore, stopTimeout(node, services)), ring: "" }
    setRequest(node, { ...asked, request: undefined, stops })
    const message = `stopping ${services.join(", ")} for version ${version}; the change continues in the background`
    answer(step, request, { kind: "done", message, isPending: true })
  }
  report(step, "configuration-proposed", `version ${version}`, checksum.slice(0, 8))
  askRing(step)
}

function setRequest(node: ChangeState, request: ChangeRequest | undefined): void {
  node.configuration = { ...node.configuration, request }
}

function timeoutFor({ config }: ChangeState, document: string): Millis {
  const pieces = piecesOf("configure", document).length
  return millis(baseTimeout + (pieces * config.timings.heartbeat) / pieceShare)
}

/**
 * Orders the pending change. A new view orders it again if it was lost with the ring and is still possible.
 */
function askRing(step: ChangeStep): void {
  const { node, now } = step
  const { request, prepared } = node.configuration
  const ring = node.ring === undefined ? "" : ringKey(node.ring.id)
  if (request === undefined || request.ring === ring || prepared !== undefined) return
  if (request.notBefore > now || !haveStopped(step, request, ring)) return
  const refusal = refusalNow(step, request)
  if (refusal !== undefined) return endRequest(step, request, refusal)
  const deadline = request.stops ? after(now, timeoutFor(node, request.document)) : request.deadline
  setRequest(node, { ...request, ring, deadline })
  for (const piece of piecesOf("configure", request.document)) order(step, piece)
}

function refusalNow({ node, now }: ChangeStep, request: ChangeRequest): CommandResult | undefined {
  const next = node.readConfiguration(request.document)
  const asked = { ...request, stopsServices: request.stops !== undefined }
  return next && (refusalOf(node, next, asked, now) ?? refusalOfRenewed(node, request.destroyed, now))
}

/**
 * Orders holds on the services in this ring, and abandons the change as soon as stopping them cannot lead to
 * it (SPEC LC24). The deadline moves only while this node has quorum, so no change resumes after an outage.
 */
function haveStopped(step: ChangeStep, request: ChangeRequest, ring: string): boolean {
  const { node, now } = step
  const { stops, version } = request
  const { view } = node
  if (stops === undefined || view === undefined) return true
  const refusal =
    stops.ring !== ring
      ? refusalNow(step, request)
      : now > stops.by
        ? refused("timeout", `${stops.services.join(", ")} did not stop in time`)
        : stops.services.map((name) => refusalOfHold(node, view, name)).find((each) => each !== undefined)
  if (refusal !== undefined) endRequest(step, request, refusal)
  else if (stops.ring !== ring) {
    setRequest(node, { ...request, stops: { ...stops, ring } })
    for (const service of stops.services) order(step, { kind: "hold", service, version })
  } else if (stops.services.every((name) => isHeld(node, name) && isOver(node, name))) return true
  else if (elapsed(now, request.deadline) < baseTimeout)
    setRequest(node, { ...request, deadline: after(now, millis(2 * baseTimeout)) })
  return false
}

/** A failure that no operator waits for is reported as an event. */
function endRequest(step: ChangeStep, { request, version }: ChangeRequest, result: CommandResult): void {
  setRequest(step.node, undefined)
  answer(step, request, result)
  if (request === undefined && result.kind === "refused")
    report(step, "configuration-abandoned", `version ${version}`, result.message)
}

/** Called in each step: finishes the request, or advances it. */
export function driveRequest(step: ChangeStep): void {
  const { node, now } = step
  const { request } = node.configuration
  if (request !== undefined && (request.deadline <= now || request.version <= node.config.version))
    finish(step)
  const { view } = node
  if (view === undefined || node.membership.kind !== "operational" || !hasQuorum(node, now)) return
  askRing(step)
  if (node.configuration.request === undefined) releaseHolds(step, view)
}

function finish(step: ChangeStep): void {
  const { node } = step
  const { request } = node.configuration
  if (request === undefined) return
  const { version, checksum } = node.config
  if (version === request.version && checksum === request.checksum)
    return endRequest(step, request, {
      kind: "done",
      message: `configuration version ${version} is active`,
    })
  const other = version >= request.version
  const awaited = waitsFor(node)
  const late = `not active in time; it may still take effect${awaited ? `, and waits for ${awaited}` : ""}`
  const message = other ? "another change was applied first" : late
  endRequest(step, request, refused(other ? "superseded" : "timeout", message))
}

export function nextRequestWork(node: ChangeState): Instant | undefined {
  const { request } = node.configuration
  return request !== undefined && request.notBefore > node.steppedAt ? request.notBefore : request?.deadline
}
