/** Reads a user-supplied path with a size limit, in case it is a disk image or an endless device. */
import { closeSync, openSync, readSync } from "node:fs"

/** 4 MiB: several times the largest configuration, alert rules file or certificate list. */
const bytesMax = 4 * 1_048_576

/** Throws the error of `node:fs`, or an error if the file is too large. Also reads pipes. */
export function readBounded(path: string): Uint8Array {
  const descriptor = openSync(path, "r")
  try {
    const bytes = Buffer.allocUnsafe(bytesMax + 1)
    for (let length = 0; length <= bytesMax;) {
      const read = readSync(descriptor, bytes, length, bytes.length - length, null)
      if (read === 0) return bytes.subarray(0, length)
      length += read
    }
    throw new Error("larger than 4 MiB")
  } finally {
    closeSync(descriptor)
  }
}
