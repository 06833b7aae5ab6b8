/**
 * Buffers steps until their lines are needed. Even an idle agent constantly exchanges datagrams and renews
 * leases. Such steps are stored in binary, which takes a fraction of the time and space of a line of JSON.
 */
import { assert } from "../../../protocol/assert.ts"
import { type Instant, instant, type NodeId, nodeId, type ServiceName } from "../../../protocol/units.ts"
import type { NodeEffect } from "../../core/step/effects.ts"
import type { LinkId, NodeEvent } from "../../core/step/events.ts"
import { stepLine } from "./step-line.ts"

/** Only this many bytes of a datagram are stored: its cleartext header. */
export const keptHeaderBytes = 32

export interface LoggedStep {
  readonly at: Instant
  readonly event: NodeEvent
  /** In a record that was read back, datagrams hold only their header; the rest is zero. */
  readonly effects: readonly NodeEffect[]
  /** Results of the attempts to decrypt the event's datagram. */
  readonly opened: readonly (Uint8Array | undefined)[]
  /** The plaintext of the bodies that were sealed for sending. */
  readonly sealed: readonly Uint8Array[]
}

/** A step that involves only datagrams and renewals, as most steps do. */
interface PlainStep extends LoggedStep {
  readonly event: NodeEvent & { readonly kind: "datagram-received" | "deadline-reached" }
  readonly effects: readonly (Sending | Renewal)[]
}

type Sending = NodeEffect & { readonly kind: "send" }
type Renewal = NodeEffect & { readonly kind: "write-lease"; readonly deadline: Instant }

/** The part of a renewal that stays the same during an activation. It is stored once. */
interface Holder {
  readonly service: ServiceName
  readonly epoch: string
}

const plain = 1
const text = 2
/** The first byte of an effect. */
const sending = 1
const renewal = 2
/** The link number that encodes `"wan"`. */
const wan = 0xff
const noSlot = 0xff
/** Stored instead of the length of a body that could not be decrypted. */
const unopened = 0xffff
/** The largest count. A count takes one byte, and a length takes two. */
const most = 0xff

export class StepLog {
  readonly #bytes: Buffer
  readonly #view: DataView
  #length = 0
  #holders: Holder[] = []
  /** The index of each service's latest entry in `#holders`. */
  readonly #latestHolder = new Map<ServiceName, number>()

  constructor(bytes: number) {
    this.#bytes = Buffer.alloc(bytes)
    this.#view = new DataView(this.#bytes.buffer, this.#bytes.byteOffset, bytes)
  }

  /** Number of free bytes. */
  get room(): number {
    return this.#bytes.length - this.#length
  }

  clear(): void {
    this.#length = 0
    this.#holders = []
    this.#latestHolder.clear()
  }

  /** Returns false and adds nothing if there is no room for the step. */
  add(node: NodeId, step: LoggedStep): boolean {
    if (isPlain(step)) {
      if (sizeOf(step) > this.room) return false
      this.#addPlain(step)
      return true
    }
    const line = Buffer.from(lineOf(node, step))
    if (5 + line.length > this.room) return false
    this.#byte(text)
    this.#view.setUint32(this.#length, line.length)
    this.#length += 4
    this.#copy(line)
    return true
  }

  #addPlain({ at, event, effects, opened, sealed }: PlainStep): void {
    this.#byte(plain)
    this.#instant(at)
    this.#byte(event.kind === "datagram-received" ? 1 : 0)
    if (event.kind === "datagram-received") this.#datagram(event)
    this.#byte(effects.length)
    for (const effect of effects) {
      if (effect.kind === "send") this.#sending(effect)
      else this.#renewal(effect)
    }
    this.#byte(opened.length)
    for (const body of opened) {
      if (body === undefined) this.#short(unopened)
      else this.#body(body)
    }
    this.#byte(sealed.length)
    for (const body of sealed) this.#body(body)
  }

  #sending(effect: Sending): void {
    this.#byte(sending)
    this.#short(effect.to)
    this.#byte(effect.slot ?? noSlot)
    this.#datagram(effect)
  }

  #renewal({ service, epoch, deadline }: Renewal): void {
    let index = this.#latestHolder.get(service)
    if (index === undefined || this.#holders[index]?.epoch !== epoch) {
      index = this.#holders.push({ service, epoch }) - 1
      this.#latestHolder.set(service, index)
    }
    this.#byte(renewal)
    this.#view.setUint32(this.#length, index)
    this.#length += 4
    this.#instant(deadline)
  }

  #instant(at: Instant): void {
    this.#view.setFloat64(this.#length, at)
    this.#length += 8
  }

  #datagram({ link, bytes }: { readonly link: LinkId; readonly bytes: Uint8Array }): void {
    this.#byte(link === "wan" ? wan : link)
    this.#short(bytes.length)
    this.#copy(bytes.length > keptHeaderBytes ? bytes.subarray(0, keptHeaderBytes) : bytes)
  }

  #body(body: Uint8Array): void {
    this.#short(body.length)
    this.#copy(body)
  }

  #byte(value: number): void {
    this.#bytes[this.#length] = value
    this.#length += 1
  }

  #short(value: number): void {
    this.#view.setUint16(this.#length, value)
    this.#length += 2
  }

  #copy(bytes: Uint8Array): void {
    this.#bytes.set(bytes, this.#length)
    this.#length += bytes.length
  }

  /** The lines of all steps so far, oldest first, in lazily generated chunks. */
  lines(node: NodeId): Iterable<Buffer> {
    return linesIn(new Reader(Buffer.from(this.#bytes.subarray(0, this.#length)), this.#holders), node)
  }
}

/** Steps formatted per chunk. The agent has about a millisecond for that between two datagrams. */
const stepsOfPart = 50

function* linesIn(reader: Reader, node: NodeId): Iterable<Buffer> {
  while (!reader.isAtEnd) {
    const lines: string[] = []
    while (!reader.isAtEnd && lines.length < stepsOfPart)
      lines.push(`${reader.isText() ? reader.text() : lineOf(node, reader.step())}\n`)
    yield Buffer.from(lines.join(""))
  }
}

/** An upper bound on the size in bytes. */
function sizeOf({ effects, opened, sealed }: PlainStep): number {
  const datagram = 3 + keptHeaderBytes
  let size = 13 + datagram + effects.length * (4 + datagram)
  for (const body of opened) size += 2 + (body?.length ?? 0)
  for (const body of sealed) size += 2 + body.length
  return size
}

function isPlain(step: LoggedStep): step is PlainStep {
  const { event, effects, opened, sealed } = step
  if (event.kind !== "datagram-received" && event.kind !== "deadline-reached") return false
  if (event.kind === "datagram-received" && event.address !== undefined) return false
  return Math.max(effects.length, opened.length, sealed.length) <= most && effects.every(isRoutine)
}

export function isRoutine(effect: NodeEffect): boolean {
  return effect.kind === "send" || (effect.kind === "write-lease" && effect.deadline !== undefined)
}

class Reader {
  readonly #bytes: Buffer
  readonly #view: DataView
  readonly #holders: readonly Holder[]
  #at = 0

  constructor(bytes: Buffer, holders: readonly Holder[]) {
    this.#holders = holders
    this.#bytes = bytes
    this.#view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
  }

  get isAtEnd(): boolean {
    return this.#at >= this.#bytes.length
  }

  isText(): boolean {
    return this.#byte() === text
  }

  text(): string {
    const length = this.#view.getUint32(this.#at)
    this.#at += 4
    return this.#take(length).toString()
  }

  step(): LoggedStep {
    const at = this.#instant()
    const event: NodeEvent =
      this.#byte() === 1 ? { kind: "datagram-received", ...this.#datagram() } : { kind: "deadline-reached" }
    const effects = this.#list(() => (this.#byte() === sending ? this.#sending() : this.#renewal()))
    return {
      at,
      event,
      effects,
      opened: this.#list(() => this.#body()),
      sealed: this.#list(() => this.#sealed()),
    }
  }

  #sending(): Sending {
    const to = nodeId(this.#short())
    const slot = this.#byte()
    return { kind: "send", to, ...this.#datagram(), ...(slot === noSlot ? {} : { slot }) }
  }

  #renewal(): Renewal {
    const holder = this.#holders[this.#view.getUint32(this.#at)]
    assert(holder !== undefined, "a stored renewal has a holder")
    this.#at += 4
    return { kind: "write-lease", ...holder, deadline: this.#instant() }
  }

  #instant(): Instant {
    this.#at += 8
    return instant(this.#view.getFloat64(this.#at - 8))
  }

  #list<Each>(read: () => Each): readonly Each[] {
    return Array.from({ length: this.#byte() }, read)
  }

  /** The bytes after the header are zero. */
  #datagram(): { readonly link: LinkId; readonly bytes: Uint8Array } {
    const link = this.#byte()
    const bytes = new Uint8Array(this.#short())
    bytes.set(this.#take(Math.min(bytes.length, keptHeaderBytes)))
    return { link: link === wan ? "wan" : link, bytes }
  }

  #body(): Uint8Array | undefined {
    const length = this.#short()
    return length === unopened ? undefined : this.#take(length)
  }

  #sealed(): Uint8Array {
    return this.#take(this.#short())
  }

  #byte(): number {
    this.#at += 1
    return this.#view.getUint8(this.#at - 1)
  }

  #short(): number {
    this.#at += 2
    return this.#view.getUint16(this.#at - 2)
  }

  #take(length: number): Buffer {
    this.#at += length
    return this.#bytes.subarray(this.#at - length, this.#at)
  }
}

function lineOf(node: NodeId, { at, event, effects, opened, sealed }: LoggedStep): string {
  const datagrams = [event, ...effects].flatMap((each) => ("bytes" in each ? [each.bytes] : []))
  return stepLine(node, event, effects, at, {
    at,
    headers: datagrams.map((bytes) => base64(bytes.subarray(0, keptHeaderBytes))),
    opened: opened.map((body) => (body === undefined ? null : base64(body))),
    sealed: sealed.map(base64),
  })
}

function base64(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString("base64")
}
