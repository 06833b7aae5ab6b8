/** Keeps a draft within what `config check` accepts. */
import { bounds } from "../../../protocol/configuration/bounds.ts"
import { hazardRefusals } from "../../../protocol/configuration/checks/hazards.ts"
import { readConfigText, sha256Hex } from "../../host/files/toml-file.ts"
import { kinds } from "../../resources/kinds.ts"
import type { Table } from "./draft.ts"

export function errorOf(text: string): string | undefined {
  const read = readConfigText(text, sha256Hex)
  if (read.kind === "ok") return hazardRefusals(undefined, read.value, kinds)[0]
  return read.error.map(({ key, message }) => `${key.replace(/^\w+\[\d+\]\./, "")}: ${message}`)[0]
}

/** If there are too many resources, neighbouring virtual IPs of one interface become one resource. */
export function withinLimit(resources: readonly Table[]): readonly Table[] {
  if (resources.length <= bounds.resources) return resources
  const merged: Table[] = []
  for (const resource of resources) {
    const last = merged.at(-1)
    if (
      last === undefined ||
      !("address" in last && "address" in resource) ||
      last.device !== resource.device
    )
      merged.push(resource)
    else {
      const addresses = [last.addresses ?? last.address, resource.address].flat()
      merged[merged.length - 1] = { ...last, address: undefined, addresses }
    }
  }
  return merged
}
