/** Finds out when the virtual IPs of a service have no new connection left (SPEC G13). */
import { setTimeout as sleep } from "node:timers/promises"
import { hasPrograms, virtualIpsOf } from "../../../protocol/configuration/checks/reserved-addresses.ts"
import type { ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { attempt } from "../../../protocol/result.ts"
import { addressesWithNewConnections } from "../../host/kernel/connections.ts"
import { loadNative } from "../../host/kernel/native.ts"
import { kinds } from "../../resources/kinds.ts"

/**
 * The time before the first look, in ms. The gate has to drop SYNs by then. A program may be in a container,
 * whose connections are not visible, so it gets the time for a short request.
 */
const firstPauses = { addressesOnly: 1, withPrograms: 10 }

/** Resolves with false if `signal` ends the wait. The core's stop does that after a time limit. */
export async function isDrained(
  service: Pick<ServiceConfig, "resources">,
  signal: AbortSignal,
): Promise<boolean> {
  const addresses = virtualIpsOf(service, kinds).map(({ address }) => address)
  await sleep(hasPrograms(service, kinds) ? firstPauses.withPrograms : firstPauses.addressesOnly)
  while (!signal.aborted) {
    const busy = await nextLook()
    if (busy === undefined) return false
    if (!addresses.some((address) => busy.has(address))) return true
  }
  return false
}

let pending: Promise<ReadonlySet<string> | undefined> | undefined

/** Services that drain at the same time share each look. `undefined`: the kernel does not tell. */
function nextLook(): Promise<ReadonlySet<string> | undefined> {
  pending ??= Promise.all([loadNative(), sleep(1)]).then(([native]) => {
    pending = undefined
    let busy: ReadonlySet<string> | undefined
    if (native.kind !== "error")
      attempt(() => {
        busy = addressesWithNewConnections(native.value)
      })
    return busy
  })
  return pending
}
