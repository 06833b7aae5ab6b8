/**
 * The files that resources keep in the runtime directory. A service has `<service>.env`, and the files of its
 * resources begin with `<service>~`. No name can contain a tilde.
 */
import { join } from "node:path"
import type { ServiceName } from "../../../protocol/units.ts"
import { removeQuietly } from "../../host/files/replace.ts"
import { listOptional } from "../../host/kernel/optional-files.ts"

/** Called after stopping a service that a live change has removed or replaced. */
export function removeServiceFiles(runtimeDirectory: string, service: ServiceName): void {
  removeQuietly(join(runtimeDirectory, `${service}.env`))
  for (const directory of [runtimeDirectory, join(runtimeDirectory, "output")])
    for (const name of listOptional(directory))
      if (name.startsWith(`${service}~`)) removeQuietly(join(directory, name))
}
