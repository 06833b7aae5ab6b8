/** The order in which the resources of one service start and stop (SPEC S34, S36). */

import type { CloneConfig, ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { isStillNeeded } from "../../../../protocol/configuration/stop-times.ts"
import type { AdjustedInstant } from "../../../../protocol/units.ts"
import { isRenewed, rightUntil } from "../../../host/files/lease.ts"
import { endLeftoversOf } from "../../../host/programs/leftovers.ts"
import { operationsDirectory } from "../../../host/programs/operation.ts"
import type { Right } from "../../../resources/context.ts"
import { kindOf } from "../../../resources/kinds.ts"
import { failureOf, type Resource } from "../../../resources/resource.ts"
import type { ReplicaKeeper } from "../replica/keeper.ts"
import type { VerifiedResource } from "./verified-resource.ts"

export interface Sequence {
  readonly service: ServiceConfig | CloneConfig
  readonly runtimeDirectory: string
  /** In the order of their start. */
  readonly members: readonly VerifiedResource[]
  readonly replica: ReplicaKeeper | undefined
}

interface FailedStart {
  readonly resource: Resource
  readonly cause: unknown
  /** The resources of the service that may be running. */
  readonly begun: readonly VerifiedResource[]
}

export const cancelledByStop = "cancelled by a stop"

/** A program is checked after the addresses that follow it, because its monitor may connect to them. */
export async function startFrom(
  sequence: Sequence,
  first: number,
  right: Right,
  signal: AbortSignal,
): Promise<FailedStart | undefined> {
  const { service, runtimeDirectory, members } = sequence
  const until = (): AdjustedInstant => rightUntil(runtimeDirectory, service.name, right)
  const verify = (member: VerifiedResource, mayDefer: boolean): Promise<boolean> =>
    named(sequence, "first check", member, () => member.verifyStart(right.epoch, signal, mayDefer))
  let unchecked: VerifiedResource | undefined
  const deferred: VerifiedResource[] = []
  for (const [index, member] of members.entries()) {
    if (index < first) continue
    if (index > first) await isRenewed(until, () => signal.aborted)
    let { resource } = member
    try {
      if (signal.aborted) throw new Error(cancelledByStop)
      await named(sequence, "start", member, () => member.start(right, signal))
      if (member.isProgram) unchecked = member
      if (unchecked === undefined || members[index + 1]?.isProgram === false) continue
      resource = unchecked.resource
      const isLast = index === members.length - 1
      if (!(await verify(unchecked, !isLast))) deferred.push(unchecked)
      if (isLast)
        for (const each of deferred) {
          resource = each.resource
          await verify(each, false)
        }
    } catch (cause) {
      return { resource, cause, begun: members.slice(0, index + 1) }
    }
  }
  return undefined
}

/**
 * Returns the failures. The programs before one that has failed to stop keep running, because it may need
 * them. With `demotes`, a primary first sends outstanding writes to its replicas.
 */
export async function stopAll(sequence: Sequence, epoch: string, demotes = false): Promise<string[]> {
  const { members, replica } = sequence
  const failures: string[] = []
  const unstopped: VerifiedResource[] = []
  for (const member of inOrderOfStop(sequence)) {
    const { resource, isProgram } = member
    if (isStillNeeded(members, member, unstopped)) continue
    if (demotes && resource === replica?.primary) await replica.demote()
    const stopped = failureOf(named(sequence, "stop", member, () => member.stop(epoch)))
    const failure = await (replica?.whileStopping(epoch, stopped) ?? stopped)
    const own = failure === undefined ? [] : [`stop of ${resource.config.name}: ${failure}`]
    if (isProgram) own.push(...(await endOperations(sequence, member)))
    if (own.length > 0) unstopped.push(member)
    failures.push(...own)
  }
  return failures
}

/**
 * Operations that survived a stop may have started something again. They are killed and returned as failures,
 * so the core stops the service once more (SPEC H6).
 */
export async function endOperations(sequence: Sequence, only?: VerifiedResource): Promise<string[]> {
  const directory = operationsDirectory(sequence.runtimeDirectory)
  const left = await endLeftoversOf(sequence.service.name, directory, only?.resource.config.name)
  for (const member of sequence.members)
    if (left.some(({ resource }) => resource === member.resource.config.name)) member.doubt()
  return left.map(({ action, resource }) => `a ${action} of ${resource} did not finish in time`)
}

/** In a service with replicas, a slow step is shown beside the waits of its instance (SPEC RS30.1). */
function named<T>(
  { replica }: Sequence,
  step: string,
  { resource }: VerifiedResource,
  work: () => Promise<T>,
): Promise<T> {
  return replica?.waits.during(`the ${step} of ${resource.config.name}`, work) ?? work()
}

/** A primary stops before its virtual IPs are removed, so its clients notice immediately (SPEC S34.3). */
function inOrderOfStop({ service, members, replica }: Sequence): readonly VerifiedResource[] {
  const [primary, ...others] = members
  // A notify script may look whether its node has the address (SPEC S43.3).
  if (replica === undefined && members.some(({ resource }) => resource.notify))
    return members.toReversed().sort((a, b) => Number(a.isProgram) - Number(b.isProgram))
  if (primary === undefined || primary.resource !== replica?.primary || replica.isDisk)
    return members.toReversed()
  const endsWithLease = "proof" in service && ["gate", "self-lease"].includes(service.proof.kind)
  const mayWait = kindOf(primary.resource.config).providesFiles && !endsWithLease
  const early = others.filter(({ isProgram }) => mayWait && isProgram).reverse()
  return [...early, primary, ...others.filter((each) => !early.includes(each)).reverse()]
}
