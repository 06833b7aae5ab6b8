/**
 * The CLOCK_MONOTONIC of one node's processes, at a rate that a test sets. The kernel's clock stays as it is, so nodes on one
 * machine can have different ones.
 */
import { execFileSync } from "node:child_process"
import { closeSync, openSync, readFileSync, writeFileSync, writeSync } from "node:fs"
import { join } from "node:path"

/** Compiles what the processes preload. Returns its path. */
export function compilePreload(directory: string): string {
  const library = join(directory, "adjusted-clock.so")
  const source = join(import.meta.dirname, "preload.c")
  execFileSync("cc", ["-shared", "-fPIC", "-O2", "-o", library, source, "-ldl"])
  return library
}

/** Applies from the reading `real` of the kernel's clock, in ns. */
interface Change {
  readonly real: bigint
  readonly shown: bigint
  readonly ppm: bigint
}

const bytesOfCount = 8
const bytesOfChange = 24
const fileBytes = 4096
/** A change is written this long before it takes effect, in ns, so that no process reads the clock between the two. */
const notice = 50_000_000n

export class AdjustedClock {
  readonly #file: string

  constructor(file: string) {
    this.#file = file
    writeFileSync(file, Buffer.alloc(fileBytes))
    const now = process.hrtime.bigint()
    this.#write({ real: now, shown: now, ppm: 0n })
  }

  /** The environment for the processes. */
  environment(preload: string): Readonly<Record<string, string>> {
    return { LD_PRELOAD: preload, ADJUSTED_CLOCK: this.#file }
  }

  /** Shortly afterwards, the clock runs `ppm` faster than the kernel's. */
  adjust(ppm: number): void {
    const real = process.hrtime.bigint() + notice
    this.#write({ real, shown: shownAt(changesIn(this.#file), real), ppm: BigInt(ppm) })
  }

  /** The number of changes is written last, because processes read the file all the time. */
  #write({ real, shown, ppm }: Change): void {
    const count = changesIn(this.#file).length
    const file = openSync(this.#file, "r+")
    writeSync(file, numbers(real, shown, ppm), 0, bytesOfChange, bytesOfCount + count * bytesOfChange)
    writeSync(file, numbers(BigInt(count + 1)), 0, bytesOfCount, 0)
    closeSync(file)
  }
}

/** The kernel's CLOCK_MONOTONIC when the clock of this process showed `shown`, in ns. */
export function kernelTime(shown: bigint): bigint {
  const { ADJUSTED_CLOCK: file } = process.env
  if (file === undefined) return shown
  const change = changesIn(file).findLast((each) => each.shown <= shown)
  if (change === undefined) return shown
  return change.real + ((shown - change.shown) * 1_000_000n) / (1_000_000n + change.ppm)
}

function shownAt(changes: readonly Change[], real: bigint): bigint {
  const change = changes.findLast((each) => each.real <= real)
  if (change === undefined) return real
  const gained = real - change.real
  return change.shown + gained + (gained * change.ppm) / 1_000_000n
}

function changesIn(file: string): readonly Change[] {
  const bytes = readFileSync(file)
  return Array.from({ length: Number(bytes.readBigInt64LE(0)) }, (_, index) => {
    const at = bytesOfCount + index * bytesOfChange
    return {
      real: bytes.readBigInt64LE(at),
      shown: bytes.readBigInt64LE(at + 8),
      ppm: bytes.readBigInt64LE(at + 16),
    }
  })
}

function numbers(...values: readonly bigint[]): Buffer {
  const bytes = Buffer.alloc(8 * values.length)
  for (const [index, value] of values.entries()) bytes.writeBigInt64LE(value, 8 * index)
  return bytes
}
