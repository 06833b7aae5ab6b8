/**
 * Searches one run of a service for a process whose own network bypasses the gate (SPEC GB8). The kernel has
 * no cheap list of network namespaces, so the searches become rare once the service has started.
 * They also cover guests, and the sockets of what a script starts.
 */
import type { ResourceConfig } from "../../../protocol/configuration/cluster.ts"
import type { Obstacle } from "../../core/step/obstacle.ts"
import { loadNative } from "../../host/kernel/native.ts"
import { listProcesses, markedIn, type ProcessMarks, tapsOf } from "../../host/programs/service-processes.ts"
import {
  directTaps,
  type Tap,
  type UngatedNetwork,
  ungatedNetworks,
} from "../../host/programs/ungated-networks.ts"
import {
  findSocketUser,
  ofOtherProcesses,
  socketNames,
  ungatedSockets,
} from "../../host/programs/ungated-sockets.ts"
import type { Delegates } from "../../resources/delegates.ts"
import {
  delegatesIn,
  type Scripted,
  scriptedBy,
  scriptedByUnit,
  scriptedWithMembers,
} from "../../resources/scripted.ts"

/** In checks, which are a second apart. A container may get its network after its start has returned. */
const firstSearches: readonly number[] = [2, 5, 15, 60]
const checksPerSearch = { clean: 300, suspect: 60 }

export const unknownSockets: Obstacle = {
  cause: "unknown-sockets",
  detail: "its sockets cannot be checked, because systemd or the container engine does not answer",
}

interface SearchedService {
  readonly programs: readonly ResourceConfig[]
  readonly marks: () => ProcessMarks
  readonly delegates: () => Promise<Delegates>
}

export class NetworkSearch {
  readonly #service: SearchedService
  /** Kept for the run, so that an idle node does not ask systemd again. */
  readonly #ofUnits = new Map<string, Scripted>()
  /** Read once, because a later edit of a script does not change what this run has started. */
  #ofResources: readonly Scripted[] | undefined
  #checks = 0
  #isSearching = false
  /** The check at which the first of the unanswered searches in a row began. */
  #unansweredAt: number | undefined
  found: Obstacle | undefined

  constructor(service: SearchedService) {
    this.#service = service
  }

  /** Called with each check of the service. Searches if that is due. */
  async check(): Promise<void> {
    this.#checks += 1
    const isClean = this.found === undefined && this.#unansweredAt === undefined
    const period = isClean ? checksPerSearch.clean : checksPerSearch.suspect
    const isDue = firstSearches.includes(this.#checks) || this.#checks % period === 0
    if (!isDue || this.#isSearching) return
    const began = this.#checks
    this.#isSearching = true
    const found = await this.#search()
    this.#isSearching = false
    this.#unansweredAt = found === unknownSockets ? (this.#unansweredAt ?? began) : undefined
    if (this.#unansweredAt === undefined) this.found = found
    else if (began - this.#unansweredAt >= checksPerSearch.suspect) this.found ??= found
  }

  async #search(): Promise<Obstacle | undefined> {
    const native = await loadNative()
    // Without the C library there is no gate, and the core stops the service.
    if (native.kind !== "ok") return undefined
    const networks = await ungatedNetworks(native.value)
    const taps = directTaps(native.value)
    const sockets = await ofOtherProcesses(ungatedSockets())
    this.#ofResources ??= this.#service.programs.map(scriptedBy)
    const ofResources = this.#ofResources

    const marks = this.#service.marks()
    // These come first, because systemd or an engine may be slow to answer.
    const own = guestAmong(ofResources) ?? (await interfaceAmong(marks, networks, taps))
    if (own !== undefined) return own

    await this.#readUnits(marks.units, scriptedByUnit)
    await this.#readUnits(
      ofResources.flatMap(({ units }) => units),
      scriptedWithMembers,
    )
    const scripted = [...ofResources, ...this.#ofUnits.values()]
    // An idle node does not ask the container engine while there is nothing that a container could own.
    const hasBypass = networks.length + taps.length > 0 || sockets !== undefined
    const delegates = hasBypass ? [await delegatesIn(scripted)] : []
    if (networks.length + taps.length > 0) delegates.push(await this.#service.delegates())
    const units = delegates.flatMap((each) => each.units)
    const roots = delegates.flatMap((each) => each.roots)
    const delegated = { leaseFile: marks.leaseFile, resources: [], units, roots }
    const obstacle = guestAmong(scripted) ?? (await interfaceAmong(delegated, networks, taps))
    if (obstacle !== undefined) return obstacle

    const hasDelegates = units.length + roots.length > 0
    const user = sockets && hasDelegates ? await findSocketUser(native.value, sockets, delegated) : undefined
    if (user !== undefined) {
      const detail = `${user.program} bypasses the gate through ${socketNames[user.socket]}`
      return { cause: "ungated-network", detail }
    }
    // A unit that only a script names does not count, because `service` also works without systemd.
    const hasReadUnits = marks.units.every((unit) => this.#ofUnits.has(unit))
    return hasReadUnits && delegates.every(({ isComplete }) => isComplete) ? undefined : unknownSockets
  }

  /** The next search asks again for a unit that systemd has not shown. */
  async #readUnits(units: readonly string[], read: typeof scriptedByUnit): Promise<void> {
    const unread = [...new Set(units)].filter((unit) => !this.#ofUnits.has(unit))
    await Promise.allSettled(unread.map(async (unit) => this.#ofUnits.set(unit, await read(unit))))
  }
}

function guestAmong(scripted: readonly Scripted[]): Obstacle | undefined {
  const [starter] = scripted.flatMap(({ guest }) => guest ?? [])
  if (starter === undefined) return undefined
  return { cause: "ungated-network", detail: `${starter} starts a guest, which the gate cannot fence` }
}

async function interfaceAmong(
  marks: ProcessMarks,
  networks: readonly UngatedNetwork[],
  taps: readonly Tap[],
): Promise<Obstacle | undefined> {
  if (networks.length + taps.length === 0) return undefined
  for (const { pid, name } of markedIn(await listProcesses(), marks)) {
    const network = networks.find(({ pids }) => pids.includes(pid))
    if (network !== undefined) return obstacleOf(name, network.device)
    const held = taps.length === 0 ? [] : await tapsOf(pid)
    const tap = taps.find(({ handle }) => held.includes(handle))
    if (tap !== undefined) return obstacleOf(name, tap.name)
  }
  return undefined
}

function obstacleOf(program: string, device: string | undefined): Obstacle {
  const detail =
    device === undefined
      ? `${program} has a network of its own, which the agent cannot inspect`
      : `${program} bypasses the gate through its own interface ${device}`
  return { cause: "ungated-network", detail }
}
