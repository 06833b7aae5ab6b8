/**
 * `<runtime dir>/<service>.lease`: how long a service may act, for programs that stop themselves (SPEC H5).
 *
 * The first line is the deadline on CLOCK_MONOTONIC in nanoseconds, decimal; "0" means that the service may
 * not act. The second line is the activation epoch. The deadline is absolute, so a delayed write grants
 * nothing.
 *
 * The file is replaced by rename, never changed in place. The token passes all members twice and then rests
 * until the next heartbeat. Each pass renews the rights, but the first of the two only gains the time between
 * them. Skipping such small gains halves the cost.
 *
 * If the directory is in memory, as /run is, a write is four system calls that do not wait, so it is done at
 * once. Other file systems may wait for their journal, so the write is done outside the loop: one write at a
 * time for each service, then the newest of those that came in meanwhile.
 *
 * A file that cannot be written ends the right of a service although its node has it (SPEC H20). `LeaseFiles`
 * therefore tells when that begins and ends, also while no service runs.
 */
import { mkdirSync, readdirSync, readFileSync, rmSync, statfsSync } from "node:fs"
import { rm } from "node:fs/promises"
import { dirname, join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { codeOf, reasonOf } from "../../../protocol/result.ts"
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
import { removeQuietly, replaceFile, replaceFileNow } from "./replace.ts"

export interface Lease {
  readonly epoch: string
  /** `undefined` if the service may not act. */
  readonly deadline: AdjustedInstant | undefined
}

/**
 * Until when a start may begin its next step. It may take longer than the deadline that it came with, as long
 * as the lease is renewed.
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

/** Time in ms. The core gives a right up after one more lease, which is 2 s in the slowest profile. */
const renewalPatience = 2_000
const renewalPoll = 20

/**
 * Whether a start may begin its next step. On a busy machine a right lapses for a moment, and a start that is
 * given up then has to end what it has started.
 */
export async function isRenewed(until: () => AdjustedInstant, isCancelled: () => boolean): Promise<boolean> {
  for (let waited = 0; waited < renewalPatience && !isCancelled(); waited += renewalPoll) {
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
 * Creates a directory inside the runtime directory for files that are nobody else's business. Another program
 * may have removed both.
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
    try {
      replaceFileNow(path, leaseText(closed), replacement)
    } catch {
      // A full disk still allows to delete the file, which means the same.
      rmSync(path, { force: true })
    }
  }
}

/**
 * The content of the file. `undefined`, also if the file is missing or unreadable, means that the service may
 * not act.
 */
export function readLease(directory: string, service: ServiceName): Lease | undefined {
  let text: string
  try {
    text = readFileSync(leaseFilePath(directory, service), "utf8")
  } catch {
    return undefined
  }
  const [deadline = "", epoch] = text.split("\n")
  if (!/^\d+$/.test(deadline) || epoch === undefined) return undefined
  return { epoch, deadline: deadline === "0" ? undefined : adjustedInstant(Number(deadline) / 1e6) }
}

/** Smallest gain in ms that is written. In a site of ten nodes, two passes lie closer together. */
const gainMin = 20
/** Remaining time in ms below which every renewal is written. */
const pressing = 50
/** Time in ms after which a write that has not returned counts as failed. Disks may stall for a second. */
const writePatience = 3_000
/** Time in ms between two writes of a closed file, which show in advance whether a service could run here. */
const trialInterval = 10_000
const recoveryTime = millis(5_000)

export interface LeaseFilesOptions {
  readonly directory: string
  /** The services that may run on this node. Their files are closed. */
  readonly services: readonly ServiceName[]
  /**
   * Called with the reason when a file that cannot be written keeps a service from its right, or would, and
   * with `undefined` when all files can be written again.
   */
  readonly changed: (unwritten: string | undefined) => void
  /** Time without a failure after which files count as writable again. `undefined` for 5 s. */
  readonly recoveryTime?: Millis
}

export class LeaseFiles {
  readonly #options: LeaseFilesOptions
  readonly #isInMemory: boolean
  readonly #files = new Map<ServiceName, LeaseFile>()
  /** Files that are being removed. A service that comes back gets the same one, so writes stay in order. */
  readonly #removed = new Map<ServiceName, LeaseFile>()
  #isUnwritten = false
  #lastObstacle: AdjustedInstant | undefined

  constructor(options: LeaseFilesOptions) {
    this.#options = options
    this.#isInMemory = isInMemory(options.directory)
    for (const service of options.services) this.#files.set(service, this.#fileOf(service))
  }

  /** New services get a closed file, and those that are gone lose theirs. The others are not touched. */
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
    this.#judge()
  }

  #fileOf(service: ServiceName): LeaseFile {
    return new LeaseFile(leaseFilePath(this.#options.directory, service), this.#isInMemory)
  }

  /** A service that may not run on this node has no file, which means that it may not act. */
  write(service: ServiceName, lease: Lease): void {
    this.#files.get(service)?.order(lease)
    this.#judge()
  }

  /** To be called about once a second. Repeats what failed, and tries the files of stopped services. */
  check(): void {
    for (const file of this.#files.values()) file.check()
    for (const [service, file] of this.#removed) {
      if (file.isSettled) this.#removed.delete(service)
      else file.check()
    }
    this.#judge()
  }

  #judge(): void {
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

class LeaseFile {
  readonly #path: string
  readonly #isInMemory: boolean
  #ordered: Lease = closed
  /** What a service can read. A file that is missing has no deadline. */
  #content: Lease = closed
  /** Why the last write failed. */
  #problem: string | undefined
  /** When the last write began, and whether it still runs. */
  #begun = monotonicNow()
  #isWriting = false

  constructor(path: string, isInMemory: boolean) {
    this.#path = path
    this.#isInMemory = isInMemory
  }

  /** Whether the last order is carried out. */
  get isSettled(): boolean {
    return !this.#isWriting && this.#problem === undefined
  }

  order(lease: Lease): void {
    const isWorthWriting = this.#problem !== undefined || isNews(this.#ordered, lease)
    if (!isWorthWriting) return
    this.#ordered = lease
    this.#write()
  }

  check(): void {
    const isTrialDue =
      this.#ordered.deadline === undefined && elapsed(this.#begun, monotonicNow()) >= trialInterval
    if (this.#problem !== undefined || isTrialDue) this.#write()
  }

  /** Why a service cannot learn its right from this file. `undefined` while the file allows it to act. */
  obstacle(now: AdjustedInstant): string | undefined {
    const hangs = this.#isWriting && elapsed(this.#begun, now) > writePatience
    const { deadline, epoch } = this.#content
    const allows = deadline !== undefined && deadline > now && epoch === this.#ordered.epoch
    return allows ? undefined : (this.#problem ?? (hangs ? `${this.#path}: a write does not end` : undefined))
  }

  #write(): void {
    if (this.#isInMemory) this.#writeNow()
    else if (!this.#isWriting) void this.#writeOutside()
  }

  #writeNow(): void {
    const lease = this.#ordered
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
      this.#missed(lease, cause)
    }
  }

  /** Also writes what is ordered meanwhile, the newest only. */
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
        this.#missed(lease, cause)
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

  /** The file holds an older deadline, which ends by itself, or is deleted if it should have been closed. */
  #missed(lease: Lease, cause: unknown): void {
    this.#problem = reasonOf(cause)
    if (lease.deadline === undefined && removeQuietly(this.#path)) this.#content = closed
  }
}

/** Whether a lease says enough more, or less, than the one before. */
function isNews(before: Lease, lease: Lease): boolean {
  if (before.deadline === undefined || lease.deadline === undefined) return true
  if (before.epoch !== lease.epoch || lease.deadline < before.deadline) return true
  const gain = elapsed(before.deadline, lease.deadline)
  return gain >= gainMin || elapsed(monotonicNow(), before.deadline) < pressing
}

/** `f_type` of tmpfs and ramfs, from statfs(2). */
const memoryFileSystems: readonly number[] = [0x01021994, 0x858458f6]

function isInMemory(directory: string): boolean {
  return memoryFileSystems.includes(statfsSync(directory).type)
}

/** Services of any user may read their lease. After a reboot all leases are closed anyway. */
const replacement = { mode: 0o644, survives: "nothing" } as const

const closed: Lease = { epoch: "0", deadline: undefined }
/** The order to delete the file. It is told from `closed` by its identity. */
const removed: Lease = { ...closed }

function leaseText(lease: Lease): string {
  const deadline = lease.deadline === undefined ? 0n : nanosecondsOf(lease.deadline)
  return `${deadline}\n${lease.epoch}\n`
}
