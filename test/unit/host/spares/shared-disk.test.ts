import { closeSync, openSync, readFileSync, truncateSync, writeFileSync, writeSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { describe, expect, it, vi } from "vitest"
import { loadNative } from "../../../../node-agent/host/kernel/native.ts"
import { DiskGuard } from "../../../../node-agent/host/spares/disk-guard.ts"
import { SharedDisk } from "../../../../node-agent/host/spares/shared-disk.ts"
import { accepted } from "../../../support/config-builder.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

const size = 16 * 1024 * 1024
const native = accepted(await loadNative())

function emptyDisk(): string {
  const path = join(temporaryDirectory(), "disk")
  writeFileSync(path, "")
  truncateSync(path, size)
  return path
}

function open(
  device: string,
  self: number,
  cluster = "plant",
  received = (_frame: string): unknown => undefined,
) {
  const setup = { kind: "disk", baud: 0, scheduling: "none", device, self, cluster } as const
  const options = {
    received: (bytes: Uint8Array) => received(Buffer.from(bytes).toString("latin1", 16)),
    failed: (reason: string) => received(`failed: ${reason}`),
  }
  return new SharedDisk(
    { ...setup, peers: [1, 2, 3].filter((id) => id !== self) },
    options,
    native,
    new DiskGuard(setup),
  )
}

/** A datagram as far as the disk looks into it. */
function frameTo(receiver: number, text: string): Uint8Array {
  const bytes = Buffer.alloc(16 + text.length)
  bytes.writeUInt16BE(receiver, 14)
  bytes.write(text, 16)
  return bytes
}

function put(device: string, at: number, text: string): void {
  const file = openSync(device, "r+")
  writeSync(file, text, at)
  closeSync(file)
}

describe("a shared disk", () => {
  it("[SL7] carries frames to the node that they are for", async () => {
    const device = emptyDisk()
    const arrived: string[][] = [[], [], []]
    const disks = arrived.map((frames, index) =>
      open(device, index + 1, "plant", (frame) => frames.push(frame)),
    )
    // All have looked once before the first frame comes.
    await sleep(100)
    for (const text of ["one", "two"]) disks[0]?.send(frameTo(2, text), 1)
    await vi.waitFor(() => expect(arrived).toEqual([[], ["one", "two"], []]), { timeout: 5_000 })
    for (const each of disks) each.close()
  })

  it.each([
    ["at its beginning", 0],
    ["behind the places", 2_000_000],
    ["at its end", size - 3],
  ])("[SL7] that has data %s is never written to", (_, at) => {
    const device = emptyDisk()
    put(device, at, "abc")
    const before = readFileSync(device)
    expect(() => open(device, 1)).toThrow(/data/)
    expect(readFileSync(device).equals(before)).toBe(true)
  })

  it("[SL7] of another cluster is left to it", () => {
    const device = emptyDisk()
    open(device, 1).close()
    expect(() => open(device, 1, "other")).toThrow("it belongs to cluster plant")
    open(device, 2).close()
  })

  it("[SL7] that another writer takes meanwhile is not written to any more", async () => {
    const device = emptyDisk()
    const reason = await new Promise<string>((resolve) => {
      const disk = open(device, 1, "plant", (text) => {
        disk.close()
        resolve(text)
      })
      put(device, 0, "a file system")
      setTimeout(() => disk.send(frameTo(2, "x"), 1), 1_100)
    })
    expect(reason).toMatch(/^failed: it contains another program's data/)
  })

  it("[SL7] that is too small is refused", () => {
    const device = emptyDisk()
    truncateSync(device, 4_096)
    expect(() => open(device, 1)).toThrow(/it is too small: 4096 bytes, expected at least \d+/)
  })
})
