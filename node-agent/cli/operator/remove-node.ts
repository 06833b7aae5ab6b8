/**
 * `quorumbeat node remove`: moves a node's services away, stops its agent, and removes it from the
 * configuration (SPEC LC2.2). Each phase starts from the cluster's state, so the command can be repeated.
 */

import { setTimeout as sleep } from "node:timers/promises"
import { configChange } from "../../../protocol/configuration/change/change.ts"
import { changeLines } from "../../../protocol/configuration/change/texts.ts"
import type { ClusterConfig, NodeConfig } from "../../../protocol/configuration/cluster.ts"
import { departedDetail } from "../../core/recovery/membership-events.ts"
import { leadersOf } from "../../core/service/coordinator/sequence.ts"
import { pollUntil } from "../../host/kernel/waiting/poll.ts"
import { exitStatus, failure, print, usageFailure } from "../../host/output.ts"
import { kinds } from "../../resources/kinds.ts"
import { unitNames } from "../../resources/systemd/group.ts"
import { guardRemoval } from "../../resources/systemd/guards.ts"
import { clusterFactsIn } from "../../status/preview/cluster-model.ts"
import { evacuationObstacle } from "../../status/preview/moves.ts"
import { modelOfStatus } from "../../status/preview/site-model.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import { agentOption, askCore, commandAgent, Refusal, withAgent } from "../agent-client.ts"
import { action } from "../command-line/description.ts"
import { noteChange } from "../command-line/outcome.ts"
import { noteConfiguration } from "../config/apply.ts"
import { makeSteps } from "../config/apply-steps.ts"
import { endCluster } from "../config/end-cluster.ts"
import { awaitQuorum, awaitStatus, freshStatus } from "../config/ordering.ts"
import { nameSitesBehind } from "../config/other-sites.ts"
import { failoverChanges } from "../config/preview/next-failure.ts"
import type { Step } from "../config/steps.ts"
import { findSelf } from "../config/this-node.ts"
import { newWarnings } from "../config/warnings.ts"
import type { File } from "../joining/node-steps.ts"
import { askNode } from "../questions.ts"
import { agentAt } from "../site-agent.ts"
import { confirmation, confirmed, hasTerminal } from "./action.ts"
import { removalPlan } from "./removal-plan.ts"
import { currentFile } from "./services.ts"

/** Timeouts in ms: for a new membership, for a failover that is under way, and for services to move. */
const quorumTimeout = 15_000
const failoverTimeout = 5_000
const moveTimeout = 300_000

export const removeNode = action({
  summary: "move the node's services away, stop its agent, and remove it from the cluster",
  about: `Removes a node from the running cluster. Run the command on another node. If NODE is running, its services
move first, and then its agent stops. Tie-breakers, votes, fence devices and the \`nodes\` of services are adjusted.

If NODE is down and may still run a service, make sure that its machine is off, and add --is-off. The command can be
interrupted and repeated, and changes nothing if the cluster has no such node.

Removing the last node with --keep-services ends the cluster. The witness deletes the cluster, and the agent exits
without stopping anything.`,
  changes: true,
  words: ["NODE"],
  options: {
    "is-off": { about: "confirm that the machine is off, like `quorumbeat fence confirm`" },
    "keep-services": { about: "for the last node: end the cluster, and leave its services running" },
    ...confirmation,
    ...agentOption,
  },
  examples: ["node remove a3", "node remove a3 --yes --is-off"],
  run: ({ words: [name], values }) =>
    (values["keep-services"] ? endCluster : remove)(name, {
      runtimeDirectory: values["runtime-dir"],
      yes: values.yes,
      isOff: values["is-off"],
    }),
})

interface RemoveOptions {
  readonly runtimeDirectory: string
  readonly yes: boolean
  readonly isOff: boolean
}

async function remove(name: string, asked: RemoveOptions): Promise<number> {
  const { runtimeDirectory } = asked
  const file = await currentFile(runtimeDirectory)
  const { active } = file
  const node = active.nodes.find((each) => each.name === name || String(each.id) === name)
  if (node === undefined) {
    const names = active.nodes.map((each) => each.name).join(", ")
    noteChange(false)
    noteConfiguration(active)
    print(`cluster ${active.name} has no node ${name}, only ${names}; nothing has changed`)
    return exitStatus.done
  }
  refuseHere(active, node, findSelf(active, (await freshStatus(runtimeDirectory)).node.name))
  const agent = await agentAt(runtimeDirectory, node.site, ({ id }) => id !== node.id)
  return withAgent(agent, () => removeAtItsSite(file, node, asked))
}

async function removeAtItsSite(file: File, node: NodeConfig, asked: RemoveOptions): Promise<number> {
  const { runtimeDirectory } = asked
  const { active } = file
  // A node that has just stopped counts as heard for a moment longer.
  const isDecided = ({ peers }: NodeStatus) => peers.find(({ id }) => id === node.id)?.state !== "init"
  await awaitStatus(`${node.name} to join or fall silent`, runtimeDirectory, failoverTimeout, isDecided)
  const status = await awaitQuorum(runtimeDirectory, failoverTimeout)
  refuseNow(active, node, status)
  const members = active.nodes.filter((each) => isMember(status, each)).map(({ id }) => id)
  const { before, after, next } = removalPlan(file, node, findSelf(active, status.node.name), members)
  const isRunning = members.includes(node.id)
  refuseLastCopy(node, status)
  const obstacle = isRunning ? evacuationObstacle(modelOfStatus(active, status), node) : undefined
  if (obstacle !== undefined) throw failure(obstacle)
  const { losses, changes } = failoverChanges(active, next, [], clusterFactsIn(status))
  for (const line of [...losses, ...changeLines(active, next, configChange(active, next, kinds)), ...changes])
    print(line)
  for (const line of newWarnings(active, next)) print(line)
  const restarted = new Set(after.flatMap(({ change }) => change.replacedServices))
  if (restarted.size > 0) print(`the change stops ${[...restarted].join(", ")}`)
  const moving = isRunning ? servicesOn(status, node) : []
  if (moving.length > 0) print(`${node.name} runs ${moving.join(", ")}, which will move first`)
  if (!asked.yes) await confirmed(`node ${node.name} will be removed from cluster ${active.name}`)
  const blocks = status.services.some(
    ({ state, reason_nodes }) => state === "blocked" && reason_nodes?.includes(node.name),
  )
  if (blocks && !isRunning && !asked.isOff) await confirmOff(node)
  await makeInTurn(before, runtimeDirectory)
  const hasLeft = isRunning && (await retire(active, node, runtimeDirectory))
  const isOff = !isRunning && (asked.isOff || blocks)
  await makeInTurn(after, runtimeDirectory, fencer(node, runtimeDirectory, { hasLeft, isOff }))
  noteChange()
  noteConfiguration(next)
  const others = next.sites.map((site) => site.name).filter((site) => site !== node.site)
  if (others.length > 0) await nameSitesBehind(runtimeDirectory, others, next.version)
  for (const line of lastWords(active, node)) print(line)
  return exitStatus.done
}

function refuseHere({ nodes }: ClusterConfig, node: NodeConfig, self: NodeConfig): void {
  const others = nodes.filter(({ id, site }) => site === node.site && id !== node.id).map(({ name }) => name)
  if (nodes.length === 1)
    throw usageFailure(
      `${node.name} is the only node: to end the cluster and leave its services running, add --keep-services`,
    )
  if (others.length === 0)
    throw usageFailure(
      `${node.name} is the only node of site ${node.site}: remove the site with quorumbeat config apply FILE`,
    )
  if (node.id === self.id)
    throw usageFailure(
      `the removal stops this agent, so run this command on another node, such as ${others.join(", ")}`,
    )
}

function refuseNow(config: ClusterConfig, node: NodeConfig, status: NodeStatus): void {
  const { rights, witness, peers } = status
  if (status.forced !== undefined)
    throw failure(
      "the configuration cannot change while quorum is forced: see docs/how-to/recover/emergency.md",
    )
  if (!rights.voice.held)
    throw failure(
      `site ${node.site} has no quorum, so it cannot change its nodes: start its other nodes` +
        `${config.witness === undefined ? "" : ", or bring the witness back"}. If that is impossible, see ` +
        "docs/how-to/recover/emergency.md",
    )
  if (witness.state === "unreachable" || witness.state === "quarantined")
    throw failure(`the witness is ${witness.state}, and it has to register the change: see quorumbeat status`)
  if (!isMember(status, node) && peers.some(({ id, state }) => id === node.id && state !== "down"))
    throw failure(`${node.name} is running, but is not in the ring: stop its agent, and repeat the command`)
}

/** A primary that runs hands its data over when it moves. */
export function refuseLastCopy(node: NodeConfig, { services }: NodeStatus): void {
  for (const { name, replicas = [], state, forked_on } of services) {
    if (forked_on === node.name)
      throw failure(
        `${node.name} may have the only copy of what was written to ${name} under a forced quorum: start it and keep its data, or give those writes up, with quorumbeat service accept-loss ${name} NODE`,
      )
    const [only, ...others] = replicas.filter((each) => each.in_sync)
    if (state !== "running" && only?.node === node.name && others.length === 0)
      throw failure(
        `only ${node.name} has all writes of ${name}: bring a replica in sync, or run quorumbeat service accept-loss ${name} NODE`,
      )
  }
}

function isMember({ ring }: NodeStatus, { name }: { readonly name: string }): boolean {
  return ring?.members.includes(name) === true
}

function servicesOn({ services }: NodeStatus, node: NodeConfig): readonly string[] {
  return services.filter(({ owner }) => owner === node.name).map(({ name }) => name)
}

/** Moves the node's services and stops its agent. Returns whether the node was seen to shut down cleanly. */
async function retire(config: ClusterConfig, node: NodeConfig, runtimeDirectory: string): Promise<boolean> {
  const start = await awaitQuorum(runtimeDirectory, quorumTimeout)
  const moving = servicesOn(start, node)
  await commandAgent(runtimeDirectory, { kind: "node-standby", node: node.id })
  const undo = `${node.name} stays in standby: repeat the command, or run quorumbeat node online ${node.name}`
  print(`${node.name} is in standby`)
  const waiting = (status: NodeStatus) =>
    status.services.filter(
      ({ name, owner, state }) => owner === node.name || (moving.includes(name) && state !== "running"),
    )
  const moved = await awaitRunning(`the services to leave ${node.name}`, runtimeDirectory, waiting)
  const [stuck] = waiting(moved)
  if (stuck !== undefined) {
    await commandAgent(runtimeDirectory, { kind: "node-online", node: node.id })
    const left = waiting(moved)
      .filter(({ owner }) => owner !== node.name)
      .map(({ name }) => name)
    const { services } = await bringBack(config, node, left, runtimeDirectory)
    const isUp = services.some(({ name, state }) => name === stuck.name && state === "running")
    const outage = isUp ? "" : " and is not running now"
    throw failure(
      `${stuck.name} did not move${outage} (${stuck.reason ?? stuck.state}), so ${node.name} stays in the cluster and is online again: see quorumbeat explain ${stuck.name}`,
    )
  }
  for (const { name, owner } of moved.services) if (moving.includes(name)) print(`${name} runs on ${owner}`)
  print(`stopping the agent of ${node.name}`)
  const peer = { ...node, state: "alive" as const }
  const ask = () => askNode(runtimeDirectory, peer, { kind: "leave" })
  // The node judges by its last status, which may be a second old.
  const answer = await pollUntil(ask, ({ code }) => code !== "not-idle", failoverTimeout, 500)
  const isGone = (status: NodeStatus) => status.ring !== undefined && !isMember(status, node)
  const end = await awaitStatus(
    `${node.name} to leave the cluster`,
    runtimeDirectory,
    answer.kind === "ok" ? moveTimeout : 0,
    isGone,
  )
  if (!isGone(end))
    throw failure(
      `the agent of ${node.name} has not stopped${answer.kind === "error" ? ` (${answer.error})` : ""}. ` +
        `Run systemctl stop quorumbeat there. ${undo}`,
    )
  return end.events.some(
    ({ id, kind, subject, detail }) =>
      kind === "node-down" &&
      subject === node.name &&
      detail === departedDetail &&
      !moved.events.some((each) => each.id === id),
  )
}

/** Services that found no other node can return only with those that they follow by `only_with`. */
async function bringBack(
  config: ClusterConfig,
  node: NodeConfig,
  stranded: readonly string[],
  runtimeDirectory: string,
): Promise<NodeStatus> {
  for (const service of new Set(stranded.flatMap((name) => leadersOf(config, name)))) {
    const { services } = await freshStatus(runtimeDirectory)
    const { owner, preferred } = services.find(({ name }) => name === service) ?? {}
    if (owner === undefined || owner === node.name || preferred === node.name) continue
    const command = { kind: "service-move", service, to: node.id, once: true } as const
    // The node may first have to start a clone, or to catch up as a replica.
    const move = () => askCore(runtimeDirectory, command)
    const { kind, message } = await pollUntil(
      move,
      (result) => result.kind !== "refused",
      quorumTimeout,
      1_000,
    )
    print(kind === "refused" ? message : `moving ${service} back to ${node.name}`)
  }
  return awaitRunning(`the services to return to ${node.name}`, runtimeDirectory, ({ services }) =>
    services.filter(({ name, state }) => stranded.includes(name) && state !== "running"),
  )
}

/** Returns when no service is waiting, or when those that are have stayed down for a while. */
function awaitRunning(
  what: string,
  runtimeDirectory: string,
  waiting: (status: NodeStatus) => NodeStatus["services"],
): Promise<NodeStatus> {
  let progressAt = performance.now()
  return awaitStatus(what, runtimeDirectory, moveTimeout, (status) => {
    if (waiting(status).some(({ state, down }) => !down && state !== "failed")) progressAt = performance.now()
    return waiting(status).length === 0 || performance.now() - progressAt > quorumTimeout
  })
}

/** `fence` is called if the node to remove may still run a service. It rejects, or the step is repeated. */
async function makeInTurn(
  steps: readonly Step[],
  runtimeDirectory: string,
  fence?: (refusal: Refusal) => Promise<void>,
): Promise<void> {
  const checksum = steps.at(-1)?.to.checksum ?? ""
  for (let index = 0; index < steps.length;) {
    const options = { runtimeDirectory, destroyed: [], checksum, later: steps.slice(index + 1) }
    try {
      await makeSteps(steps.slice(index, index + 1), options)
      index += 1
    } catch (cause) {
      if (!(cause instanceof Refusal) || cause.reason !== "not-proved" || fence === undefined) throw cause
      await fence(cause)
    }
  }
}

/** A confirmation lasts for one membership (SPEC S5), so it may be needed again, but is asked for once. */
function fencer(
  node: NodeConfig,
  runtimeDirectory: string,
  { hasLeft, isOff }: { readonly hasLeft: boolean; readonly isOff: boolean },
): (refusal: Refusal) => Promise<void> {
  let isConfirmed = hasLeft || isOff
  let deadline: number | undefined
  return async (refusal) => {
    deadline ??= performance.now() + failoverTimeout
    if (performance.now() > deadline) {
      if (isConfirmed) throw refusal
      await confirmOff(node)
      isConfirmed = true
      deadline = performance.now() + failoverTimeout
    }
    if (isConfirmed) {
      await commandAgent(runtimeDirectory, { kind: "fence-confirm", node: node.id })
      print(
        `confirmed that ${node.name} runs nothing, because it ${hasLeft ? "shut down cleanly" : "is off"}`,
      )
    }
    await sleep(500)
  }
}

/** `--yes` does not answer this question, because only the operator can know. */
async function confirmOff({ name }: NodeConfig): Promise<void> {
  const risk = `${name} may still run a service, which would run twice after the removal`
  if (!hasTerminal())
    throw failure(`${risk}. Make sure that its machine is off, and repeat the command with --is-off`)
  await confirmed(`${risk}. Continue only if its machine is off`)
}

function lastWords(
  { name: cluster, services, clones = [] }: ClusterConfig,
  { id, name }: NodeConfig,
): readonly string[] {
  const own = clones.filter(({ nodes }) => nodes.includes(id)).map((clone) => clone.name)
  return [
    `${name} is no longer a node of cluster ${cluster}. On its machine, run:\n`,
    "  systemctl disable --now quorumbeat",
    ...(services.some(({ resources }) => unitNames(resources).length > 0) ? [`  ${guardRemoval}`] : []),
    "  rm -r /etc/quorumbeat/* /var/lib/quorumbeat/*",
    "  nft delete table inet quorumbeat-left 2>/dev/null || true\n",
    ...(own.length === 0
      ? []
      : [`Until then it starts ${own.join(", ")} at boot, because clones need no quorum.`]),
    "If you cannot wipe the machine, replace the ring key that it has: quorumbeat key rotate",
  ]
}
