/**
 * The serial lines and shared disks of a node (SPEC SL): starts a process for each and passes frames to it.
 * Nothing here waits for a device. Frames that a process does not accept are dropped, as on any link.
 */

import type { ChildProcess } from "node:child_process"
import { Duplex } from "node:stream"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { diskTimeMax, formatSpareLink, spareTimings } from "../../../protocol/configuration/spare-links.ts"
import type { NodeId } from "../../../protocol/units.ts"
import type { LogFields, LogLevel } from "../../core/step/effects.ts"
import type { UnfitLink } from "../../core/step/events.ts"
import { type DiskTrouble, type SpareLinkReport, spareIsStarting } from "../../status/report/host-status.ts"
import { signalOfStatus, spawnBelowShell } from "../kernel/shell-parent.ts"
import { encodeMessage, MessageReader, type SpareSetup } from "./messages.ts"

export interface SpareLinksOptions {
  readonly config: ClusterConfig
  readonly self: NodeId
  readonly scheduling: "auto" | "none"
  /** Starts this program with these parameters and a socket as descriptor 3. */
  readonly start: (parameters: readonly string[]) => ChildProcess
  readonly received: (link: number, bytes: Uint8Array) => void
  readonly replaced: (link: number, slot: number) => void
  readonly log: (level: LogLevel, event: string, fields: LogFields) => void
}

const spareSubcommand = "spare-link"
export const spareDescriptor = 3

/** With this many bytes unread by a process, its device is hanging and the queued data is outdated. */
const backlogMax = 32 * 1024
/** Delay in ms before a process that has exited is restarted. */
const restartAfter = 2_000

/** Checks without a report after which a disk hangs. A process may need longer to start on a busy machine. */
const hangsAfter = 5
const startHangsAfter = 20

export function spawnSpareLink(program: readonly string[], parameters: readonly string[]): ChildProcess {
  const shell = spawnBelowShell("quorumbeat-link", [...program, spareSubcommand, ...parameters])
  // The id of the process is not needed, but an open pipe would keep the agent from exiting.
  shell.stdout?.once("data", () => shell.stdout?.destroy())
  return shell
}

export class SpareLinks {
  readonly #options: SpareLinksOptions
  #links: readonly SpareLink[] = []
  /** In ms. */
  #accessTimeMax = 0
  sendErrors = 0

  constructor(options: SpareLinksOptions) {
    this.#options = options
    this.configure(options.config)
  }

  /** Unchanged links keep their process, even if they are renumbered. */
  configure(config: ClusterConfig): void {
    const wanted = setupsOf(config, this.#options)
    this.#accessTimeMax = accessTimeMaxOf(config, this.#options.self)
    const kept = this.#links.filter(({ key }) => wanted.some((each) => each.key === key))
    for (const link of this.#links) if (!kept.includes(link)) link.close()
    this.#links = wanted.map(({ link: number, address, setup, key }) => {
      const link = kept.find((each) => each.key === key) ?? new SpareLink(this.#options, setup, key, address)
      link.number = number
      return link
    })
  }

  /** Never throws or blocks. */
  send(link: number, bytes: Uint8Array, slot: number | undefined): void {
    const found = this.#links.find(({ number }) => number === link)
    if (found?.send(bytes, slot) !== true) this.sendErrors += 1
  }

  /** Call about once a second. Counting the calls keeps a pause of the agent from being blamed on a disk. */
  check(): readonly UnfitLink[] {
    for (const link of this.#links) link.check(this.#accessTimeMax)
    return this.#links.flatMap(({ number, trouble }) =>
      trouble ? { link: number, reason: trouble.text } : [],
    )
  }

  get reports(): readonly SpareLinkReport[] {
    return this.#links.map(({ number, address, reason, trouble }) => ({
      link: number,
      address,
      reason,
      trouble,
    }))
  }

  get processes(): readonly number[] {
    return this.#links.flatMap(({ pid }) => pid ?? [])
  }

  close(): void {
    for (const link of this.#links) link.close()
    this.#links = []
  }
}

class SpareLink {
  /** Changes when a live configuration change renumbers the link. */
  number = 0
  readonly key: string
  readonly address: string
  reason: string = spareIsStarting
  trouble: DiskTrouble | undefined
  #silentChecks = 0
  #accessTime: number | undefined
  readonly #options: SpareLinksOptions
  readonly #setup: SpareSetup
  #child: ChildProcess | undefined
  #socket: Duplex | undefined
  #restart: NodeJS.Timeout | undefined

  constructor(options: SpareLinksOptions, setup: SpareSetup, key: string, address: string) {
    this.#options = options
    this.#setup = setup
    this.key = key
    this.address = address
    this.#start()
  }

  get pid(): number | undefined {
    return this.#child?.pid
  }

  /** Returns whether the frame was passed to the process. */
  send(bytes: Uint8Array, slot: number | undefined): boolean {
    const socket = this.#socket
    if (socket === undefined || !socket.writable || socket.writableLength > backlogMax) return false
    socket.write(encodeMessage({ kind: "frame", bytes, slot }))
    return true
  }

  check(accessTimeMax: number): void {
    if (this.#setup.kind !== "disk") return
    this.#silentChecks += 1
    const trouble = this.#troubleNow(accessTimeMax)
    if (trouble !== undefined && trouble.kind !== this.trouble?.kind) {
      const fields = { link: this.number + 1, device: this.#setup.device, reason: trouble.text }
      this.#options.log("error", "spare-link-failed", fields)
    }
    this.trouble = trouble
  }

  #troubleNow(accessTimeMax: number): DiskTrouble | undefined {
    if (this.#silentChecks > (this.reason === "" ? hangsAfter : startHangsAfter))
      return { kind: "hangs", text: "the disk hangs" }
    // A slow disk recovers only well below the limit, so that it does not flap.
    const limit = this.trouble?.kind === "slow" ? 0.8 * accessTimeMax : accessTimeMax
    if (this.#accessTime === undefined || this.#accessTime <= limit) return undefined
    const figures = `a write and a read take ${this.#accessTime} ms, and the limit is ${accessTimeMax} ms`
    return { kind: "slow", text: `the disk is too slow for the lease: ${figures}` }
  }

  /** The process exits on its own as soon as its device allows. */
  close(): void {
    clearTimeout(this.#restart)
    this.#child?.unref()
    this.#child = undefined
    this.#socket?.destroy()
  }

  #start(): void {
    const child = this.#options.start([JSON.stringify(this.#setup)])
    const socket = child.stdio[spareDescriptor]
    this.#child = child
    child.on("error", ({ message }) => this.#ended(child, message))
    child.on("exit", (status, signal) =>
      this.#ended(child, `its process exited (${signal ?? signalOfStatus(status) ?? status})`),
    )
    if (!(socket instanceof Duplex)) return
    this.#socket = socket
    const reader = new MessageReader((message) => {
      this.#silentChecks = 0
      if (message.kind === "frame") return this.#options.received(this.number, message.bytes)
      if (message.kind === "replaced") return this.#options.replaced(this.number, message.slot)
      this.#accessTime = message.report.accessTime
      this.#note(message.report.reason)
    })
    socket.on("data", (chunk: Buffer) => reader.push(chunk))
    // The exit of the process is reported separately.
    socket.on("error", () => undefined)
  }

  #ended(child: ChildProcess, reason: string): void {
    if (child !== this.#child) return
    // If only the shell was killed, this ends the process.
    this.#socket?.destroy()
    this.#child = undefined
    this.#socket = undefined
    this.#silentChecks = 0
    this.#accessTime = undefined
    this.#note(reason)
    this.#restart = setTimeout(() => this.#start(), restartAfter)
  }

  /** Logs only changes, because a cable may be missing for days. */
  #note(reason: string): void {
    if (reason === this.reason) return
    this.reason = reason
    const fields = { link: this.number + 1, device: this.#setup.device }
    if (reason === "") this.#options.log("info", "spare-link-opened", fields)
    else this.#options.log("error", "spare-link-failed", { ...fields, reason })
  }
}

function accessTimeMaxOf({ nodes, timings }: ClusterConfig, self: NodeId): number {
  const own = nodes.find(({ id }) => id === self)?.site
  const site = nodes.filter((node) => node.site === own)
  const users = site.filter(({ spares = [] }) => spares.some(({ kind }) => kind === "disk"))
  return diskTimeMax(spareTimings(timings, site)?.timings ?? timings, users.length)
}

interface Wanted {
  readonly link: number
  readonly address: string
  readonly setup: SpareSetup
  readonly key: string
}

function setupsOf(config: ClusterConfig, { self, scheduling }: SpareLinksOptions): readonly Wanted[] {
  const node = config.nodes.find(({ id }) => id === self)
  return (node?.spares ?? []).flatMap((spare, index) => {
    if (node === undefined || spare.kind === "none") return []
    const others = config.nodes.filter(({ id, site }) => id !== self && site === node.site)
    const setup: SpareSetup = {
      kind: spare.kind,
      device: spare.device,
      baud: spare.kind === "serial" ? spare.baud : 0,
      cluster: config.name,
      self,
      scheduling,
      peers: others.filter(({ spares = [] }) => spares[index]?.kind === "disk").map(({ id }) => id),
    }
    const link = node.links.length + index
    return [{ link, address: formatSpareLink(spare), setup, key: JSON.stringify(setup) }]
  })
}
