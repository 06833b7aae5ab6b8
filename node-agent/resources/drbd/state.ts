/** What the volumes of one resource amount to. A resource is only as good as its worst volume. */
import type { Volume } from "./commands.ts"

export interface DiskState {
  readonly volumes: readonly Volume[]
  readonly minors: readonly number[]
  readonly isUp: boolean
  readonly isPrimary: boolean
  /** It neither has a connection nor waits for one. */
  readonly isStandAlone: boolean
  /** It waits for a connection. */
  readonly isWaiting: boolean
  /** It is connected, and the peer is the primary. */
  readonly isReceiving: boolean
  readonly isSuspended: boolean
  /** DRBD has detached the local disk, or is about to. */
  readonly hasLostDisk: boolean
  readonly hasPeerLostDisk: boolean
  /** The local data is complete, and DRBD knows of none that is newer. */
  readonly isUsable: boolean
  readonly isIncomplete: boolean
  /** The peer has all data, and each write waits for its disk. */
  readonly isMirrored: boolean
  /** Without the counters, for operators and to notice a change. */
  readonly text: string
}

const isLost = (disk: string): boolean => disk === "Diskless" || disk === "Failed"

export function stateOf(volumes: readonly Volume[]): DiskState {
  const all = (holds: (volume: Volume) => boolean): boolean => volumes.length > 0 && volumes.every(holds)
  const line = ({ connection, role, peerRole, disk, peerDisk }: Volume): string =>
    `cs:${connection} ro:${role}/${peerRole} ds:${disk}/${peerDisk}`
  return {
    volumes,
    minors: volumes.map(({ minor }) => minor),
    isUp: volumes.length > 0,
    isPrimary: volumes.some(({ role }) => role === "Primary"),
    isStandAlone: all(({ connection }) => connection === "StandAlone"),
    isWaiting: volumes.some(({ connection }) => connection === "WFConnection"),
    isReceiving: all(({ peerRole }) => peerRole === "Primary"),
    isSuspended: volumes.some(({ isSuspended }) => isSuspended),
    hasLostDisk: volumes.some(({ disk }) => isLost(disk)),
    hasPeerLostDisk: volumes.some(({ peerDisk }) => isLost(peerDisk)),
    isUsable: all(({ disk }) => disk === "UpToDate" || disk === "Consistent"),
    isIncomplete: all(({ disk }) => disk === "Inconsistent"),
    // An operator can change the protocol while DRBD runs.
    isMirrored: all(({ peerDisk, protocol }) => peerDisk === "UpToDate" && protocol === "C"),
    text: volumes.map(line).join(", "),
  }
}

/** Time in ms without a completed request after which a busy disk counts as hung. */
const hungAfter = 30_000

/** Notices a local disk that neither completes nor fails its requests (SPEC DR7). */
export class HangWatch {
  #counters = ""
  #movedAt = 0

  /** `now` is in ms. */
  isHung({ volumes }: DiskState, now: number): boolean {
    const busy = volumes.filter((volume) => volume.localRequests > 0 || hasForgottenRequest(volume))
    const counters = busy.map(({ minor, written, read }) => `${minor} ${written} ${read}`).join()
    if (counters !== this.#counters) this.#movedAt = now
    this.#counters = counters
    return busy.length > 0 && now - this.#movedAt >= hungAfter
  }
}

/** A request that waits for neither the peer nor the end of a suspension (SPEC DR7.3). */
function hasForgottenRequest({ openRequests, peerRequests, isSuspended }: Volume): boolean {
  return openRequests > 0 && peerRequests === 0 && !isSuspended
}
