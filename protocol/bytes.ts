/**
 * Reads and writes fixed binary layouts: big-endian integers, printable ASCII and byte strings.
 *
 * - The reader never throws. It keeps the first fault, gives a harmless zero for every later read, and
 *   `finish` returns the fault.
 * - The writer asserts its input, because that input comes from this program.
 * - Written by hand, because a frame then takes less than half a microsecond, and 4 to 7 with generic codecs
 *   (measured).
 * - No DataView, because creating one moves a short array out of the heap, which costs more than reading
 *   through it.
 */
import { assert, broken } from "./assert.ts"
import { err, ok, type Result } from "./result.ts"

/**
 * Why bytes could not be read. Only input causes this error. Nothing has changed; the caller drops the input
 * and counts it. `at` is the offset of the faulty field.
 */
export interface ParseFault {
  readonly kind:
    | "truncated"
    | "trailing-bytes"
    | "unknown-kind"
    /** A number, a count or a length beyond its bound. */
    | "out-of-range"
    | "not-ascii"
    /** A duplicate entry in a list that is a set. */
    | "duplicate"
  readonly at: number
}

const pow32 = 0x1_0000_0000
export const u16Max = 0xffff
export const u32Max = 0xffff_ffff
/** For counters that grow for years: more than 10^14 steps, and still exact in a double. */
export const u48Max = 0xffff_ffff_ffff

/** Printable ASCII has no control characters, so a log line or a shell shows what was sent. */
const isPrintable = (code: number): boolean => code >= 0x20 && code <= 0x7e

export class ByteReader {
  readonly #bytes: Uint8Array
  readonly #end: number
  #at = 0
  #fault: ParseFault | undefined

  /** Reads up to `end`, which may be before the end of `bytes`. */
  constructor(bytes: Uint8Array, end = bytes.length) {
    this.#bytes = bytes
    this.#end = Math.min(end, bytes.length)
  }

  /** Offset of the next byte. */
  get at(): number {
    return this.#at
  }

  get failed(): boolean {
    return this.#fault !== undefined
  }

  u8(): number {
    const at = this.#take(1)
    return at === undefined ? 0 : (this.#bytes[at] ?? 0)
  }

  u16(): number {
    return this.#number(2)
  }

  u32(): number {
    return this.#number(4)
  }

  i32(): number {
    return this.#number(4) | 0
  }

  u48(): number {
    return this.#number(6)
  }

  /** A copy, because the caller may reuse the buffer. */
  bytes(length: number): Uint8Array {
    const at = this.#take(length)
    return at === undefined ? new Uint8Array(0) : this.#bytes.slice(at, at + length)
  }

  ascii(length: number): string {
    const at = this.#take(length)
    if (at === undefined) return ""
    const codes: number[] = []
    for (let i = at; i < at + length; i += 1) {
      const code = this.#bytes[i] ?? 0
      if (!isPrintable(code)) {
        this.refuse("not-ascii")
        return ""
      }
      codes.push(code)
    }
    return String.fromCharCode(...codes)
  }

  /** Whether the next bytes are these. */
  matches(expected: Uint8Array): boolean {
    const at = this.#take(expected.length)
    if (at === undefined) return false
    for (let i = 0; i < expected.length; i += 1) if (this.#bytes[at + i] !== expected[i]) return false
    return true
  }

  /** `value`, or 0 and a fault if it lies outside `min`..`max`. */
  within(value: number, min: number, max: number): number {
    if (value >= min && value <= max) return value
    this.refuse("out-of-range")
    return 0
  }

  /** Records a fault that only the caller can detect. The first fault is kept. */
  refuse(kind: ParseFault["kind"]): void {
    this.#fault ??= { kind, at: this.#at }
  }

  /** Returns `value` if all reads succeeded and no bytes are left over. */
  finish<T>(value: T): Result<T, ParseFault> {
    if (this.#at < this.#end) this.refuse("trailing-bytes")
    return this.#fault === undefined ? ok(value) : err(this.#fault)
  }

  #number(length: number): number {
    const at = this.#take(length)
    if (at === undefined) return 0
    let value = 0
    for (let i = at; i < at + length; i += 1) value = value * 0x100 + (this.#bytes[i] ?? 0)
    return value
  }

  #take(length: number): number | undefined {
    if (this.#fault !== undefined) return undefined
    const start = this.#at
    if (length > this.#end - start) {
      this.refuse("truncated")
      return undefined
    }
    this.#at = start + length
    return start
  }
}

/** Most frames are short. The writer takes more of its capacity only when needed. */
const firstBytes = 256

/**
 * The buffer of the last finished writer. The next writer reuses it, because allocating costs more than
 * writing.
 */
let spare: Uint8Array | undefined

export class ByteWriter {
  #capacity: number
  #bytes: Uint8Array
  #at = 0

  /** Writing more than `capacity` bytes is a broken invariant. */
  constructor(capacity: number) {
    this.#capacity = capacity
    this.#bytes = spare ?? new Uint8Array(firstBytes)
    spare = undefined
  }

  get length(): number {
    return this.#at
  }

  u8(value: number): void {
    assertInteger(value, 0, 0xff)
    const start = this.#advance(1)
    this.#bytes[start] = value
  }

  u16(value: number): void {
    assertInteger(value, 0, u16Max)
    const start = this.#advance(2)
    this.#bytes[start] = value >>> 8
    this.#bytes[start + 1] = value
  }

  u32(value: number): void {
    assertInteger(value, 0, u32Max)
    this.#word(value)
  }

  i32(value: number): void {
    assertInteger(value, -0x8000_0000, 0x7fff_ffff)
    this.#word(value)
  }

  u48(value: number): void {
    assertInteger(value, 0, u48Max)
    this.u16(Math.floor(value / pow32))
    this.#word(value % pow32)
  }

  bytes(value: Uint8Array): void {
    const start = this.#advance(value.length)
    this.#bytes.set(value, start)
  }

  ascii(text: string): void {
    const start = this.#advance(text.length)
    for (let i = 0; i < text.length; i += 1) {
      const code = text.charCodeAt(i)
      assert(isPrintable(code), "texts on the wire are printable ASCII")
      this.#bytes[start + i] = code
    }
  }

  /**
   * Returns a copy of what was written. Nothing can be written afterwards, because the next writer gets the
   * buffer.
   */
  finish(): Uint8Array {
    assert(this.#capacity >= this.#at, "a writer finishes once")
    const written = room(this.#at)
    written.set(this.#bytes.subarray(0, this.#at))
    spare = this.#bytes
    this.#bytes = written
    this.#capacity = -1
    return written
  }

  #word(value: number): void {
    const start = this.#advance(4)
    this.#bytes[start] = value >>> 24
    this.#bytes[start + 1] = value >>> 16
    this.#bytes[start + 2] = value >>> 8
    this.#bytes[start + 3] = value
  }

  #advance(length: number): number {
    const start = this.#at
    if (length > this.#capacity - start) broken("written bytes fit the capacity")
    this.#at = start + length
    if (this.#at > this.#bytes.length) this.#growTo(this.#at)
    return start
  }

  #growTo(length: number): void {
    const grown = new Uint8Array(Math.max(length, 2 * this.#bytes.length))
    grown.set(this.#bytes)
    this.#bytes = grown
  }
}

export function assertInteger(value: number, min: number, max: number): void {
  if (!Number.isInteger(value)) broken("numbers on the wire are whole")
  if (value < min || value > max) broken("numbers on the wire stay inside their field")
}

export function sameBytes(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false
  for (let i = 0; i < a.length; i += 1) if (a[i] !== b[i]) return false
  return true
}

export function joinBytes(...parts: readonly Uint8Array[]): Uint8Array {
  let length = 0
  for (const part of parts) length += part.length
  const joined = room(length)
  let at = 0
  for (const part of parts) {
    joined.set(part, at)
    at += part.length
  }
  return joined
}

/** Size of the slab that small byte arrays share. */
const sharedBytes = 8192
let shared = new Uint8Array(sharedBytes)
let used = 0

/**
 * Allocates zeroed bytes. Small arrays share an allocation, because V8 takes three times as long to allocate
 * a datagram as to fill it (measured).
 */
export function room(length: number): Uint8Array {
  if (length > sharedBytes / 4) return new Uint8Array(length)
  if (used + length > sharedBytes) {
    shared = new Uint8Array(sharedBytes)
    used = 0
  }
  used += length
  return shared.subarray(used - length, used)
}

const hexDigits = "0123456789abcdef"

export function toHex(bytes: Uint8Array): string {
  let text = ""
  for (const byte of bytes) text += `${hexDigits.charAt(byte >> 4)}${hexDigits.charAt(byte & 15)}`
  return text
}

/** Reads exactly eight lower-case hex digits. Asserts the form. */
export function fromHex8(text: string): number {
  assert(/^[0-9a-f]{8}$/.test(text), "a short identifier is eight lower-case hex digits")
  return Number.parseInt(text, 16)
}

export function toHex8(value: number): string {
  return value.toString(16).padStart(8, "0")
}

export function fnv1a(text: string): number {
  let hash = 0x811c9dc5
  for (let at = 0; at < text.length; at += 1) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193)
  return hash >>> 0
}
