/** Writes the services that `quorumbeat service add` creates into the text of `cluster.toml`. */
import { leastWatchdogSeconds } from "../../../../protocol/configuration/checks/timings.ts"
import { EditFailure } from "./edit-failure.ts"
import { inline, TomlEditor } from "./toml-editor.ts"

type Table = Readonly<Record<string, unknown>>

export interface NewService {
  readonly name: string
  /** Keys of `[[service]]` besides the name. */
  readonly keys: Table
  readonly resources: readonly Table[]
}

/**
 * A program has this long to stop after its node has lost quorum, and failover waits for three such timeouts.
 * It must be at least three ring leases (SPEC WD1). `lease` is in ms.
 */
export function watchdogSeconds(lease: number): number {
  return Math.max(5, leastWatchdogSeconds(lease))
}

export function serviceTable({ name, keys, resources }: NewService): string {
  const table = (header: string, pairs: Table): string =>
    [
      header,
      ...Object.entries(pairs).flatMap(([key, value]) =>
        value === undefined ? [] : `${key} = ${inline(value)}`,
      ),
    ].join("\n")
  const tables = resources.map((resource) => table("[[service.resource]]", resource))
  return `${[table("[[service]]", { name, ...keys }), ...tables].join("\n\n")}\n`
}

/** The file with one more service and this version. For `proof = "watchdog"`, each node gets a watchdog. */
export function withService(text: string, service: NewService, version: number, lease = 0): string {
  let file = new TomlEditor(text).set(["version"], version)
  if (file.find("service", service.name) !== undefined)
    throw new EditFailure(`service ${service.name}, which exists,`)
  for (
    let index = 0;
    service.keys.proof === "watchdog" && file.get(["node", index]) !== undefined;
    index += 1
  )
    if (file.get(["node", index, "watchdog"]) === undefined)
      file = file.set(["node", index, "watchdog"], { timeout_s: watchdogSeconds(lease), on_demand: true })
  return file.put("service", serviceTable(service)).text
}
