/**
 * `<runtime dir>/<service>.lease`: how long a service may act, for programs that stop themselves (SPEC H5).
 *
 * The first line is the deadline on CLOCK_MONOTONIC in nanoseconds, decimal; "0" means that the service may
 * not act. The second line is the activation epoch. The deadline is absolute, so a delayed write grants
 * nothing.
 *
 * The file is always replaced by rename. The token passes all members twice and then rests
 * until the next heartbeat. Each pass renews the rights, but the first of the two extends them only by the
 * time between the passes. Skipping such small extensions halves the cost.
 *
 * If the directory is in memory, as /run is, a write is a few non-blocking system calls and is done
 * immediately, and a renewal reuses an earlier file (`recycled-file.ts`). Other file systems may wait
 * for their journal, so the write happens outside the loop: one at a time per service, followed by the newest
 * of those requested in the meantime.
 *
 * If its file cannot be written, a service loses its right even though the node still holds it (SPEC H20).
 * `LeaseFiles` therefore reports when write failures start and stop, even while no service is running.
 */

import { mkdirSync, readdirSync, rmSync, statfsSync } from "node:fs"
import { rm } from "node:fs/promises"
import { dirname, join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { attempt, codeOf, reasonOf } from "../../../protocol/result.ts"
import {
  type AdjustedInstant,
  adjustedInstant,
  elapsed,
  latest,
  type Millis,
  millis,
  type NodeId,
  type ServiceName,
} from "../../../protocol/units.ts"
import { monotonicNow, nanosecondsOf } from "../kernel/clock.ts"
import type { Native } from "../kernel/native.ts"
import { readOptional } from "../kernel/optional-files.ts"
import { type LeaseLines, RecycledFile } from "./recycled-file.ts"
import { removeQuietly, replaceFile, replaceFileNow } from "./replace.ts"

export interface Lease {
  readonly epoch: string
  /** `undefined` if the service may not act. */
  readonly deadline: AdjustedInstant | undefined
}

/**
 * The deadline for a start to begin its next step. A start may outlast its original deadline as long as the
 * lease is renewed.
 */
export function rightUntil(
  directory: string,
  service: ServiceName,
  { epoch, deadline }: { readonly epoch: string; readonly deadline: AdjustedInstant },
): AdjustedInstant {
  const lease = readLease(directory, service)
  const renewed = lease?.epoch === epoch ? lease.deadline : undefined
  return latest(renewed, deadline) ?? deadline
}

/** In ms. The core gives up a right after one more lease period, which is 2 s in the slowest profile. */
export const renewalTimeout = 2_000
const renewalPoll = 20

/**
 * Whether a start may begin its next step. Waits for a renewal, because on a busy machine a right can lapse
 * briefly, and an aborted start has to stop everything that it has started.
 */
export async function isRenewed(until: () => AdjustedInstant, isCancelled: () => boolean): Promise<boolean> {
  for (let waited = 0; waited < renewalTimeout && !isCancelled(); waited += renewalPoll) {
    if (monotonicNow() < until()) return true
    await sleep(renewalPoll)
  }
  return false
}

/** The services that have a lease file on this node: those that may run here. */
export function leasedServices({ services }: ClusterConfig, self: NodeId): readonly ServiceName[] {
  return services.filter(({ nodes }) => nodes.includes(self)).map(({ name }) => name)
}

const suffix = ".lease"

export function leaseFilePath(directory: string, service: ServiceName): string {
  return join(directory, `${service}${suffix}`)
}

/**
 * Other users cannot list the directory but can open a file whose name they know. Each file's mode says who
 * may read it.
 */
export function createRuntimeDirectory(directory: string): void {
  mkdirSync(directory, { recursive: true, mode: 0o711 })
}

/**
 * Creates a directory for private files inside the runtime directory. Another program may have removed both
 * directories.
 */
export function createPrivateDirectory(directory: string): void {
  createRuntimeDirectory(dirname(directory))
  mkdirSync(directory, { recursive: true, mode: 0o700 })
}

/**
 * Closes the lease files that a previous agent, or a previous boot with another monotonic clock, may have
 * left, and removes those of other services. Blocks, and runs before anything else.
 */
export function closeLeases(directory: string, services: readonly ServiceName[]): void {
  for (const name of readdirSync(directory))
    if (name.endsWith(suffix) && !services.some((service) => name === `${service}${suffix}`))
      removeQuietly(join(directory, name))
  for (const service of services) {
    const path = leaseFilePath(directory, service)
    const reason = attempt(() => replaceFileNow(path, leaseText(closed), replacement))
    // Deleting the file has the same effect, and works even on a full disk.
    if (reason !== undefined) rmSync(path, { force: true })
  }
}

/**
 * Reads the lease file. `undefined` means that the service may not act, and is also returned if the file is
 * missing or unreadable.
 */
export function readLease(directory: string, service: ServiceName): Lease | undefined {
  const text = readOptional(leaseFilePath(directory, service)) ?? ""
  const [deadline = "", epoch] = text.split("\n")
  if (!/^\d+$/.test(deadline) || epoch === undefined) return undefined
  return { epoch, deadline: deadline === "0" ? undefined : adjustedInstant(Number(deadline) / 1e6) }
}

/** Smallest extension in ms that is written. Even with ten nodes, two passes are closer together. */
const gainMin = 20
/** Remaining time in ms below which every renewal is written. */
const urgentBelow = 50
/** Time in ms after which a pending write is treated as failed. Disks may stall for a second. */
const writeTimeout = 3_000
/** Interval in ms between test writes of a closed file, which show in advance if a service could run here. */
export const trialInterval = 10_000
const recoveryTime = millis(5_000)

export interface LeaseFilesOptions {
  readonly directory: string
  /** The services that may run on this node. Their files are closed. */
  readonly services: readonly ServiceName[]
  /** Without it, each renewal creates a file. */
  readonly native?: Native | undefined
  /** Whether the file is the service's only fence. Such a file is never reused, so it never changes. */
  readonly isFence?: (service: ServiceName) => boolean
  /**
   * Called with the reason when an unwritable file denies, or would deny, a service its right, and with
   * `undefined` when all files are writable again.
   */
  readonly changed: (unwritten: string | undefined) => void
  /** Time without a failure after which the files are considered writable again. Defaults to 5 s. */
  readonly recoveryTime?: Millis
}

export class LeaseFiles {
  readonly #options: LeaseFilesOptions
  readonly #isInMemory: boolean
  readonly #files = new Map<ServiceName, LeaseFile>()
  /** Files that are being removed. A re-added service reuses its entry, so writes stay in order. */
  readonly #removed = new Map<ServiceName, LeaseFile>()
  #isUnwritten = false
  #lastObstacle: AdjustedInstant | undefined

  constructor(options: LeaseFilesOptions) {
    this.#options = options
    this.#isInMemory = isInMemory(options.directory)
    for (const service of options.services) this.#files.set(service, this.#fileOf(service))
  }

  /** Creates closed files for new services and deletes the files of removed ones. Leaves the rest alone. */
  configure(services: readonly ServiceName[]): void {
    for (const [service, file] of this.#files) {
      if (services.includes(service)) continue
      this.#files.delete(service)
      this.#removed.set(service, file)
      file.order(removed)
    }
    for (const service of services) {
      if (this.#files.has(service)) continue
      const file = this.#removed.get(service) ?? this.#fileOf(service)
      this.#removed.delete(service)
      this.#files.set(service, file)
      file.order(closed)
    }
    this.#reportChange()
  }

  #fileOf(service: ServiceName): LeaseFile {
    const { directory, native, isFence } = this.#options
    const path = leaseFilePath(directory, service)
    const recycled = native && new RecycledFile(native, path, replacement.mode)
    return new LeaseFile(path, this.#isInMemory, { recycled, isFence: () => isFence?.(service) === true })
  }

  /** A service that may not run on this node has no file, which means that it may not act. */
  write(service: ServiceName, lease: Lease): void {
    const file = this.#files.get(service)
    file?.order(lease)
    // Looking at all files after each write would take quadratic time. `check` covers the other files.
    if (this.#isUnwritten || file?.isSettled === false) this.#reportChange()
  }

  /** Call about once a second. Retries failed writes and tests the files of stopped services. */
  check(): void {
    for (const file of this.#files.values()) file.check()
    for (const [service, file] of this.#removed) {
      if (file.isSettled) this.#removed.delete(service)
      else file.check()
    }
    this.#reportChange()
  }

  #reportChange(): void {
    const now = monotonicNow()
    const [reason] = [...this.#files.values()].flatMap((file) => file.obstacle(now) ?? [])
    if (reason !== undefined) this.#lastObstacle = now
    const least = this.#options.recoveryTime ?? recoveryTime
    const isOver = this.#lastObstacle === undefined || elapsed(this.#lastObstacle, now) >= least
    if (this.#isUnwritten === !isOver) return
    this.#isUnwritten = !isOver
    this.#options.changed(reason)
  }
}

interface Recycling {
  readonly recycled: RecycledFile | undefined
  readonly isFence: () => boolean
}

class LeaseFile {
  readonly #path: string
  readonly #isInMemory: boolean
  readonly #recycling: Recycling
  #ordered: Lease = closed
  /** The content that a service would read. A missing file has no deadline. */
  #content: Lease = closed
  /** Why the last write failed. */
  #problem: string | undefined
  /** When the last write started, and whether it is still in progress. */
  #begun = monotonicNow()
  #isWriting = false

  constructor(path: string, isInMemory: boolean, recycling: Recycling) {
    this.#path = path
    this.#recycling = recycling
    this.#isInMemory = isInMemory
  }

  /** Whether the last requested write has completed. */
  get isSettled(): boolean {
    return !this.#isWriting && this.#problem === undefined
  }

  order(lease: Lease): void {
    const isWorthWriting = this.#problem !== undefined || isSignificant(this.#ordered, lease)
    if (!isWorthWriting) return
    this.#ordered = lease
    this.#write()
  }

  check(): void {
    const isTrialDue =
      this.#ordered.deadline === undefined && elapsed(this.#begun, monotonicNow()) >= trialInterval
    if (this.#problem !== undefined || isTrialDue) this.#write()
  }

  /** Why a service cannot get its right from this file, or `undefined` while the file allows it to act. */
  obstacle(now: AdjustedInstant): string | undefined {
    const hangs = this.#isWriting && elapsed(this.#begun, now) > writeTimeout
    const { deadline, epoch } = this.#content
    const allows = deadline !== undefined && deadline > now && epoch === this.#ordered.epoch
    return allows ? undefined : (this.#problem ?? (hangs ? `${this.#path}: a write is hanging` : undefined))
  }

  #write(): void {
    if (this.#isInMemory) this.#writeNow()
    else if (!this.#isWriting) void this.#writeOutside()
  }

  #writeNow(): void {
    const lease = this.#ordered
    const { recycled, isFence } = this.#recycling
    const isRenewal = lease.deadline !== undefined && this.#content.deadline !== undefined
    if (isRenewal && !isFence() && recycled?.renew(linesOf(lease))) this.#done(lease)
    else this.#replaceNow(lease)
  }

  #replaceNow(lease: Lease): void {
    this.#recycling.recycled?.release()
    this.#begun = monotonicNow()
    const replace = (): void =>
      lease === removed
        ? rmSync(this.#path, { force: true })
        : replaceFileNow(this.#path, leaseText(lease), replacement)
    try {
      try {
        replace()
      } catch (cause) {
        this.#createDirectory(cause)
        replace()
      }
      this.#done(lease)
    } catch (cause) {
      this.#failed(lease, cause)
    }
  }

  /** Also writes the newest lease requested in the meantime. */
  async #writeOutside(): Promise<void> {
    this.#isWriting = true
    let lease: Lease
    do {
      lease = this.#ordered
      this.#begun = monotonicNow()
      const text = lease === removed ? undefined : leaseText(lease)
      const replace = (): Promise<void> =>
        text === undefined ? rm(this.#path, { force: true }) : replaceFile(this.#path, text, replacement)
      try {
        await replace().catch((cause) => {
          this.#createDirectory(cause)
          return replace()
        })
        this.#done(lease)
      } catch (cause) {
        this.#failed(lease, cause)
      }
    } while (lease !== this.#ordered)
    this.#isWriting = false
  }

  /** Creates the directory if another program has removed it. Otherwise throws `cause`. */
  #createDirectory(cause: unknown): void {
    if (codeOf(cause) !== "ENOENT") throw cause
    createRuntimeDirectory(dirname(this.#path))
  }

  #done(lease: Lease): void {
    this.#content = lease
    this.#problem = undefined
  }

  /** The file keeps its older deadline, which will expire. If it was to be closed, it is deleted instead. */
  #failed(lease: Lease, cause: unknown): void {
    this.#problem = reasonOf(cause)
    if (lease.deadline === undefined && removeQuietly(this.#path)) this.#content = closed
  }
}

/** Whether a lease differs enough from the previous one to be worth writing. */
function isSignificant(before: Lease, lease: Lease): boolean {
  if (before.deadline === undefined || lease.deadline === undefined) return true
  if (before.epoch !== lease.epoch || lease.deadline < before.deadline) return true
  const gain = elapsed(before.deadline, lease.deadline)
  return gain >= gainMin || elapsed(monotonicNow(), before.deadline) < urgentBelow
}

/** `f_type` of tmpfs and ramfs, from statfs(2). */
const memoryFileSystems: readonly number[] = [0x01021994, 0x858458f6]

function isInMemory(directory: string): boolean {
  return memoryFileSystems.includes(statfsSync(directory).type)
}

/** Services of any user may read their lease. After a reboot all leases are closed anyway. */
const replacement = { mode: 0o644, survives: "nothing" } as const

const closed: Lease = { epoch: "0", deadline: undefined }
/** A request to delete the file. Distinguished from `closed` by object identity. */
const removed: Lease = { ...closed }

function leaseText(lease: Lease): string {
  const { deadline, epoch } = linesOf(lease)
  return `${deadline}\n${epoch}\n`
}

function linesOf({ deadline, epoch }: Lease): LeaseLines {
  return { deadline: deadline === undefined ? "0" : String(nanosecondsOf(deadline)), epoch }
}
