/**
 * The files that resources keep in the runtime directory. Those of a service are `<service>.env`, and those
 * of its resources begin with `<service>~`, which no name can contain.
 */
import { readdirSync } from "node:fs"
import { join } from "node:path"
import type { ServiceName } from "../../../../protocol/units.ts"
import { removeQuietly } from "../../files/replace.ts"

/** For a service that a live change has removed or replaced, after its stop. */
export function removeServiceFiles(runtimeDirectory: string, service: ServiceName): void {
  removeQuietly(join(runtimeDirectory, `${service}.env`))
  for (const directory of [runtimeDirectory, join(runtimeDirectory, "output")])
    for (const name of namesIn(directory))
      if (name.startsWith(`${service}~`)) removeQuietly(join(directory, name))
}

function namesIn(directory: string): readonly string[] {
  try {
    return readdirSync(directory)
  } catch {
    // No resource has printed anything, or another program has removed the directory.
    return []
  }
}
