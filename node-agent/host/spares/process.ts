/**
 * The process of one spare link. It is separate because a disk may hang for minutes, and a process that is
 * waiting for a disk can be neither woken nor killed. It exits when the agent is gone.
 */

import { Socket } from "node:net"
import { reasonOf } from "../../../protocol/result.ts"
import { loadNative } from "../kernel/native.ts"
import { prepareRealtime } from "../kernel/realtime.ts"
import { DiskGuard } from "./disk-guard.ts"
import { encodeMessage, MessageReader, type SpareMessage, type SpareSetup } from "./messages.ts"
import { SerialPort } from "./serial-port.ts"
import { SharedDisk } from "./shared-disk.ts"

export interface SpareDevice {
  /** A frame without a slot can wait. */
  send(frame: Uint8Array, slot: number | undefined): void
  close(): void
  /** See `SpareReport`. */
  readonly accessTime?: number | undefined
}

export interface SpareDeviceOptions {
  readonly received: (frame: Uint8Array) => void
  /** Called when a queued frame gives way to a newer one. */
  readonly replaced?: (slot: number) => void
  /** Called when the device becomes unusable. */
  readonly failed: (reason: string) => void
}

/** Delay in ms before a failed device is reopened. */
const reopenAfter = 2_000

/** Interval in ms of the reports on a disk. They stop while it hangs, because its I/O blocks this process. */
const reportEvery = 1_000

export async function runSpareLink(setup: SpareSetup, descriptor: number): Promise<void> {
  // The agent needs its links until it has left the ring.
  for (const signal of ["SIGTERM", "SIGINT", "SIGHUP"] as const) process.on(signal, () => undefined)
  const library = await loadNative()
  const native = library.kind === "ok" ? library.value : `the C library cannot be called: ${library.error}`
  await prepareRealtime({ scheduling: setup.scheduling, processors: [], holdLatency: false }, native)
  const agent = new Socket({ fd: descriptor })
  const tell = (message: SpareMessage) => agent.write(encodeMessage(message))
  const guard = new DiskGuard(setup)
  let device: SpareDevice | undefined
  const failed = (reason: string): void => {
    device?.close()
    device = undefined
    tell({ kind: "report", report: { reason } })
    setTimeout(open, reopenAfter)
  }
  const open = (): void => {
    const options: SpareDeviceOptions = {
      received: (bytes) => tell({ kind: "frame", bytes, slot: undefined }),
      replaced: (slot) => tell({ kind: "replaced", slot }),
      failed: (reason) => device !== undefined && failed(reason),
    }
    try {
      if (setup.kind === "serial") device = new SerialPort(setup, options)
      else if (typeof native === "string") throw new Error(native)
      else device = new SharedDisk(setup, options, native, guard)
      tell({ kind: "report", report: { reason: "" } })
    } catch (cause) {
      failed(reasonOf(cause))
    }
  }
  const reader = new MessageReader((message) => {
    if (message.kind === "frame") device?.send(message.bytes, message.slot)
  })
  agent.on("data", (chunk: Buffer) => reader.push(chunk))
  agent.on("error", () => process.exit(0))
  agent.on("close", () => process.exit(0))
  if (setup.kind === "disk")
    setInterval(() => {
      if (device !== undefined)
        tell({ kind: "report", report: { reason: "", accessTime: device.accessTime } })
    }, reportEvery)
  open()
}
