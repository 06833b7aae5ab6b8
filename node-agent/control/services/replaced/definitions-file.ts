/**
 * `<runtime dir>/services.definitions` and `clones.definitions`: the configuration that defines whatever may
 * be running here. It follows a change only after the old stops have succeeded, so the next control process
 * can finish them (SPEC H21.3).
 */
import { join } from "node:path"
import type { ClusterConfig } from "../../../../protocol/configuration/cluster.ts"
import { parseJson } from "../../../../protocol/json.ts"
import { reasonOf } from "../../../../protocol/result.ts"
import { replaceFileNow } from "../../../host/files/replace.ts"
import { readOptional } from "../../../host/kernel/optional-files.ts"
import type { Log } from "../../log-writer.ts"

type Part = "services" | "clones"

interface Place {
  readonly runtimeDirectory: string
  readonly log: Log
}

export function writeDefinitions(place: Place, part: Part, { nextStep: _, ...config }: ClusterConfig): void {
  try {
    replaceFileNow(pathOf(place, part), JSON.stringify(config), { mode: 0o600, survives: "nothing" })
  } catch (cause) {
    place.log("warn", "definitions-not-written", { reason: reasonOf(cause) })
  }
}

/** Returns `current` unless the previous control process left another configuration. */
export function readDefinitions(place: Place, part: Part, current: ClusterConfig): ClusterConfig {
  // The file is missing if no control process of this release has run since the boot.
  const config = parseJson<ClusterConfig>(readOptional(pathOf(place, part)))
  return config?.name === current.name && config.checksum !== current.checksum ? config : current
}

function pathOf({ runtimeDirectory }: Place, part: Part): string {
  return join(runtimeDirectory, `${part}.definitions`)
}
