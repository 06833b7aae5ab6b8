/**
 * `quorumbeat service add` and `remove`: changes of the configuration for which nobody has to edit the file.
 */
import { existsSync } from "node:fs"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { readConfigText, readEditedText, sha256Hex } from "../../host/files/toml-file.ts"
import { fetchConfiguration, fetchConfigurationText } from "../agent-client.ts"
import { CommandFailure, exitStatus, usageFailure } from "../command.ts"
import { applyText } from "../config/apply.ts"
import { withAddress, withoutService } from "../config/text/cluster-text.ts"
import { readInput } from "../input.ts"
import { defaultPaths } from "../paths.ts"

/** `name` is that of the new service; without it the service is called like its address. */
export async function addAddress(
  [
    kind = "",
    address = "",
    name = `ip-${address.replace(/\/.*/, "").replaceAll(/[.:]+/g, "-")}`,
  ]: readonly string[],
  runtimeDirectory: string,
): Promise<number> {
  if (kind !== "ip")
    throw usageFailure(`service add ${kind}: expected ip; add other services in ${defaultPaths.config}`)
  const { text, active } = await currentFile(runtimeDirectory)
  refuseUnfinished(active)
  if (hasService(active, name)) throw usageFailure(`there is a service ${name} already`)
  return applyFile(withAddress(text, name, address, active.version + 1), runtimeDirectory)
}

export async function removeService(
  [name = ""]: readonly string[],
  runtimeDirectory: string,
): Promise<number> {
  const { text, active } = await currentFile(runtimeDirectory)
  refuseUnfinished(active)
  if (!hasService(active, name)) throw usageFailure(`there is no service ${name}`)
  refuseReferenced(active, name)
  return applyFile(withoutService(text, name, active.version + 1), runtimeDirectory)
}

/** The check of the edited file would fail too, but its errors give positions in a text that nobody sees. */
export function refuseReferenced({ services }: ClusterConfig, name: string): void {
  const references = services.flatMap(({ name: other, after, onlyWith, antiAffinity }) =>
    Object.entries({ after, only_with: onlyWith, anti_affinity: antiAffinity })
      .filter(([, names]) => names?.some((each) => each === name))
      .map(([key]) => `${other} names it in ${key}`),
  )
  if (references.length > 0)
    throw usageFailure(
      `cannot remove service ${name}: ${references.join(", ")}. Remove it from there in ${defaultPaths.config}, and run quorumbeat config apply`,
    )
}

function hasService({ services, clones = [] }: ClusterConfig, name: string): boolean {
  return [...services, ...clones].some((each) => each.name === name)
}

/**
 * An edit of one step would drop the steps after it, and with them a service that they bring back (SPEC
 * LC23).
 */
export function refuseUnfinished({ nextStep }: ClusterConfig): void {
  if (nextStep !== undefined)
    throw new CommandFailure(
      exitStatus.failed,
      "a change of the configuration is unfinished: run quorumbeat config resume first",
    )
}

/** Applies a changed text of this node's `cluster.toml`. */
export function applyFile(text: string, runtimeDirectory: string): Promise<number> {
  const read = readEditedText(text)
  if (read.kind === "error") throw usageFailure(read.error)
  return applyText({ text, file: defaultPaths.config, runtimeDirectory }, { yes: true })
}

/**
 * The text of the active configuration, which every node keeps in its file. A file with another configuration
 * may have changes that an operator wants to keep.
 */
export async function currentFile(
  runtimeDirectory: string,
  file: string = defaultPaths.config,
): Promise<{ readonly text: string; readonly active: ClusterConfig }> {
  const active = await fetchConfiguration(runtimeDirectory)
  const text = existsSync(file) ? readInput(file) : await fetchConfigurationText(runtimeDirectory)
  const read = readConfigText(text, sha256Hex)
  if (read.kind === "ok" && read.value.checksum === active.checksum) return { text, active }
  throw new CommandFailure(
    exitStatus.failed,
    `${file} is not the configuration that runs; apply it, or copy it from another node, first`,
  )
}
