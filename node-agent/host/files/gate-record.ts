/**
 * `<runtime dir>/closed-gate.json`: what the last agent left closed (SPEC GB6). The watcher cannot ask the
 * kernel, because the command after `systemctl stop` may flush the tables before the watcher has started.
 */
import { existsSync, readFileSync } from "node:fs"
import { join } from "node:path"
import * as v from "valibot"
import { transports } from "../../../protocol/configuration/ports.ts"
import { removeQuietly, replaceFileNow } from "./replace.ts"

const list = <T extends v.GenericSchema>(item: T) => v.pipe(v.array(item), v.readonly())
const schema = v.object({
  kind: v.picklist(["left", "closed"]),
  addresses: list(v.string()),
  nodes: list(v.string()),
  ports: list(v.number()),
  servicePorts: list(v.object({ port: v.number(), protocol: v.picklist(transports) })),
})

type GateRecord = v.InferOutput<typeof schema>

/** `undefined` if there is no file. Throws if it is damaged or cannot be read. */
export function readGateRecord(runtimeDirectory: string): GateRecord | undefined {
  const path = pathIn(runtimeDirectory)
  return existsSync(path) ? v.parse(schema, JSON.parse(readFileSync(path, "utf8"))) : undefined
}

/** Throws the error of `node:fs`. */
export function writeGateRecord(runtimeDirectory: string, record: GateRecord): void {
  const content = `${JSON.stringify(record)}\n`
  replaceFileNow(pathIn(runtimeDirectory), content, { mode: 0o600, survives: "nothing" })
}

export function removeGateRecord(runtimeDirectory: string): void {
  removeQuietly(pathIn(runtimeDirectory))
}

function pathIn(runtimeDirectory: string): string {
  return join(runtimeDirectory, "closed-gate.json")
}
