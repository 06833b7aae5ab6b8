/**
 * Calls C library functions that Node does not expose (scheduling, socket options, ioctl) or that are slow in
 * Node (sealing and sending a datagram).
 *
 * Only this file uses the library koffi, so it can be replaced here. A caller declares a function once and
 * calls it with numbers and bytes. A call that fails throws an error with its name in `code`, as in
 * `node:fs`.
 *
 * Variadic functions such as ioctl are declared with the parameters of the call. That is correct on Linux x64
 * and arm64, the agent's two platforms, because integers and pointers are passed the same way there.
 */
import { getSystemErrorMessage, getSystemErrorName } from "node:util"
import { err, ok, type Result, reasonOf } from "../../../protocol/result.ts"

/** `long` is a signed machine word, `size` an unsigned one for lengths and addresses, `bytes` a pointer. */
export type NativeType = "int" | "unsigned" | "long" | "size" | "bytes"

/** The function may write into a `Uint8Array` during the call. `null` is the null pointer. */
export type NativeValue = number | Uint8Array | null

export type NativeFunction = (...values: readonly NativeValue[]) => number

export interface Native {
  /**
   * A `result` of -1 means failure, with the reason in errno. All functions used here follow that rule.
   * After the errno `expected` the function returns -1, because an exception costs more than the call.
   */
  declare(
    name: string,
    result: "int" | "long",
    parameters: readonly NativeType[],
    expected?: number,
  ): NativeFunction
  /** The same for a function that Node itself exports. Throws if there is none of that name. */
  readonly declareInNode?: Native["declare"]
  /** Address of the bytes, for structures that contain pointers. Valid as long as the array is referenced. */
  addressOf(bytes: Uint8Array): bigint
}

/** The errno EAGAIN: a non-blocking socket has nothing to read. */
export const wouldBlock = 11

/** The kernel refused a call. Nothing was changed. */
export class NativeFailure extends Error {
  override readonly name = "NativeFailure"
  /** Name of the error, for example `EPERM`. */
  readonly code: string

  constructor(call: string, errno: number) {
    const code = getSystemErrorName(-errno)
    super(`${call}: ${code}: ${getSystemErrorMessage(-errno)}`)
    this.code = code
  }
}

/** `undefined` if the kernel refuses a call: with one of `codes`, or by default with any. */
export function unlessRefused<T>(work: () => T, codes?: readonly string[]): T | undefined {
  try {
    return work()
  } catch (cause) {
    if (cause instanceof NativeFailure && (codes?.includes(cause.code) ?? true)) return undefined
    throw cause
  }
}

/**
 * Loads koffi on the first call. koffi is an optional package, so an error says why it is missing, and the
 * agent runs without it.
 */
export function loadNative(): Promise<Result<Native, string>> {
  loaded ??= load()
  return loaded
}

let loaded: Promise<Result<Native, string>> | undefined

async function load(): Promise<Result<Native, string>> {
  try {
    const { default: koffi } = await import("koffi")
    const declarerOf = (library: ReturnType<typeof koffi.load>): Native["declare"] => {
      const declared = new Map<string, NativeFunction>()
      return (name, result, parameters, expected) => {
        // Each function is declared once, because koffi never frees a declaration.
        const key = `${result} ${name} ${parameters.join(" ")} ${expected}`
        const known = declared.get(key)
        if (known !== undefined) return known
        const call = library.func(
          name,
          typeNames[result],
          parameters.map((type) => typeNames[type]),
        )
        const declaration: NativeFunction = (...values) => {
          const answer: unknown = call(...values)
          if (typeof answer !== "number")
            throw new TypeError(`${name}: returned ${String(answer)}, not a number`)
          if (answer !== -1) return answer
          const errno = koffi.errno()
          if (errno !== expected) throw new NativeFailure(name, errno)
          return answer
        }
        declared.set(key, declaration)
        return declaration
      }
    }
    return ok({
      declare: declarerOf(koffi.load("libc.so.6")),
      declareInNode: declarerOf(koffi.load(null)),
      addressOf: (bytes) => koffi.address(bytes),
    })
  } catch (cause) {
    return err(reasonOf(cause).split("\n")[0] ?? "")
  }
}

const typeNames: Readonly<Record<NativeType, string>> = {
  int: "int",
  unsigned: "unsigned int",
  long: "long",
  size: "size_t",
  bytes: "void *",
}

/** A C `int` for calls that read or write one. Little-endian, like both supported platforms. */
export function int32(value: number): Buffer {
  const bytes = Buffer.alloc(4)
  bytes.writeInt32LE(value)
  return bytes
}
