/**
 * Searches one run of a service for a process whose own network bypasses the gate (SPEC GB8). The kernel has
 * no cheap list of network namespaces, so the searches become rare once the service has started.
 */
import type { Obstacle } from "../../core/step/obstacle.ts"
import { loadNative } from "../../host/kernel/native.ts"
import { listProcesses, markedIn, type ProcessMarks } from "../../host/programs/service-processes.ts"
import { ungatedNetworks } from "../../host/programs/ungated-networks.ts"
import type { Delegates } from "../../resources/delegates.ts"

/** In checks, which are a second apart. A container may get its network after its start has returned. */
const firstSearches: readonly number[] = [2, 5, 15, 60]
const checksPerSearch = { clean: 300, suspect: 60 }

export const unknownSockets: Obstacle = {
  cause: "unknown-sockets",
  detail: "its sockets cannot be checked, because systemd or the container engine does not answer",
}

interface SearchedService {
  readonly marks: () => ProcessMarks
  readonly delegates: () => Promise<Delegates>
}

export class NetworkSearch {
  readonly #service: SearchedService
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
    const networks = native.kind === "ok" ? await ungatedNetworks(native.value) : []
    if (networks.length === 0) return undefined
    const processes = await listProcesses()
    const obstacleAmong = (marks: ProcessMarks): Obstacle | undefined => {
      for (const { pid, name } of markedIn(processes, marks)) {
        const network = networks.find(({ pids }) => pids.includes(pid))
        if (network !== undefined) return obstacleOf(name, network.device)
      }
      return undefined
    }
    const marks = this.#service.marks()
    const obstacle = obstacleAmong(marks)
    if (obstacle !== undefined) return obstacle
    const { units, roots, isComplete } = await this.#service.delegates()
    return obstacleAmong({ ...marks, units, roots }) ?? (isComplete ? undefined : unknownSockets)
  }
}

function obstacleOf(program: string, device: string | undefined): Obstacle {
  const detail =
    device === undefined
      ? `${program} has a network of its own, which the agent cannot inspect`
      : `${program} bypasses the gate through its own interface ${device}`
  return { cause: "ungated-network", detail }
}
