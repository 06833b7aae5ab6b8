import { expect, it } from "vitest"
import { DiskGuard, type Medium } from "../../../../node-agent/host/spares/disk-guard.ts"
import { signature, signatureAt } from "../../../../node-agent/host/spares/disk-label.ts"
import { PlaceWriter, placeBytes, placeOf } from "../../../../node-agent/host/spares/disk-place.ts"

const size = 16 * 1024 * 1024

function emptyDisk(length = size): Medium & { readonly bytes: Buffer } {
  const bytes = Buffer.alloc(length)
  return {
    bytes,
    size: length,
    read: (from, count) => bytes.subarray(from, from + count),
    write: (at, data) => data.copy(bytes, at),
  }
}

/** A node that has opened the disk at `openedAt`. */
function nodeOn(disk: Medium, self = 1, openedAt = 0) {
  const guard = new DiskGuard({ cluster: "plant", self })
  const writer = new PlaceWriter(openedAt, guard.room)
  guard.accept(disk, openedAt)
  const write = (now = 0): void => {
    const place = Buffer.alloc(placeBytes)
    writer.add({ bytes: Buffer.alloc(1_000, 7), waits: false }, now)
    guard.write(disk, place.subarray(0, writer.encode(place)), now)
  }
  return { guard, write }
}

it.each([
  ["the header", 1_024, 1],
  ["the superblock of md", 4_096, 1],
  ["the label of ZFS", 16_384, 40],
  ["the node's frames", placeOf(1) + 100, 1],
  ["the unused end of the node's place", placeOf(40) + 9_000, 40],
])("[SL7] data in %s ends the writes at once, and reopening does not resume them", (_, at, self) => {
  const disk = emptyDisk()
  const { guard, write } = nodeOn(disk, self)
  write()
  disk.bytes.write("somebody else", at)
  const before = Buffer.from(disk.bytes)
  expect(write).toThrow("another program's data")
  expect(() => guard.accept(disk, 600_000)).toThrow("another program's data")
  expect(disk.bytes.equals(before)).toBe(true)
})

it.each([placeOf(9), 3_000_000, size - 3_000_000, size - 8_192])(
  "[SL7] data at %i is found by the patrol, and by a new agent",
  (at) => {
    const disk = emptyDisk()
    const { guard } = nodeOn(disk)
    disk.bytes.write("somebody else", at)
    expect(() => Array.from({ length: 64 }, () => guard.patrol(disk))).toThrow("another program's data")
    expect(() => nodeOn(disk)).toThrow("another program's data")
  },
)

it("[SL7] a disk that is discarded is not claimed again until an agent restarts", () => {
  const disk = emptyDisk()
  const { guard, write } = nodeOn(disk)
  write()
  disk.bytes.fill(0)
  expect(write).toThrow("it was erased")
  expect(() => guard.accept(disk, 2_000)).toThrow("it was erased")
  nodeOn(disk, 2)
  guard.accept(disk, 4_000)
  write(4_000)
})

it.each([size, 2_000_384])(
  "[SL7] a disk of 0.4.0 with %i bytes is signed, and is otherwise unchanged",
  (length) => {
    const disk = emptyDisk(length)
    disk.bytes.write("quorumbeat spare link, format 1\ncluster plant\n")
    // That release leaves arbitrary bytes after the frames.
    for (const id of [1, 2, 63]) new PlaceWriter(id).encode(disk.read(placeOf(id), placeBytes).fill(9))
    const expected = Buffer.from(disk.bytes)
    signature.copy(expected, signatureAt)
    const { write } = nodeOn(disk)
    expect(disk.bytes.equals(expected)).toBe(true)
    write()
  },
)

it("[SL7] the node whose place has the signature leaves it alone", () => {
  const disk = emptyDisk()
  const { write } = nodeOn(disk, 64)
  for (let frames = 0; frames < 30; frames += 1) write()
  expect(disk.read(signatureAt, signature.length).equals(signature)).toBe(true)
})

it("[SL7] of two clusters with one name, the newcomer yields until the other has left", () => {
  const disk = emptyDisk()
  const first = nodeOn(disk)
  first.write()
  const second = nodeOn(disk, 1, 60_000)
  second.write(60_000)
  first.write(60_500)
  expect(() => second.write(61_000)).toThrow("another cluster with the same name")
  for (let now = 62_000; now < 200_000; now += 2_000) {
    first.write(now)
    expect(() => second.guard.accept(disk, now)).toThrow("another cluster with the same name")
  }
  second.guard.accept(disk, 240_000)
  second.write(240_000)
})
