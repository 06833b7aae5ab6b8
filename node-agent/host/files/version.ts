/** Tells whether a file has changed, without reading it. */
import { statSync } from "node:fs"
import { tryOr } from "../../../protocol/result.ts"

/** Changes with the content, mode or owner. Undefined if the file is missing or its directory is closed. */
export function versionOf(file: string): string | undefined {
  const found = tryOr(() => statSync(file, { throwIfNoEntry: false }), undefined)
  return found && `${found.ino} ${found.ctimeMs} ${found.size} ${found.mode}`
}
