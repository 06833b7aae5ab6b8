/** Reads files that people name, which may be a disk image or a device without an end by mistake. */
import { closeSync, openSync, readSync } from "node:fs"

/** 4 MiB: several times the longest configuration, alert rules or list of certificates. */
const bytesMax = 4 * 1_048_576

/** Throws the error of `node:fs`, or one that says that the file is too large. Pipes are read as well. */
export function readBounded(path: string): Uint8Array {
  const descriptor = openSync(path, "r")
  try {
    const bytes = Buffer.allocUnsafe(bytesMax + 1)
    for (let length = 0; length <= bytesMax; ) {
      const read = readSync(descriptor, bytes, length, bytes.length - length, null)
      if (read === 0) return bytes.subarray(0, length)
      length += read
    }
    throw new Error("larger than 4 MiB")
  } finally {
    closeSync(descriptor)
  }
}
