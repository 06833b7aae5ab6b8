/** How an instance replaces data that cannot follow its primary. It may be interrupted before each step. */
import type { Keep } from "../../core/step/replica.ts"
import type { Instance } from "./instance.ts"
import { common, contains } from "./writes.ts"

export const rejoinSteps = ["check", "transfer", "swap"] as const
export type RejoinStep = (typeof rejoinSteps)[number]

/** Yields each step before it takes it. The old data stays usable until the swap (SPEC I10). */
export function* rejoin(instance: Instance, source: Instance, keep: Keep): Generator<RejoinStep, undefined> {
  yield "check"
  const old = instance.data
  yield "transfer"
  const incoming = (instance.needsCopy ? undefined : common(old, source.data)) ?? source.data
  yield "swap"
  if (keep === "all" && !contains(incoming, old)) instance.setAside = [...instance.setAside, old]
  instance.data = incoming
  instance.needsCopy = false
}
