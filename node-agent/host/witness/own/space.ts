/** Warns before the witness's disk is full. workerd itself reports a full disk only as an I/O error. */
import { statfsSync } from "node:fs"
import { tryOr } from "../../../../protocol/result.ts"

const mebibyte = 2 ** 20

/** Undefined if there is enough space, or if the file system does not tell. */
export function spaceWarning(directory: string, bytesMin = 16 * mebibyte): string | undefined {
  const found = tryOr(() => statfsSync(directory), undefined)
  if (found === undefined || found.blocks === 0) return undefined
  const free = found.bavail * found.bsize
  if (free >= bytesMin) return undefined
  return `${directory}: only ${Math.floor(free / mebibyte)} MiB of space is left; with a full disk, the witness gives no vote and sends no alert`
}
