/** Rules for the pointers of a service (SPEC PT1). */
import type { Draft } from "../keys.ts"
import { isPointer, type Kinds } from "../kind.ts"
import { has, refuse } from "../schema.ts"

/** Keys that have no meaning for a pointer, and why. */
const foreignKeys = {
  stop_timeout_ms: "a pointer is never stopped",
  monitor_failures: "a pointer is set again after each failed check",
  restart_limit: "a pointer is set again without limit",
}

export function checkPointers({ table, clone, resources }: Draft["services"][number], kinds: Kinds): void {
  const pointers = resources.filter((each) => isPointer(each, kinds))
  // In a clone, a pointer has an error of its own.
  if (pointers.length === 0 || clone === true) return
  if (pointers.length === resources.length)
    refuse(
      table,
      "resource",
      "found only pointers, expected also the resource to which they send clients [PT1]",
    )
  const lastOrdinary = resources.findLastIndex((each) => !pointers.includes(each))
  for (const pointer of pointers) {
    if (resources.indexOf(pointer) < lastOrdinary)
      refuse(
        pointer.table,
        has(pointer.table, "pointer") ? "pointer" : "kind",
        "found a pointer before another resource, expected pointers last, because they are set once the service is running [PT1]",
      )
    for (const [key, why] of Object.entries(foreignKeys))
      if (has(pointer.table, key)) refuse(pointer.table, key, `remove this key, because ${why} [PT1]`)
  }
}
