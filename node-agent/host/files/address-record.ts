/**
 * `<state dir>/addresses.json`: which configured addresses are the cluster's on this machine, and which the
 * machine had before (SPEC G8.4). It outlasts the mark of an address, the gate's tables and a reboot.
 */
import { existsSync } from "node:fs"
import { join } from "node:path"
import * as v from "valibot"
import { zoned } from "../../../protocol/configuration/address.ts"
import { parseJsonAs } from "../../../protocol/json.ts"
import { readOptional } from "../kernel/optional-files.ts"
import { replaceFile } from "./replace.ts"

const schema = v.array(
  v.object({
    address: v.string(),
    device: v.optional(v.string()),
    service: v.string(),
    of: v.picklist(["cluster", "machine"]),
  }),
)

export type RecordedAddress = Readonly<v.InferOutput<typeof schema>[number]>

/** Empty if there is no file. `undefined` if the file is damaged or cannot be read. */
export function readAddressRecord(stateDirectory: string): readonly RecordedAddress[] | undefined {
  const path = pathIn(stateDirectory)
  return existsSync(path) ? parseJsonAs(schema, readOptional(path)) : []
}

/** `address` includes its zone, if it is link-local. */
export function isClusterAddress(stateDirectory: string, address: string): boolean {
  const record = readAddressRecord(stateDirectory) ?? []
  return record.some((each) => each.of === "cluster" && zoned(each) === address)
}

/** Rejects with the error of `node:fs`. The caller must not write concurrently. */
export function writeAddressRecord(
  stateDirectory: string,
  record: readonly RecordedAddress[],
): Promise<void> {
  const content = `${JSON.stringify(record)}\n`
  return replaceFile(pathIn(stateDirectory), content, { mode: 0o600, survives: "replacement" })
}

function pathIn(stateDirectory: string): string {
  return join(stateDirectory, "addresses.json")
}
