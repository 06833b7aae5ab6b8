/** `quorumbeat service restart` and `reinit`: work on the instances of a running service with replicas. */

import { serviceName } from "../../../protocol/units.ts"
import { pendingRestart, settingsRejected } from "../../core/step/replica.ts"
import { exitStatus, failure, print, succeeded, usageFailure } from "../../host/output.ts"
import { mirrorOf } from "../../resources/directory/mirror-of.ts"
import type { ServiceEntry } from "../../status/report/status.ts"
import { dataWords } from "../../status/verdict/services/copies.ts"
import { secondText } from "../../status/verdict/words.ts"
import { commandAgent, fetchConfiguration } from "../agent-client.ts"
import { noteChange } from "../command-line/outcome.ts"
import { aligned } from "../table.ts"
import { confirmed } from "./action.ts"
import { type Instances, type Replica, replicaOn } from "./instances.ts"

/** Times in ms. The status shows a replica's notes, and that it has left the in-sync set, with a delay. */
const syncTimeout = 600_000
const joinTimeout = 20_000
const steady = 2_500

const countInSync = ({ replicas = [] }: ServiceEntry): number =>
  replicas.filter((each) => each.in_sync).length

const noteOf = (replica: Replica | undefined, topic: string): string | undefined =>
  replica?.notes?.find((each) => each.topic === topic)?.text

/** Shows what `accept-loss` chooses between. */
export function printCopies(service: ServiceEntry | undefined): void {
  const { replicas = [], acknowledged: mark } = service ?? {}
  if (replicas.length === 0 || replicas.some(({ role }) => role === "primary")) return
  const rows = replicas.map((each) => [
    each.node,
    dataWords(each),
    each.position ?? (each.flaw ? "-" : each.role === "away" ? "unknown (offline)" : "unknown"),
  ])
  print(aligned([["NODE", "DATA", "ENDS AT"], ...rows]).join("\n"))
  print(
    mark === undefined
      ? "It is unknown how far writes were acknowledged."
      : `Acknowledged up to at least ${mark.position}, at ${secondText(mark.at_ms)} (says ${mark.source}).`,
  )
}

/**
 * Replicas restart first, because they must allow as much as the primary. A lower limit reaches them only
 * from the restarted primary, so those that still have a pending restart then restart again.
 */
export async function restartInstances(instances: Instances, only: string | undefined): Promise<number> {
  const before = await instances.running()
  const { primary, replicas = [] } = before
  if (only !== undefined) refuseUnknown(before, only)
  const chosen = replicas.filter(({ node }) => only === undefined || node === only)
  const others = chosen.filter(({ node }) => node !== primary)
  const absent = others.find(({ role }) => role !== "following")
  if (absent !== undefined)
    throw failure(
      `${absent.node} does not follow the primary: wait for it, or restart single nodes with quorumbeat service restart ${instances.name} NODE`,
    )
  const { services } = await fetchConfiguration(instances.runtimeDirectory)
  // A mirror cannot restart under the programs that use it, so these move away.
  const isMirror = mirrorOf(services.find(({ name }) => name === instances.name)) !== undefined
  let restartsInPlace = false
  for (const { node } of chosen) {
    const answer = succeeded(await instances.ask(node), "nothing was restarted")
    restartsInPlace = answer.has_operations && !isMirror
  }
  const restart = async (node: string): Promise<ServiceEntry> => {
    const current = (await instances.running()).primary
    print(`${node}: restarting the ${node === current ? "primary" : "replica"}`)
    noteChange()
    if (node === current && !restartsInPlace) await switchOver(instances, node)
    else await instances.run(node, "restart")
    return await untilBack(instances, before, node)
  }
  let after: ServiceEntry = before
  for (const { node } of others) after = await restart(node)
  if (chosen.length > others.length) {
    after = await restart(primary)
    for (const { node } of others)
      if (noteOf(replicaOn(after, node), pendingRestart) !== undefined) after = await restart(node)
  }
  for (const { node } of chosen) {
    const pending = noteOf(replicaOn(after, node), pendingRestart)
    if (pending !== undefined) print({ warning: `${node}: ${pending}` })
  }
  return exitStatus.done
}

/** With `synchronous`, another replica may have taken the node's place in the in-sync set. */
async function untilBack(instances: Instances, before: ServiceEntry, node: string): Promise<ServiceEntry> {
  const isBack = (service: ServiceEntry): boolean =>
    service.replicas?.some(({ role }) => role === "primary") === true &&
    ["primary", "following"].includes(replicaOn(service, node)?.role ?? "") &&
    countInSync(service) >= countInSync(before)
  const service = await instances.until(`${node} to run again and catch up`, isBack, syncTimeout, steady)
  if (service === undefined)
    throw failure(`${node} is not back in sync, so no other node is restarted: see quorumbeat status`)
  const rejected = noteOf(replicaOn(service, node), settingsRejected)
  if (rejected !== undefined) throw failure(`${node}: ${rejected}; no other node is restarted`)
  print(`${node}: restarted, ${syncWords(service, node)}`)
  return service
}

/** The old primary restarts as a replica. */
async function switchOver(instances: Instances, from: string): Promise<void> {
  const service = await instances.service()
  const { nodes } = await fetchConfiguration(instances.runtimeDirectory)
  const site = nodes.find(({ name }) => name === from)?.site
  const to = nodes.find((each) => {
    return each.site === site && each.name !== from && replicaOn(service, each.name)?.in_sync === true
  })
  if (to === undefined)
    throw failure(`no replica at site ${site} can take over: stop and start ${instances.name} instead`)
  print(`${from}: switching over to ${to.name}`)
  const move = { kind: "service-move", service: serviceName(instances.name), to: to.id, once: true } as const
  await commandAgent(instances.runtimeDirectory, move)
  if (
    (await instances.until(
      `${to.name} to become the primary`,
      (now) => replicaOn(now, to.name)?.role === "primary",
      syncTimeout,
    )) === undefined
  )
    throw failure(`${to.name} has not taken over: see quorumbeat status`)
}

/** The node's agent checks all of this again, at the moment when it discards the data (SPEC RS33). */
export async function reinitReplica(
  instances: Instances,
  node: string,
  { yes, deletesFirst }: { readonly yes: boolean; readonly deletesFirst: boolean },
): Promise<number> {
  const { name } = instances
  const current = await instances.service()
  if (current.replicas !== undefined) refuseUnknown(current, node)
  const replica = replicaOn(current, node)
  if (replica?.role === "primary" || replica?.role === "opening")
    throw failure(`${node} has the primary of ${name}: move the service to another node first`)
  if (replica?.in_sync === true && countInSync(current) === 1)
    throw failure(`${node} has the only copy of ${name} with all writes`)
  const service = await instances.running()
  const isLast = replica?.in_sync === true && countInSync(service) === 2
  const { services } = await fetchConfiguration(instances.runtimeDirectory)
  const blocks = services.find((each) => each.name === name)?.alone === "wait"
  const meanwhile = blocks ? "writes wait" : "no failover is possible"
  const fate = deletesFirst
    ? "deleted, with any writes that only it has, and then copied"
    : "replaced with a copy"
  const risk = `the data of ${name} on ${node} will be ${fate} from ${service.primary}`
  if (!yes) await confirmed(isLast ? `${risk}, and ${meanwhile} until the copy is complete` : risk)
  print(`${node}: copying from ${service.primary}; this continues if you interrupt the command`)
  await instances.run(node, deletesFirst ? "reinit-delete-first" : "reinit")
  const isBack = (now: ServiceEntry): boolean => replicaOn(now, node)?.in_sync === true
  const after =
    (await instances.until(`${node} to catch up`, isBack, joinTimeout)) ?? (await instances.service())
  print(`${node}: copied, ${syncWords(after, node)}`)
  return exitStatus.done
}

function syncWords(service: ServiceEntry, node: string): string {
  const { role, in_sync } = replicaOn(service, node) ?? {}
  if (role === "primary") return "takes writes"
  return in_sync ? "in sync" : `${role}, not in sync`
}

function refuseUnknown(service: ServiceEntry, node: string): void {
  if (replicaOn(service, node) !== undefined) return
  const nodes = service.replicas?.map((each) => each.node).join(", ")
  throw usageFailure(`${node}: not a node of service ${service.name}, which has ${nodes}`)
}
