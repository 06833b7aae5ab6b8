/** The keys of the kinds whose resources are pointers only if the file says so (SPEC PT). */
import { has, optional, refuse, type Table, withOmittedDefault } from "./schema.ts"
import { commandLine, integer, truth } from "./values.ts"

export const pointerKeys = {
  pointer: withOmittedDefault(
    "pointer",
    truth,
    false,
    "The resource is a [pointer](../how-to/set-up/clients.md#pointers): it is retried and repaired, and never fails the service.",
  ).with({ since: 4, inClones: false }),
  probe: optional(
    "probe",
    commandLine,
    "In a pointer: program that each node runs to [test its credentials](../how-to/set-up/clients.md#test-credentials-in-advance). It must change nothing. Exit status 0 passes.",
  ).with({ isSecret: true, since: 6, inClones: false }),
  runsPerHour: optional(
    "runs_per_hour",
    integer(100, 1_000_000),
    "In a pointer: the provider's [request limit](../how-to/set-up/clients.md#request-limits), in runs of a program. Pointers with the same agent or `start` program share it.",
    "no limit",
  ).with({ since: 6, inClones: false }),
}

export function checkPointerKeys(table: Table, isPointer: boolean | undefined): void {
  if (isPointer !== false) return
  for (const { name } of [pointerKeys.probe, pointerKeys.runsPerHour])
    if (has(table, name))
      refuse(table, name, "found without pointer = true; add pointer = true, or remove this key [PT1]")
}
