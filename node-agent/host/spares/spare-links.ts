/**
 * The serial lines and shared disks of a node (SPEC SL): starts a process for each and passes frames to it.
 * Nothing here waits for a device. Frames that a process does not accept are dropped, as on any link.
 */
import { type ChildProcess, spawn } from "node:child_process"
import { Duplex } from "node:stream"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { formatSpareLink } from "../../../protocol/configuration/spare-links.ts"
import type { NodeId } from "../../../protocol/units.ts"
import type { LogFields, LogLevel } from "../../core/step/effects.ts"
import { encodeMessage, MessageReader, type SpareSetup } from "./messages.ts"

export interface SpareLinksOptions {
  readonly config: ClusterConfig
  readonly self: NodeId
  readonly scheduling: "auto" | "none"
  /** Starts this program with these parameters and a socket as descriptor 3. */
  readonly start: (parameters: readonly string[]) => ChildProcess
  readonly received: (link: number, bytes: Uint8Array) => void
  readonly log: (level: LogLevel, event: string, fields: LogFields) => void
}

export interface SpareLinkReport {
  readonly link: number
  readonly address: string
  /** Why the link cannot be used; empty if it can. */
  readonly reason: string
}

const spareSubcommand = "spare-link"
export const spareDescriptor = 3

/** With this many bytes unread by a process, its device is hanging and the queued data is outdated. */
const backlogMax = 32 * 1024
/** Delay in ms before a process that has exited is restarted. */
const restartAfter = 2_000

export function spawnSpareLink(program: readonly string[], parameters: readonly string[]): ChildProcess {
  const [executable = process.execPath, ...own] = program
  return spawn(executable, [...own, spareSubcommand, ...parameters], {
    stdio: ["ignore", "ignore", "inherit", "pipe"],
  })
}

export class SpareLinks {
  readonly #options: SpareLinksOptions
  #links: readonly SpareLink[] = []
  sendErrors = 0

  constructor(options: SpareLinksOptions) {
    this.#options = options
    this.configure(options.config)
  }

  /** Unchanged links keep their process, even if they are renumbered. */
  configure(config: ClusterConfig): void {
    const wanted = setupsOf(config, this.#options)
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

  get reports(): readonly SpareLinkReport[] {
    return this.#links.map(({ number, address, reason }) => ({ link: number, address, reason }))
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
  reason = "its process is starting"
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
    child.on("exit", (status, signal) => this.#ended(child, `its process exited (${signal ?? status})`))
    if (!(socket instanceof Duplex)) return
    this.#socket = socket
    const reader = new MessageReader((message) => {
      if (message.kind === "frame") this.#options.received(this.number, message.bytes)
      else this.#note(message.report.reason)
    })
    socket.on("data", (chunk: Buffer) => reader.push(chunk))
    // The exit of the process is reported separately.
    socket.on("error", () => undefined)
  }

  #ended(child: ChildProcess, reason: string): void {
    if (child !== this.#child) return
    this.#child = undefined
    this.#socket = undefined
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
      ...{ kind: spare.kind, device: spare.device, baud: spare.kind === "serial" ? spare.baud : 0 },
      ...{ cluster: config.name, self, scheduling },
      peers: others.filter(({ spares = [] }) => spares[index]?.kind === "disk").map(({ id }) => id),
    }
    const link = node.links.length + index
    return [{ link, address: formatSpareLink(spare), setup, key: JSON.stringify(setup) }]
  })
}
