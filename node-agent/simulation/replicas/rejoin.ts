/** How an instance replaces data that cannot follow its primary. It may be interrupted before each step. */
import type { ReplicaOrder } from "../../core/step/replica.ts"
import type { Instance } from "./instance.ts"
import { common, contains, lengthOf } from "./writes.ts"

export const rejoinSteps = ["check", "transfer", "swap"] as const
export type RejoinStep = (typeof rejoinSteps)[number]

/** Yields each step before it takes it. The old data stays usable until the swap (SPEC I10). */
export function* rejoin(
  instance: Instance,
  source: Instance,
  { keep = "all", markOffset }: ReplicaOrder & { readonly kind: "follow" },
): Generator<RejoinStep, undefined> {
  yield "check"
  const old = instance.data
  const hasMark = markOffset !== undefined && lengthOf(common(old, source.data)) >= markOffset
  yield "transfer"
  const incoming = (instance.needsCopy ? undefined : common(old, source.data)) ?? source.data
  yield "swap"
  if (keep === "all" && !hasMark && !contains(incoming, old)) instance.setAside = [...instance.setAside, old]
  instance.data = incoming
  instance.needsCopy = false
}
