/**
 * Live changes of watchdogs (SPEC LC16). Other nodes wait for the configured timeout before they take over a
 * service, so a device's actual timeout must never be longer than that.
 */
import type { ServiceName } from "../../units.ts"
import type { ClusterConfig } from "../cluster.ts"

/**
 * Whether an owner of the service that missed the change would be reset later than other nodes then expect,
 * because its watchdog gets a shorter timeout or a different device.
 */
export function isResetLater(from: ClusterConfig, to: ClusterConfig, name: ServiceName): boolean {
  const service = to.services.find((each) => each.name === name)
  if (service?.proof.kind !== "watchdog") return false
  return service.nodes.some((id) => {
    const [before, after] = [from, to].map(({ nodes }) => nodes.find((node) => node.id === id)?.watchdog)
    if (before === undefined || after === undefined) return false
    return after.device !== before.device || after.timeout < before.timeout
  })
}
