/** A change is active when this site has ordered it. The other sites follow, unless something is wrong. */

import { setTimeout as sleep } from "node:timers/promises"
import { waitingFor } from "../../host/kernel/waiting/progress.ts"
import { ignoreFailure, print } from "../../host/output.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import { fetchStatus } from "../agent-client.ts"

/** Time in ms for a site to store a configuration, form a ring and send its next heartbeat. */
const followTimeout = 10_000

/** Waits for those of `sites` that are heard, and names each one that does not have the version. */
export async function nameSitesBehind(
  runtimeDirectory: string,
  sites: readonly string[],
  version: number,
): Promise<void> {
  return waitingFor(`version ${version} to reach ${sites.join(", ")}`, async () => {
    const deadline = performance.now() + followTimeout
    for (;;) {
      const behind = (await sitesNow(runtimeDirectory)).filter(
        // Agents before 0.3.0 do not report the versions of sites.
        ({ name, state, configuration_version: known = state === "silent" ? 0 : version }) =>
          sites.includes(name) && known < version,
      )
      if (behind.every(({ state }) => state === "silent") || performance.now() > deadline) {
        for (const site of behind) print({ warning: warningFor(site, version) })
        return
      }
      await sleep(100)
    }
  })
}

function warningFor(
  { name, state, configuration_version }: NodeStatus["sites"][number],
  version: number,
): string {
  return state === "silent"
    ? `site ${name} is silent, and is not known to have version ${version}; it gets the change when it returns`
    : `version ${version} is not active at site ${name}, which still has version ${configuration_version}: see quorumbeat status`
}

/** None if the agent has exited, because the change removed its node. */
async function sitesNow(runtimeDirectory: string): Promise<NodeStatus["sites"]> {
  return (await fetchStatus(runtimeDirectory).catch(ignoreFailure))?.status.sites ?? []
}
