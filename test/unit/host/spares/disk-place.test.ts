import { describe, expect, it } from "vitest"
import {
  areaBytes,
  blockBytes,
  lengthOf,
  PlaceReader,
  PlaceWriter,
  placeOf,
} from "../../../../node-agent/host/spares/disk-place.ts"

const frame = (text: string, waits = false) => ({ bytes: new Uint8Array(Buffer.from(text)), waits })
const texts = (frames: readonly { readonly bytes: Uint8Array }[]) =>
  frames.map(({ bytes }) => Buffer.from(bytes).toString())

/** A place on a disk, between a writer and its readers. */
function place() {
  const disk = Buffer.alloc(4 * blockBytes)
  const block = Buffer.alloc(4 * blockBytes)
  return {
    disk,
    write: (writer: PlaceWriter) => {
      const length = writer.encode(block)
      block.copy(disk, 0, 0, length)
      return length
    },
    read: (reader: PlaceReader) => texts(reader.take(disk.subarray(0, lengthOf(disk)))),
  }
}

describe("a place on a shared disk", () => {
  it("[SL7] each reader gets each frame once, in order, even if it polls late", () => {
    const { write, read } = place()
    const [writer, first, second] = [new PlaceWriter(1), new PlaceReader(), new PlaceReader()]
    writer.add(frame("old"), 0)
    write(writer)
    expect([read(first), read(second)]).toEqual([[], []])
    writer.add(frame("a"), 1)
    write(writer)
    expect(read(first)).toEqual(["a"])
    writer.add(frame("b", true), 2)
    writer.add(frame("c"), 3)
    write(writer)
    expect([read(first), read(first), read(second)]).toEqual([["b", "c"], [], ["a", "b", "c"]])
  })

  it("[SL7] frames of a writer that was started again are new, whatever their numbers", () => {
    const { write, read } = place()
    const reader = new PlaceReader()
    const previous = new PlaceWriter(1)
    for (let count = 0; count < 5; count += 1) previous.add(frame(`${count}`), count)
    write(previous)
    read(reader)
    const next = new PlaceWriter(2)
    next.add(frame("again"), 0)
    write(next)
    expect(read(reader)).toEqual(["again"])
  })

  it("[SL7] a place that is being written gives nothing until it is whole", () => {
    const { write, read, disk } = place()
    const [writer, reader] = [new PlaceWriter(1), new PlaceReader()]
    write(writer)
    read(reader)
    for (let count = 0; count < 10; count += 1) writer.add(frame(`${count}`.repeat(1_000)), count)
    const length = write(writer)
    expect(length).toBe(3 * blockBytes)
    const whole = Buffer.from(disk)
    disk.fill(0, 2 * blockBytes)
    expect(read(reader)).toEqual([])
    whole.copy(disk)
    expect(read(reader)).toHaveLength(10)
  })

  it("[SL7] keeps what others may not have read, within its size", () => {
    const writer = new PlaceWriter(1)
    const block = Buffer.alloc(4 * blockBytes)
    for (let count = 0; count < 100; count += 1) writer.add(frame("x".repeat(1_200)), count)
    expect(writer.encode(block)).toBe(4 * blockBytes)
    writer.add(frame("later"), 5_000)
    expect(writer.encode(block)).toBe(blockBytes)
  })

  it("[SL7] places do not overlap, and nodes whose ids differ by 64 share one", () => {
    const places = Array.from({ length: 64 }, (_, index) => placeOf(index + 1)).toSorted((a, b) => a - b)
    places.forEach((at, index) => {
      expect(at).toBe(blockBytes + index * 4 * blockBytes)
    })
    expect(areaBytes).toBe(65 * 4 * blockBytes - 3 * blockBytes)
    expect(placeOf(65)).toBe(placeOf(1))
  })

  it("[SL7] anything else on the disk is no place", () => {
    expect(lengthOf(Buffer.alloc(blockBytes))).toBe(0)
    expect(lengthOf(Buffer.alloc(blockBytes, 0xff))).toBe(0)
    const { write, disk } = place()
    write(new PlaceWriter(1))
    for (let at = 0; at < 24; at += 1) {
      const damaged = Buffer.from(disk)
      damaged[at] = (damaged[at] ?? 0) ^ 0x55
      expect(() => new PlaceReader().take(damaged)).not.toThrow()
    }
  })
})
