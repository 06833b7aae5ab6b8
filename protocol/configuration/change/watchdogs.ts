/**
 * Changes of watchdogs while agents run (SPEC LC16). Others wait for the configured timeout before they take
 * a service over, so a device must never have a longer one than they wait for.
 */
import type { ServiceName } from "../../units.ts"
import type { ClusterConfig } from "../cluster.ts"

/**
 * Whether an owner of the service that missed the change would be reset later than others then expect: its
 * watchdog gets a shorter timeout, or is another device.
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
