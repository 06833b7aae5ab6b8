/**
 * Stops the units of the cluster's services on a machine that has just joined. A package starts its unit when
 * it is installed, and the new agent would report that second copy as a split brain.
 */
import type { ClusterConfig, NodeConfig } from "../../../protocol/configuration/cluster.ts"
import { viewOf } from "../../../protocol/configuration/scope.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { waitingFor } from "../../host/kernel/waiting/progress.ts"
import { print } from "../../host/output.ts"
import { readGroup, unitNames, unitsOf } from "../../resources/systemd/group.ts"
import { systemctl } from "../../resources/systemd/systemctl.ts"

/** The machine has joined, so a failure is only a warning. Clones may run everywhere, and keep running. */
export async function stopRunningUnits(config: ClusterConfig, self: NodeConfig): Promise<void> {
  const { services, clones } = viewOf(config, self.id)
  const all = [...services, ...clones].flatMap(({ resources }) => resources)
  for (const name of unitNames(services.flatMap(({ resources }) => resources)).toReversed()) {
    try {
      const running = unitsOf(await readGroup(systemctl, name, all))
        .filter(({ ActiveState }) => !["inactive", "failed"].includes(ActiveState))
        .map(({ Id }) => Id)
      if (running.length === 0) continue
      await waitingFor(`systemd to stop ${name}`, () => systemctl("stop", "--", ...running))
      print(`stopped: ${name} on ${self.name}, because the cluster decides where it runs`)
    } catch (cause) {
      print({ warning: `${name} may still be running (${reasonOf(cause)}): run systemctl stop ${name}` })
    }
  }
}
