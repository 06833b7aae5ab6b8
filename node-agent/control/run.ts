/** The life of the control process: its socket to the real-time process, its signals and its exit. */
import { Socket } from "node:net"
import { setTimeout as sleep } from "node:timers/promises"
import { loadNative } from "../host/kernel/native.ts"
import { lockMappedFiles } from "../host/kernel/realtime.ts"
import { ActiveConfiguration } from "./active-configuration.ts"
import { Control } from "./control.ts"
import { watchFirewall } from "./firewall/watch.ts"
import { LineReader } from "./line-reader.ts"
import type { FromControl, ToControl } from "./messages.ts"
import { takeNormalPriority } from "./normal-limits.ts"
import { UrgentFirst } from "./services/urgent-first.ts"

/** Time in ms to answer the command that ends the cluster. */
const answerTime = 50

/** Runs until the socket on `descriptor` closes, then stops the services and exits. */
export function runControl(descriptor: number): void {
  takeNormalPriority()
  // The real-time process decides when to exit. Signals to the whole process group (Ctrl-C, a service
  // manager) are meant for that process.
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"] as const) process.on(signal, () => undefined)
  const socket = new Socket({ fd: descriptor, readable: true, writable: true, allowHalfOpen: true })
  const send = (message: FromControl): void => {
    if (socket.writable) socket.write(`${JSON.stringify(message)}\n`)
  }
  let control: Control | undefined
  let keepsServices = false
  const inbox = new UrgentFirst((message) => {
    if (message.kind === "setup") {
      control = new Control(message.setup, new ActiveConfiguration(message.setup), send)
      void control.connect().then(() => watchFirewall((event) => send({ kind: "event", event })))
      void keepProgramInMemory()
    } else if (message.kind === "keep-services") keepsServices = true
    else control?.received(message)
  })
  const reader = new LineReader<ToControl>((message) => inbox.push(message))
  socket.on("data", (chunk: Buffer) => reader.push(chunk))
  const closed = new Promise<void>((resolve) => {
    for (const event of ["end", "close", "error"]) socket.on(event, () => resolve())
  }).then(() => inbox.flush())
  void closed
    .then(() => (keepsServices ? sleep(answerTime) : control?.shutDown()))
    .then(() => process.exit(0))
}

/**
 * A machine that is short of memory evicts program code, and reads it from the disk again at each use.
 * This process would then miss its heartbeats and be replaced, which needs even more memory.
 */
async function keepProgramInMemory(): Promise<void> {
  const native = await loadNative()
  if (native.kind === "ok") lockMappedFiles(native.value)
}
