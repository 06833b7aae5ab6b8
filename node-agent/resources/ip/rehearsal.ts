/**
 * Runs the steps of a start while nothing is urgent. A real takeover is usually the first of its process, and
 * would otherwise wait for code to be compiled and for C functions to be declared.
 *
 * The steps are aimed at the interface index 0. No interface has it, so the kernel refuses each of them.
 */

import { attempt } from "../../../protocol/result.ts"
import { type AdjustedInstant, elapsed, millis } from "../../../protocol/units.ts"
import { addAddress } from "../../host/kernel/address-changes.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"
import type { NetworkInterface, PrefixedAddress } from "../../host/kernel/interface.ts"
import type { Native } from "../../host/kernel/native.ts"
import { Announcer } from "./announcer.ts"
import { Duplicates } from "./duplicates.ts"
import { Neighbours } from "./neighbours.ts"

/** V8 discards the code of functions that have not run for some time. */
const rehearsalInterval = millis(60_000)
const rehearsedAt = new Map<"ipv4" | "ipv6", AdjustedInstant>()

/** Does nothing if an address of the same family was rehearsed recently. Throws `NativeFailure`. */
export function rehearse(native: Native, like: NetworkInterface, ip: PrefixedAddress): void {
  const family = ip.address.includes(":") ? "ipv6" : "ipv4"
  const before = rehearsedAt.get(family)
  const now = monotonicNow()
  if (before !== undefined && elapsed(before, now) < rehearsalInterval) return
  rehearsedAt.set(family, now)
  const nowhere = { ...like, index: 0 }
  const neighbours = new Neighbours(native, nowhere, ip.address)
  const duplicates = new Duplicates(ip.address)
  attempt(() => addAddress(native, nowhere, ip))
  const announcer = new Announcer({
    address: ip.address,
    neighbours,
    hasLease: () => true,
    log: () => undefined,
  })
  announcer.announceRepeatedly()
  announcer.end()
  duplicates.probeEarly(neighbours)
  // No machine can answer, so nothing is left that could fail.
  void duplicates.findBeforeStart(neighbours, () => false).finally(() => neighbours.close())
}
