/**
 * Hands a database or a mirrored directory back to its operators before its service is removed (SPEC RS34).
 *
 * The in-sync set outlives the service. It is first reduced to the last primary, because only that node will
 * have the writes made outside the cluster if the service is added again.
 */

import { setTimeout as sleep } from "node:timers/promises"
import { type NodeId, serviceName } from "../../../protocol/units.ts"
import { pollUntil } from "../../host/kernel/waiting/poll.ts"
import { waitingFor } from "../../host/kernel/waiting/progress.ts"
import { failure, ignoreFailure, print, withNextStep } from "../../host/output.ts"
import type { DirectoryResource } from "../../resources/directory/description.ts"
import type { ServiceEntry } from "../../status/report/status.ts"
import { askCore, commandAgent, fetchConfiguration, fetchStatus, Refusal } from "../agent-client.ts"
import type { NodeCopy } from "../config/preview/copies.ts"
import { agentAt } from "../site-agent.ts"
import type { Instances } from "./instances.ts"
import { mirrorAsker } from "./mirror/ask.ts"
import { leftoverLines } from "./mirror/leftovers.ts"

/** Times in ms. */
const stopTimeout = 300_000
const orderTimeout = 30_000
const settleTimeout = 10_000
const poll = 200

const byHand = 'To use the data on one node, follow "Leave the cluster" in the manual.'

/** The last primary, after it was made writable. */
export interface Released {
  readonly primary: string
  readonly advice: string
  /** It has shown that it has all writes of these nodes. Undefined if it has not. */
  readonly covers: readonly string[] | undefined
}

/** Runs `remove`, and prints the state in which each node is left. Each step may be repeated. */
export async function removeWithReplicas(
  instances: Instances,
  remove: () => Promise<number>,
  look: () => Promise<readonly NodeCopy[]>,
): Promise<number> {
  const service = await instances.service()
  const last = service.last_primary
  const answer = last === undefined ? undefined : await instances.ask(last)
  const isEmpty = (await look()).some(({ node, copy }) => node === last && copy?.role === "none")
  if (answer?.kind !== "ok" || !answer.value.has_operations || isEmpty) {
    const status = await remove()
    for (const line of stateLines(await settled(look), undefined)) print(line)
    if (answer?.kind === "error" || isEmpty) {
      const reason = answer?.kind === "error" ? answer.error : `${last} has no data`
      print({ warning: `the last primary was not made writable: ${reason}. ${byHand}` })
    }
    return status
  }
  const { status, released } = await releaseAndRemove(instances, service, remove)
  for (const line of stateLines(await settled(look), released)) print(line)
  return status
}

/** Like `removeWithReplicas`. Only the last primary can give the data back, so it must be there. */
export async function removeWithMirror(
  instances: Instances,
  remove: () => Promise<number>,
  mirror: DirectoryResource,
): Promise<number> {
  const { name, runtimeDirectory } = instances
  const service = await instances.service()
  const nodes = (service.replicas ?? []).map(({ node }) => node)
  const ask = mirrorAsker(runtimeDirectory)
  const last = service.last_primary
  const answer = last === undefined ? undefined : await instances.ask(last)
  if (answer?.kind === "error")
    throw failure(`${name} was not removed, because ${last} has to give its data back: ${answer.error}`)
  const { status, released } =
    last === undefined
      ? { status: await remove(), released: undefined }
      : await releaseAndRemove(instances, service, remove)
  for (const line of await leftoverLines(nodes, mirror, released, ask)) print(line)
  return status
}

/**
 * For a service whose data is given up after a failed first start. If the in-sync set is not final, its floor
 * holds back the next service of this name (SPEC RS35.2). The removal must go on even if this fails.
 */
export async function endSet(instances: Instances): Promise<void> {
  const stopped = await stop(instances).catch(ignoreFailure)
  const { nodes } = await fetchConfiguration(instances.runtimeDirectory)
  const primary = nodes.find(({ name }) => name === stopped?.last_primary)
  if (primary !== undefined) await reduceSet(instances, primary.id, true).catch(ignoreFailure)
}

async function releaseAndRemove(
  instances: Instances,
  service: ServiceEntry,
  remove: () => Promise<number>,
): Promise<{ readonly status: number; readonly released: Released }> {
  const { name } = instances
  await refuseEarly(instances, service)
  try {
    // A failover may have come before the stop.
    const released = await release(instances, service, await stop(instances))
    return { status: await remove(), released }
  } catch (cause) {
    const next = `${name} may be stopped now. Repeat the command, or keep the service: quorumbeat service start ${name}`
    throw withNextStep(cause, next)
  }
}

/** The agents stop their replicas a moment after the removal. */
async function settled(look: () => Promise<readonly NodeCopy[]>): Promise<readonly NodeCopy[]> {
  const isStopping = ({ copy }: NodeCopy) => copy?.role === "standby" && copy.isRunning
  return pollUntil(look, (copies) => !copies.some(isStopping), settleTimeout, poll)
}

/** One line for each node. Only a stopped standby whose writes the last primary has is called dispensable. */
export function stateLines(copies: readonly NodeCopy[], released: Released | undefined): readonly string[] {
  const own = copies.find(({ node }) => node === released?.primary)?.copy
  const kept = own?.role === "writable" ? own.id : undefined
  const stateOf = ({ node, copy }: NodeCopy): string => {
    if (node === released?.primary) {
      // Its agent has restarted between the release and the removal.
      if (copy?.role === "standby") return `the last primary, but a read-only standby again. ${byHand}`
      const writes = released.covers === undefined ? ", but it may lack writes" : " with all writes"
      return `stopped, and now an ordinary writable server${writes}. ${released.advice}`
    }
    if (copy === undefined) return "its data is kept, and was not checked"
    if (copy.role === "none") return "has no usable data"
    const state = copy.isRunning ? "running" : "stopped"
    const role = copy.role === "standby" ? "still a read-only standby" : "a writable server"
    if (kept !== undefined && copy.id !== kept)
      return `${state}, and ${role} with a DIFFERENT database than ${released?.primary}. Keep its data.`
    const isSpare =
      copy.role === "standby" && !copy.isRunning && copy.id === kept && released?.covers?.includes(node)
    return `${state}, and ${role}. ${isSpare ? "Delete its data when you no longer need it." : "Its data is kept."}`
  }
  return copies.map((each) => `${each.node}: ${stateOf(each)}`)
}

/** The database is not stopped for a removal that cannot succeed. */
async function refuseEarly({ name, runtimeDirectory }: Instances, service: ServiceEntry): Promise<void> {
  if (service.maintenance) throw failure(`${name} is in maintenance: end that first`)
  const own = await fetchStatus(runtimeDirectory)
  const site = own.status.peers.find((peer) => peer.name === service.last_primary)?.site
  const agent = await agentAt(runtimeDirectory, site)
  const { witness } = ((await agent?.status()) ?? own).status
  if (witness.state === "unreachable")
    throw failure(`the witness does not answer, so ${name} cannot be removed now: see quorumbeat status`)
}

/** Makes one instance writable: `preferred` if it is in sync, or else the last primary. */
export async function release(
  instances: Instances,
  before: ServiceEntry,
  stopped: ServiceEntry | undefined,
  preferred?: string,
): Promise<Released> {
  const { runtimeDirectory, name: service } = instances
  const inSync = (stopped?.replicas ?? []).filter((each) => each.in_sync).map(({ node }) => node)
  const chosen = inSync.find((node) => node === preferred) ?? stopped?.last_primary
  const { nodes } = await fetchConfiguration(runtimeDirectory)
  const primary = nodes.find(({ name }) => name === chosen)
  if (primary === undefined) throw failure(`${service} has not stopped: see quorumbeat status`)
  const isAlone = ({ replicas = [] }: ServiceEntry): boolean =>
    replicas.every(({ node, in_sync }) => in_sync === (node === primary.name))
  const report = await instances.ask(primary.name)
  // A released instance reports no position.
  const job = report.kind === "ok" ? report.value.job : undefined
  const isRepeated =
    isStopped(before) && job?.kind === "release" && job.state !== "failed" && inSync.length === 1
  const isComplete =
    isRepeated ||
    (await waitingFor(`${primary.name} to show that it has all writes`, () =>
      reduceSet(instances, primary.id, inSync.length === 1),
    ))
  // The primary's agent decides by its own status, which is at most a second old.
  if (
    (await instances.until("the replicas to leave the in-sync set", isAlone, orderTimeout, 1_500)) ===
    undefined
  )
    throw failure(`the replicas of ${service} have not left the in-sync set: see quorumbeat status`)
  const advice = (await instances.run(primary.name, "release")) ?? ""
  return { primary: primary.name, advice, covers: isComplete ? inSync : undefined }
}

const isStopped = ({ state, owner }: ServiceEntry): boolean => state === "stopped" && owner === undefined

/** Undefined if the service does not stop in time. */
export async function stop(instances: Instances): Promise<ServiceEntry | undefined> {
  const service = serviceName(instances.name)
  print(`stopping ${service}`)
  await commandAgent(instances.runtimeDirectory, { kind: "service-stop", service })
  return instances.until(`${service} to stop`, isStopped, stopTimeout)
}

/**
 * The last primary starts again as a replica, and must show that it still has all writes. If it is alone in
 * the set, no other node can take its place, and the result says whether it has shown that.
 */
async function reduceSet(
  { name, runtimeDirectory }: Instances,
  node: NodeId,
  isAlone: boolean,
): Promise<boolean> {
  const command = { kind: "service-accept-loss", service: serviceName(name), node, ifComplete: true } as const
  const deadline = performance.now() + orderTimeout
  for (; ; await sleep(poll)) {
    const result = await askCore(runtimeDirectory, command)
    if (result.kind !== "refused") return true
    if (result.reason === "busy" && performance.now() < deadline) continue
    if (isAlone && (result.reason === "busy" || result.reason === "unable")) return false
    throw new Refusal(result)
  }
}
