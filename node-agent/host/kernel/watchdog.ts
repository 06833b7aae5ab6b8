/**
 * The machine's watchdog timer (SPEC WD). The core decides when to open, feed and close it.
 *
 * Once the device is open, it resets the machine unless it is fed. Only writing `V` before closing it stops
 * that.
 *
 * Feeding is a write on Node's thread pool, because some drivers are slow (for example IPMI) and the ring
 * must not wait. If a write is still running when the next one is due, the next one is skipped. If a write
 * hangs, the device fires, which is the intended result.
 */

import { close, constants, openSync, write, writeSync } from "node:fs"
import type { WatchdogConfig } from "../../../protocol/configuration/cluster.ts"
import { attempt, codeOf, reasonOf } from "../../../protocol/result.ts"
import type { Millis } from "../../../protocol/units.ts"
import type { NodeEffect } from "../../core/step/effects.ts"
import type { NodeEvent } from "../../core/step/events.ts"
import type { WatchdogReport } from "../../status/report/host-status.ts"
import { int32, type Native } from "./native.ts"
import { described, lacksWatchdog, loadSoftdog } from "./watchdog-device.ts"

export interface WatchdogOptions {
  readonly native: Native | undefined
  /** Returns this machine's watchdog settings from the active configuration. */
  readonly configured: () => WatchdogConfig | undefined
  readonly deliver: (event: NodeEvent & { readonly kind: `watchdog-${string}` }) => void
  /** The sysfs directory that describes the watchdogs. */
  readonly descriptions?: string
}

/** `_IOR` and `_IOWR` values of linux/watchdog.h, the same on x64 and arm64. */
const getSupport = 0x8028_5700
const getBootStatus = 0x8004_5702
const setOptions = 0x8004_5704
const keepAlive = 0x8004_5705
const setTimeoutRequest = 0xc004_5706
const getTimeout = 0x8004_5707
const magicCloseOption = 0x0100
const disableCard = 1
const enableCard = 2
const cardReset = 0x0020
/** `struct watchdog_info`: options, firmware version, 32 bytes of name. */
const supportBytes = 40
const identityOffset = 8
const softdogIdentity = "Software Watchdog"

const feedByte = Buffer.from("\0")
const magicByte = Buffer.from("V")

export class Watchdog {
  readonly #options: WatchdogOptions
  #descriptor: number | undefined
  #feeding = false
  #isLoading = false
  #pause: "wanted" | "done" | undefined
  #whenFed: (() => void) | undefined
  #report: WatchdogReport

  constructor(options: WatchdogOptions) {
    this.#options = options
    this.#report = this.#closed(options.configured()?.device ?? "")
  }

  /** Undefined if this node has no watchdog in its configuration. */
  get report(): WatchdogReport | undefined {
    if (this.#descriptor !== undefined) return this.#report
    const device = this.#options.configured()?.device
    if (device === undefined) return undefined
    return device === this.#report.device ? this.#report : this.#closed(device)
  }

  #closed(device: string): WatchdogReport {
    return {
      device,
      state: "closed",
      kind: "unknown",
      identity: "",
      timeout_s: undefined,
      nowayout: described(device, "nowayout", this.#options.descriptions) === "1",
      caused_last_boot: false,
      feeds: 0,
      reason: "",
    }
  }

  carryOut(effect: NodeEffect & { readonly kind: `${"arm" | "set" | "pause" | "resume"}-watchdog` }): void {
    if (effect.kind === "set-watchdog") this.setTimeout(effect.timeout, effect.former)
    else if (effect.kind === "pause-watchdog") this.#pauseTimer()
    else if (effect.kind === "resume-watchdog") this.#resumeTimer()
    else if (lacksWatchdog(this.#options.configured()?.device)) void this.#armSoftdog()
    else this.arm()
  }

  async #armSoftdog(): Promise<void> {
    this.#isLoading = true
    const problem = await loadSoftdog()
    // Otherwise the node has left meanwhile.
    if (this.#isLoading) this.arm(problem)
    this.#isLoading = false
  }

  /**
   * Opens the device, which starts it, and sets its timeout. After an error the device is stopped and closed.
   * `problem` is a known reason why it cannot be opened.
   */
  arm(problem?: string): void {
    const configured = this.#options.configured()
    if (this.#descriptor !== undefined) return
    if (configured === undefined)
      return this.#options.deliver({ kind: "watchdog-failed", reason: "it is no longer configured" })
    this.#report = { ...this.#closed(configured.device), feeds: this.#report.feeds }
    this.#pause = undefined
    try {
      if (problem !== undefined) throw new Error(problem)
      this.#open(configured)
    } catch (cause) {
      const reason = failureOf(cause)
      const descriptor = this.#descriptor
      this.#descriptor = undefined
      if (descriptor !== undefined) this.#closeSafely(descriptor)
      this.#report = { ...this.#report, state: "failed", reason }
      this.#options.deliver({ kind: "watchdog-failed", reason })
      return
    }
    this.#noteArmed(configured.timeout)
  }

  /** The device stays open, so that no other program takes it. Some drivers restart on a write in flight. */
  #pauseTimer(): void {
    const descriptor = this.#descriptor
    this.#pause = "wanted"
    if (descriptor === undefined || this.#feeding) return
    try {
      this.#ask(descriptor, setOptions, int32(disableCard))
      this.#pause = "done"
      this.#report = { ...this.#report, state: "paused" }
    } catch (cause) {
      this.#pause = undefined
      this.#report = { ...this.#report, reason: `it cannot be paused: ${reasonOf(cause)}` }
    }
  }

  #resumeTimer(): void {
    const descriptor = this.#descriptor
    if (descriptor === undefined) return
    const isStopped = this.#pause === "done"
    // Feeding goes on from here, because the timer may be running even if a call fails.
    this.#pause = undefined
    try {
      if (isStopped || this.#report.state === "failed") this.#ask(descriptor, setOptions, int32(enableCard))
      if (isStopped) this.#ask(descriptor, keepAlive, int32(0))
    } catch (cause) {
      const reason = `it cannot be resumed: ${reasonOf(cause)}`
      this.#report = { ...this.#report, state: "failed", reason }
      return this.#options.deliver({ kind: "watchdog-failed", reason })
    }
    this.#report = { ...this.#report, state: "armed", reason: "" }
    this.#options.deliver({ kind: "watchdog-resumed" })
  }

  /** Changes the timeout of the armed device, which also feeds it. After an error the old timeout remains. */
  setTimeout(timeout: Millis, previous: Millis): void {
    const descriptor = this.#descriptor
    if (descriptor === undefined) return
    try {
      this.#setTimeout(descriptor, timeout)
    } catch (cause) {
      const reason = `its timeout stays ${previous / 1000} s: ${failureOf(cause)}`
      this.#restoreTimeout(descriptor, previous)
      this.#report = { ...this.#report, reason }
      this.#options.deliver({ kind: "watchdog-failed", reason })
      return
    }
    this.#noteArmed(timeout)
  }

  #restoreTimeout(descriptor: number, previous: Millis): void {
    // If the driver cannot change the timeout of an armed device, the old timeout still applies.
    attempt(() => this.#setTimeout(descriptor, previous))
  }

  #noteArmed(timeout: Millis): void {
    this.#report = { ...this.#report, state: "armed", reason: "" }
    this.#options.deliver({ kind: "watchdog-armed", software: this.#report.kind === "software", timeout })
  }

  #open({ device, timeout }: WatchdogConfig): void {
    this.#checkTimeout(timeout)
    const descriptor = openSync(device, constants.O_WRONLY)
    this.#descriptor = descriptor
    const support = this.#ask(descriptor, getSupport, Buffer.alloc(supportBytes))
    const identity = support.toString("latin1", identityOffset).split("\0")[0] ?? ""
    const kind = identity === softdogIdentity ? "software" : "hardware"
    const bootStatus = this.#ask(descriptor, getBootStatus, Buffer.alloc(4)).readUInt32LE()
    this.#report = {
      ...this.#report,
      identity,
      kind,
      caused_last_boot: (bootStatus & cardReset) !== 0,
    }
    if ((support.readUInt32LE() & magicCloseOption) === 0)
      throw new Error(
        "its driver stops the watchdog when the device is closed, so it would not notice a killed agent",
      )
    this.#setTimeout(descriptor, timeout)
  }

  #checkTimeout(timeout: Millis): void {
    if (this.#options.native === undefined)
      throw new Error("its timeout cannot be set: the C library cannot be called")
    const longest = Number(described(this.#report.device, "max_timeout", this.#options.descriptions) ?? 0)
    if (longest > 0 && timeout > longest * 1000)
      throw new Error(`the device allows a timeout of ${longest} s at most, not ${timeout / 1000} s`)
  }

  #setTimeout(descriptor: number, wanted: Millis): void {
    this.#checkTimeout(wanted)
    this.#ask(descriptor, setTimeoutRequest, int32(wanted / 1000))
    const timeout = this.#ask(descriptor, getTimeout, int32(0)).readInt32LE()
    this.#report = { ...this.#report, timeout_s: timeout }
    // Other nodes rely on the configured timeout. A longer one makes the watchdog useless as fencing; one
    // less than half as long would reset healthy machines.
    if (timeout * 1000 > wanted || timeout * 1000 < wanted / 2)
      throw new Error(`its timeout is ${timeout} s instead of ${wanted / 1000} s`)
  }

  #ask(descriptor: number, request: number, bytes: Buffer): Buffer {
    this.#options.native?.declare("ioctl", "int", ["int", "size", "bytes"])(descriptor, request, bytes)
    return bytes
  }

  /** The last step of a completed cycle. Returns immediately. */
  feed(): void {
    const descriptor = this.#descriptor
    if (descriptor === undefined || this.#feeding || this.#pause !== undefined) return
    this.#feeding = true
    write(descriptor, feedByte, (cause) => {
      this.#feeding = false
      this.#whenFed?.()
      if (this.#pause === "wanted") this.#pauseTimer()
      if (cause === null) {
        this.#report = { ...this.#report, feeds: this.#report.feeds + 1 }
        return
      }
      this.#report = { ...this.#report, state: "failed", reason: cause.message }
      this.#options.deliver({ kind: "watchdog-failed", reason: cause.message })
    })
  }

  /**
   * Stops the device after everything was released. Waits for a feed that is still running, because a feed
   * after the `V` would restart the device.
   */
  async disarm(): Promise<void> {
    this.#isLoading = false
    const descriptor = this.#descriptor
    if (descriptor === undefined) return
    this.#descriptor = undefined
    this.#report = { ...this.#report, state: "disarmed" }
    if (this.#feeding) {
      await new Promise<void>((resolve) => {
        this.#whenFed = resolve
      })
    }
    this.#closeSafely(descriptor)
  }

  #closeSafely(descriptor: number): void {
    try {
      writeSync(descriptor, magicByte)
    } catch (cause) {
      this.#report = {
        ...this.#report,
        state: "failed",
        reason: `it could not be stopped: ${failureOf(cause)}`,
      }
    }
    close(descriptor)
  }
}

/** Names the usual cause if another program has opened the device. */
function failureOf(cause: unknown): string {
  const isBusy = codeOf(cause) === "EBUSY"
  return `${reasonOf(cause)}${isBusy ? " (another process is using it, perhaps systemd with RuntimeWatchdogSec)" : ""}`
}
