/** `quorumbeat node remove --keep-services`: the last node leaves its services to the machine (SPEC LC31). */

import { existsSync } from "node:fs"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { viewOf } from "../../../protocol/configuration/scope.ts"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { nodeId } from "../../../protocol/units.ts"
import { activationPath } from "../../control/services/activation-file.ts"
import { pollUntil } from "../../host/kernel/waiting/poll.ts"
import { exitStatus, failure, print, usageFailure, warn } from "../../host/output.ts"
import { anyDriverOf } from "../../resources/drivers.ts"
import { UnitGuards } from "../../resources/systemd/guards.ts"
import { removeBarrier } from "../../resources/systemd/shutdown-order.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import { commandAgent, fetchStatus } from "../agent-client.ts"
import { noteChange } from "../command-line/outcome.ts"
import { confirmed } from "../operator/action.ts"
import { applyFile, currentFile, refuseUnfinished } from "../operator/services.ts"
import { deleteAtOldWitness } from "../witness/leave.ts"
import { awaitQuorum } from "./ordering.ts"
import { withoutWitness, withVersion } from "./text/cluster-text.ts"

/** In ms, for a new membership and for the agent's exit. */
const timeout = 30_000

export async function endCluster(
  name: string,
  { runtimeDirectory, yes }: { readonly runtimeDirectory: string; readonly yes: boolean },
): Promise<number> {
  const { text, active } = await currentFile(runtimeDirectory)
  const others = active.nodes.filter((node) => node.name !== name && String(node.id) !== name)
  if (others.length === active.nodes.length) throw usageFailure(`cluster ${active.name} has no node ${name}`)
  if (others.length > 0)
    throw usageFailure(
      `--keep-services is for the last node: first remove ${others.map((node) => node.name).join(", ")}`,
    )
  refuseUnfinished(active)
  if (!yes)
    await confirmed(
      `cluster ${active.name} will end, and lose its alert rules and history at the witness. Nothing will monitor its services`,
    )
  if (active.witness !== undefined) {
    await applyFile(withVersion(withoutWitness(text, active), active.version + 1), runtimeDirectory)
    await deleteAtOldWitness(active.witness, active.name, defaultPaths.config)
  }
  await awaitQuorum(runtimeDirectory, timeout)
  const { status, host } = await fetchStatus(runtimeDirectory)
  await commandAgent(runtimeDirectory, { kind: "cluster-end" })
  noteChange()
  if (!(await pollUntil(() => !existsSync(`/proc/${host.pid}`), Boolean, timeout, 50)))
    throw failure("the agent has not exited: see journalctl -u quorumbeat")
  print(`cluster ${active.name} has ended. Nothing starts its services after a reboot until you arrange it:`)
  const problems = [...(await leaveRunning(active, status)), ...(await removeGuards(runtimeDirectory))]
  await removeBarrier()
  for (const problem of problems) warn(problem)
  print("then uninstall Quorumbeat, or the agent takes the services back at the next boot")
  return problems.length === 0 ? exitStatus.done : exitStatus.failed
}

/** Prints one line for each resource, and returns the problems. */
async function leaveRunning(config: ClusterConfig, status: NodeStatus): Promise<readonly string[]> {
  const problems: string[] = []
  const { services, clones } = viewOf(config, nodeId(status.node.id))
  for (const service of [...services, ...clones]) {
    if (status.services.some(({ name, state }) => name === service.name && state !== "running")) {
      print(`  ${service.name}: was not running, and is left as it is`)
      continue
    }
    for (const resource of service.resources) {
      const driver = anyDriverOf(resource)
      try {
        const advice =
          "leaveRunning" in driver ? await driver.leaveRunning?.(resource, service, config) : undefined
        print(
          `  ${service.name}: ${advice ?? `start ${resource.name} (${resource.kind}) at boot, if you need it`}`,
        )
      } catch (cause) {
        problems.push(`${service.name}: ${reasonOf(cause)}. Start the agent, and repeat the command`)
      }
    }
  }
  return problems
}

async function removeGuards(runtimeDirectory: string): Promise<readonly string[]> {
  const problems: string[] = []
  const guards = new UnitGuards({
    runtimeDirectory,
    activationPath: (service) => activationPath(runtimeDirectory, service),
    resources: () => [],
    warn: (reason) => problems.push(reason),
  })
  guards.release()
  await guards.settled()
  return problems
}
