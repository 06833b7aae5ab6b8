/**
 * Everything that is particular to DRBD 8.4: its commands, and its state in /proc/drbd. Version 9 has other
 * commands and metadata, and is refused.
 */
import { endings } from "../../../protocol/public-phrases.ts"
import { type Millis, millis } from "../../../protocol/units.ts"
import { readOptional } from "../../host/kernel/optional-files.ts"
import { ask } from "../../host/programs/query.ts"
import type { Right } from "../context.ts"
import { isOnPath } from "../interpreter.ts"
import type { Tools } from "./tools.ts"

/** One device, in the words of /proc/drbd. */
export interface Volume {
  readonly minor: number
  /** For example `StandAlone`, `WFConnection`, `SyncTarget` or `Connected`. */
  readonly connection: string
  readonly role: string
  readonly peerRole: string
  /** For example `Diskless`, `Inconsistent`, `Consistent` or `UpToDate`. */
  readonly disk: string
  readonly peerDisk: string
  /** Only `C` waits for the peer's disk. Blank without a connection. */
  readonly protocol: string
  readonly isSuspended: boolean
  /** In KiB, since the disk was attached. */
  readonly written: number
  readonly read: number
  /** Requests that the local disk has not completed. */
  readonly localRequests: number
  /** Requests of programs that have not been completed, and requests that wait for the peer. */
  readonly openRequests: number
  readonly peerRequests: number
  /** How much of a resync is done, in percent. */
  readonly synced: number | undefined
}

/** DRBD's generation identifiers of one volume. The last digit is left out, because it holds the role. */
export interface Generations {
  readonly current: string
  /** The generation that the peer had when this disk began one of its own. Undefined if it has not. */
  readonly bitmap: string | undefined
  readonly history: readonly string[]
  /** The metadata was created, and the disk has never had data. */
  readonly isNew: boolean
}

const stateFile = "/proc/drbd"

/** The devices that have a disk or a connection. The file is missing until the module is loaded. */
export function readVolumes(text = readOptional(stateFile) ?? ""): readonly Volume[] {
  return text.split(/^(?= *\d+: cs:)/m).flatMap((part) => {
    const states = /^ *(\d+): cs:(\w+) ro:(\w+)\/(\w+) ds:(\w+)\/(\w+) (.) (.)/.exec(part)
    if (states === null) return []
    const [, minor, connection = "", role = "", peerRole = "", disk = "", peerDisk = "", protocol = ""] =
      states
    const counter = (name: string): number => Number(new RegExp(` ${name}:(\\d+)`).exec(part)?.[1] ?? 0)
    const synced = /sync'ed: *([\d.]+)%/.exec(part)?.[1]
    return {
      minor: Number(minor),
      connection,
      role,
      peerRole,
      disk,
      peerDisk,
      protocol,
      written: counter("dw"),
      read: counter("dr"),
      localRequests: counter("lo"),
      openRequests: counter("ap"),
      peerRequests: counter("pe"),
      isSuspended: states[8] === "s",
      synced: synced === undefined ? undefined : Number(synced),
    }
  })
}

export function usedMinors(): readonly number[] {
  return [...(readOptional(stateFile) ?? "").matchAll(/^ *(\d+): cs:/gm)].map(([, minor]) => Number(minor))
}

/** What is wrong with the tools or with a loaded module. Spawns no process. */
export function toolsProblem(): string | undefined {
  if (!isOnPath("drbdsetup")) return "DRBD's tools are missing: install the package drbd-utils"
  return versionProblem(loadedVersion())
}

/** Why this machine cannot run DRBD. Loads no module. */
export async function driverProblem(): Promise<string | undefined> {
  if (toolsProblem() !== undefined || loadedVersion() !== undefined) return toolsProblem()
  const question = { program: ["modinfo", "-F", "version", "drbd"], timeLimit: millis(20_000) }
  const answer = await ask(question).catch(() => undefined)
  if (answer?.status === 0) return versionProblem(answer.stdout.trim())
  return "this kernel has no module drbd: on Debian install linux-image-amd64 or linux-image-arm64 instead of a cloud kernel, on Ubuntu linux-modules-extra-$(uname -r), on RHEL kmod-drbd84 from ELRepo"
}

function loadedVersion(): string | undefined {
  return /^version: (\S+)/.exec(readOptional(stateFile) ?? "")?.[1]
}

function versionProblem(version: string | undefined): string | undefined {
  if (version === undefined || version.startsWith("8.4.")) return undefined
  return `the kernel's module is DRBD ${version}, but only DRBD 8.4 is supported, which is part of Linux`
}

/** DRBD suspends the writes of a primary that has lost its peer (SPEC DR1). */
const fencing = "--fencing=resource-and-stonith"
const noFencing = "--fencing=dont-care"

/** With these, a write waits for the peer's disk, and DRBD resolves no split brain by itself. */
const safeConnection = [
  ...["--protocol=C", "--allow-two-primaries=no", "--on-congestion=block"],
  ...["--after-sb-0pri=disconnect", "--after-sb-1pri=disconnect", "--after-sb-2pri=disconnect"],
]

/** The times are in seconds for `ping-int` and `connect-int`, and in tenths of a second for the others. */
const mirrorConnection = [
  ...["--ping-int=1", "--ping-timeout=15", "--connect-int=1", "--socket-check-timeout=1"],
  ...["--timeout=30", "--ko-count=4", "--csums-alg=sha256", "--cram-hmac-alg=sha256"],
]

/** A resync asks for at most `c-fill-target` ten times a second. */
const mirrorDisk = ["--on-io-error=detach", "--c-fill-target=4M", "--c-min-rate=8M"]

/** The two ends of a connection, as `ipv4:HOST:PORT` or `ipv6:[HOST]:PORT`. */
export type Endpoints = readonly [own: string, peer: string]

export function endpoint(host: string, port: number): string {
  return host.includes(":") ? `ipv6:[${host}]:${port}` : `ipv4:${host}:${port}`
}

/** The commands for one resource. Each rejects with what its program has printed. */
export class Drbd {
  readonly #tools: Tools

  constructor(tools: Tools) {
    this.#tools = tools
  }

  /**
   * Promotes disconnected disks. DRBD would ask a handler whether the peer is fenced, which the cluster has
   * settled, so that question is turned off meanwhile. DRBD still refuses incomplete or outdated data.
   */
  async promote(minors: readonly number[], right: Right | undefined, signal: AbortSignal): Promise<void> {
    try {
      // The strictest policy of all volumes counts for each of them.
      for (const minor of minors) await this.#setup(["disk-options", minor, noFencing], signal)
      for (const minor of minors)
        await this.#tools.activate(["drbdsetup", "primary", String(minor)], right, signal)
    } finally {
      for (const minor of minors) await this.#setup(["disk-options", minor, fencing])
    }
  }

  /** Declares a disk that has never had data to be the first copy. */
  promoteNew(minor: number, right: Right, signal: AbortSignal): Promise<void> {
    return this.#tools.activate(["drbdsetup", "primary", String(minor), "--force"], right, signal)
  }

  async generations(minor: number): Promise<Generations> {
    const printed = await this.#tools.read(["drbdsetup", "get-gi", String(minor)])
    const [current = "", ...others] = printed.trim().split(":").slice(0, 4)
    if (!/^[\dA-F]{16}$/i.test(current)) throw new Error("DRBD shows no generation identifiers")
    const [bitmap, ...history] = others.map((each) => (/^0{16}$/.test(each) ? undefined : each.slice(0, 15)))
    return {
      current: current.slice(0, 15),
      bitmap,
      history: history.filter((each) => each !== undefined),
      isNew: current === "0000000000000004",
    }
  }

  /**
   * The kernel's last message that it has refused the peer's data, with its time. Nothing else tells that
   * from a connection that was given up because of the network or a wrong secret.
   */
  async lastRefusal(minors: readonly number[]): Promise<string | undefined> {
    const refusal = new RegExp(`drbd(${minors.join("|")})\\b.*: (Split-Brain detected but|Unrelated data)`)
    const log = await this.#tools.read(["dmesg", "--level=alert"])
    return log.split("\n").findLast((line) => refusal.test(line))
  }

  suspend(minor: number): Promise<void> {
    return this.#tools.end(["drbdsetup", "suspend-io", String(minor)])
  }

  /** Completes the suspended writes without the peer. */
  resume(minor: number): Promise<void> {
    return this.#tools.end(["drbdsetup", "resume-io", String(minor)])
  }

  /** The kernel panics if the local disk completes a request afterwards, so none may be outstanding. */
  dropDisk(minor: number): Promise<void> {
    return this.#tools.end(["drbdsetup", "detach", String(minor), "--force"])
  }

  /** The kernel removes each of these mapped devices as soon as nothing has it open. */
  unmapWhenClosed(names: readonly string[]): Promise<void> {
    return this.#tools.end(["dmsetup", "remove", "--deferred", "--noudevsync", "--", ...names])
  }

  /** Compares every block with the peer's, and fetches those that differ. */
  resyncAll(minor: number): Promise<void> {
    return this.#setup(["invalidate", minor])
  }

  /** Both nodes must have added zeros to their disks. */
  grow(minor: number): Promise<void> {
    return this.#setup(["resize", minor, "--assume-clean"])
  }

  /** Until it has met its peer, DRBD would otherwise write in requests of 4 KB. */
  createMetadata(minor: number, device: string, signal: AbortSignal): Promise<void> {
    return this.#meta(minor, device, ["create-md", "--peer-max-bio-size=1048576"], signal)
  }

  /** With fencing, a complete disk would be attached as `Consistent` instead of `UpToDate` (SPEC MD11). */
  async attach(name: string, minor: number, data: string, meta: string, signal: AbortSignal): Promise<void> {
    await this.#setup(["new-resource", name], signal)
    await this.#setup(["new-minor", name, minor, 0], signal)
    await this.#meta(minor, meta, ["apply-al"], signal)
    await this.#setup(["attach", minor, data, meta, "flexible", noFencing, ...mirrorDisk], signal)
    await this.#setup(["disk-options", minor, fencing], signal)
  }

  connect(name: string, ends: Endpoints, secret: string, discards: boolean): Promise<void> {
    const options = [...safeConnection, ...mirrorConnection, ...(discards ? ["--discard-my-data"] : [])]
    return this.#setup(["connect", name, ...ends, ...options, `--shared-secret=${secret}`])
  }

  /** Without `--force`, a secondary would mark its data as outdated. */
  disconnect(ends: Endpoints): Promise<void> {
    return this.#tools.end(["drbdsetup", "disconnect", ...ends, "--force"])
  }

  demote(minor: number): Promise<void> {
    return this.#tools.end(["drbdsetup", "secondary", String(minor)])
  }

  down(name: string): Promise<void> {
    return this.#tools.end(["drbdsetup", "down", name])
  }

  /** For a resource of the operator's configuration. The options override that configuration. */
  connectConfigured(resource: Configured, discards: boolean): Promise<void> {
    const options = [...safeConnection, ...(discards ? ["--discard-my-data"] : [])]
    return this.#tools.change(drbdadm(resource, "connect", ...options))
  }

  disconnectConfigured(resource: Configured): Promise<void> {
    return this.#tools.end(drbdadm(resource, "disconnect", "--force"))
  }

  #setup(words: readonly (string | number)[], signal?: AbortSignal): Promise<void> {
    return this.#tools.change(["drbdsetup", ...words.map(String)], signal)
  }

  #meta(minor: number, device: string, words: readonly string[], signal: AbortSignal): Promise<void> {
    const program = ["drbdmeta", "--force", String(minor), "v08", device, "flex-external", ...words]
    return this.#tools.change(program, signal)
  }
}

/** A resource in the operator's configuration of DRBD. */
export interface Configured {
  readonly name: string
  readonly file: string
}

function drbdadm({ file, name }: Configured, ...words: readonly string[]): readonly string[] {
  return ["drbdadm", "-c", file, ...words, name]
}

/** The resource as DRBD's parser has read it. Only a dry run prints the section `common` too. */
export function configurationOf(resource: Configured, timeLimit: Millis): Promise<string> {
  return askAbout(resource, ["-d", "dump"], timeLimit)
}

export async function minorsOf(resource: Configured, timeLimit: Millis): Promise<readonly number[]> {
  return (await askAbout(resource, ["sh-minor"], timeLimit)).trim().split(/\s+/).map(Number)
}

/** The block devices beneath the volumes. */
export async function disksOf(resource: Configured, timeLimit: Millis): Promise<readonly string[]> {
  return (await askAbout(resource, ["sh-ll-dev"], timeLimit)).trim().split("\n")
}

async function askAbout(resource: Configured, words: readonly string[], timeLimit: Millis): Promise<string> {
  const { status, stdout, stderr } = await ask({ program: drbdadm(resource, ...words), timeLimit })
  if (status !== 0) throw new Error(stderr.trim() || endings.exited(status))
  return stdout
}
