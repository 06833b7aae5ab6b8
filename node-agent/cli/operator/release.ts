/**
 * Hands a database back to its operators before its service is removed (SPEC RS34).
 *
 * The in-sync set outlives the service. It is first reduced to the last primary, because only that node will
 * have the writes made outside the cluster if the service is added again.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { type NodeId, serviceName } from "../../../protocol/units.ts"
import { waitingFor } from "../../host/kernel/progress.ts"
import { askCore, commandAgent, fetchConfiguration, fetchStatus, Refusal } from "../agent-client.ts"
import { CommandFailure, print } from "../command.ts"
import { failure, type Instances, type Service } from "./instances.ts"

/** Times in ms. */
const stopTimeout = 300_000
const orderTimeout = 30_000
const poll = 200

const byHand = 'To use the data on one node, follow "Leave the cluster" in the manual.'

/** Runs `remove`, and prints the state in which each node is left. Each step may be repeated. */
export async function removeWithReplicas(
  instances: Instances,
  remove: () => Promise<number>,
): Promise<number> {
  const { name } = instances
  const service = await instances.service()
  const nodes = (service.replicas ?? []).map(({ node }) => node)
  const last = service.last_primary
  const answer = last === undefined ? undefined : await instances.ask(last)
  if (answer?.kind !== "ok" || !answer.value.has_operations) {
    const status = await remove()
    const state =
      last === undefined
        ? "none has been the primary, and their data is kept"
        : "stopped, and left as replicas with their data"
    print(`${nodes.join(", ")}: ${state}`)
    if (answer?.kind === "error")
      print(`warning: the last primary was not made writable: ${answer.error}. ${byHand}`)
    return status
  }
  await refuseEarly(instances, service)
  try {
    const { primary, advice } = await release(instances)
    const status = await remove()
    print(`${primary}: stopped, and now an ordinary writable server with all writes. ${advice}`)
    for (const node of nodes.filter((each) => each !== primary))
      print(`${node}: stopped, and still a read-only standby. Delete its data when you no longer need it.`)
    return status
  } catch (cause) {
    if (!(cause instanceof CommandFailure)) throw cause
    const next = `${name} may be stopped now. Repeat the command, or keep the service: quorumbeat service start ${name}`
    throw new CommandFailure(cause.status, `${cause.message}\n${next}`)
  }
}

/** The database is not stopped for a removal that cannot succeed. */
async function refuseEarly({ name, runtimeDirectory }: Instances, service: Service): Promise<void> {
  if (service.maintenance) throw failure(`${name} is in maintenance: end that first`)
  const { node, peers, witness } = (await fetchStatus(runtimeDirectory)).status
  const site = peers.find((peer) => peer.name === service.last_primary)?.site ?? node.site
  if (site !== node.site) throw failure(`the primary of ${name} is at site ${site}: run the command there`)
  if (witness.state === "unreachable")
    throw failure(`the witness does not answer, so ${name} cannot be removed now: see quorumbeat status`)
}

async function release(instances: Instances): Promise<{ readonly primary: string; readonly advice: string }> {
  const { runtimeDirectory } = instances
  const service = serviceName(instances.name)
  print(`stopping ${service}`)
  await commandAgent(runtimeDirectory, { kind: "service-stop", service })
  const isStopped = ({ state, owner }: Service): boolean => state === "stopped" && owner === undefined
  // A failover may have come before the stop.
  const stopped = await instances.until(`${service} to stop`, isStopped, stopTimeout)
  const { nodes } = await fetchConfiguration(runtimeDirectory)
  const primary = nodes.find(({ name }) => name === stopped?.last_primary)
  if (primary === undefined) throw failure(`${service} has not stopped: see quorumbeat status`)
  const isAlone = ({ replicas = [] }: Service): boolean =>
    replicas.every(({ node, in_sync }) => in_sync === (node === primary.name))
  if (stopped === undefined || !isAlone(stopped))
    await waitingFor(`${primary.name} to show that it has all writes`, () => reduceSet(instances, primary.id))
  // The primary's agent decides by its own status, which is at most a second old.
  if (
    (await instances.until("the replicas to leave the in-sync set", isAlone, orderTimeout, 1_500)) ===
    undefined
  )
    throw failure(`the replicas of ${service} have not left the in-sync set: see quorumbeat status`)
  return { primary: primary.name, advice: (await instances.run(primary.name, "release")) ?? "" }
}

/** The last primary starts again as a replica, and must show that it still has all writes. */
async function reduceSet({ name, runtimeDirectory }: Instances, node: NodeId): Promise<void> {
  const command = { kind: "service-accept-loss", service: serviceName(name), node, ifComplete: true } as const
  const deadline = performance.now() + orderTimeout
  for (; ; await sleep(poll)) {
    const result = await askCore(runtimeDirectory, command)
    if (result.kind !== "refused") return
    if (result.reason !== "busy" || performance.now() > deadline) throw new Refusal(result)
  }
}
