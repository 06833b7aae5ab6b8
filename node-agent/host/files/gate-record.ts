/**
 * `<runtime dir>/closed-gate.json`: what the last agent left closed (SPEC GB6). The watcher cannot ask the
 * kernel, because the command after `systemctl stop` may flush the tables before the watcher has started.
 * The file of that name in the state directory has what to close after a boot (SPEC GB7).
 */
import { existsSync, readFileSync } from "node:fs"
import { rm } from "node:fs/promises"
import { join } from "node:path"
import * as v from "valibot"
import { transports } from "../../../protocol/configuration/ports.ts"
import { removeQuietly, replaceFile, replaceFileNow } from "./replace.ts"

const list = <T extends v.GenericSchema>(item: T) => v.pipe(v.array(item), v.readonly())
const schema = v.object({
  kind: v.picklist(["left", "closed"]),
  addresses: list(v.string()),
  nodes: list(v.string()),
  ports: list(v.number()),
  servicePorts: list(v.object({ port: v.number(), protocol: v.picklist(transports) })),
  fingerprint: v.optional(v.string()),
})

export type GateRecord = v.InferOutput<typeof schema>

/** `undefined` if there is no file. Throws if it is damaged or cannot be read. */
export function readGateRecord(directory: string): GateRecord | undefined {
  const path = pathIn(directory)
  return existsSync(path) ? v.parse(schema, JSON.parse(readFileSync(path, "utf8"))) : undefined
}

/** Throws the error of `node:fs`. */
export function writeGateRecord(directory: string, record: GateRecord): void {
  const content = `${JSON.stringify(record)}\n`
  replaceFileNow(pathIn(directory), content, { mode: 0o600, survives: "nothing" })
}

/** Rejects with the error of `node:fs`. The caller must not write concurrently. */
export async function storeGateRecord(directory: string, record: GateRecord): Promise<void> {
  const path = pathIn(directory)
  if (record.addresses.length + record.servicePorts.length === 0) return rm(path, { force: true })
  await replaceFile(path, `${JSON.stringify(record)}\n`, { mode: 0o600, survives: "replacement" })
}

export function removeGateRecord(directory: string): void {
  removeQuietly(pathIn(directory))
}

function pathIn(directory: string): string {
  return join(directory, "closed-gate.json")
}
