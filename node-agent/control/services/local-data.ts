/**
 * Keeps track of the data that the units and containers of this site's services would leave behind
 * (SPEC SU11). Only the owner sees open files and containers, so the other nodes ask it.
 */
import type { ClusterConfig, ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { viewOf } from "../../../protocol/configuration/scope.ts"
import { parseJson } from "../../../protocol/json.ts"
import type { NodeId } from "../../../protocol/units.ts"
import type { CommandResult } from "../../core/step/effects.ts"
import { localDataOfStack, stacksIn } from "../../resources/compose/check.ts"
import { type FoundData, localDataOf, unaccepted } from "../../resources/systemd/data/local-data.ts"
import { outermost } from "../../resources/systemd/data/paths.ts"
import { unitNames } from "../../resources/systemd/group.ts"
import type { StatusAnswer } from "../../status/report/answer.ts"
import type { ServiceEntry } from "../../status/report/status.ts"

export interface DataWatchOptions {
  readonly self: NodeId
  readonly config: () => ClusterConfig
  readonly ask: (node: NodeId, text: string) => Promise<CommandResult | undefined>
  readonly search?: typeof localDataOf
}

/** In ms. A program creates its files soon after its start, so the pause grows fourfold from there. */
const pauses = { first: 10_000, longest: 900_000 }

interface Watched {
  /** Its resources as JSON. A change, such as a new mount, makes the findings obsolete. */
  readonly definition: string
  owner: string | undefined
  pause: number
  /** A `performance.now()`. */
  dueAt: number
  /** By owner. The data of an earlier owner is still there, and its successor may have none yet. */
  readonly found: Map<string | undefined, FoundData>
}

export class LocalDataWatch {
  readonly #options: DataWatchOptions
  readonly #watched = new Map<string, Watched>()
  readonly #searches = new Map<string, { readonly result: Promise<FoundData>; until: number }>()
  #config: ClusterConfig | undefined
  #isLooking = false

  constructor(options: DataWatchOptions) {
    this.#options = options
  }

  get status(): Pick<StatusAnswer, "local_data" | "cloned_programs"> {
    const { services, clones = [] } = this.#options.config()
    const local = services.flatMap(({ name: service, localData }) => {
      const { found, owner } = this.#watched.get(service) ?? {}
      if (found === undefined) return []
      const paths = outermost(
        unaccepted(
          [...found.values()].flatMap((data) => data.paths),
          localData,
        ),
      )
      const error = localData === undefined ? found.get(owner)?.error : undefined
      return paths.length > 0 || error !== undefined ? [{ service, paths, error }] : []
    })
    const cloned = services.flatMap(({ name: service, onlyWith }) => {
      const units = clones.flatMap(({ name, resources }) =>
        onlyWith?.includes(name) ? programsIn(resources) : [],
      )
      return units.length > 0 ? [{ service, units }] : []
    })
    return {
      local_data: local.length > 0 ? local : undefined,
      cloned_programs: cloned.length > 0 ? cloned : undefined,
    }
  }

  /** To be called about once a second. Looks at one service at a time. */
  see(services: readonly Pick<ServiceEntry, "name" | "state" | "owner">[]): void {
    this.#followConfiguration()
    if (this.#isLooking) return
    for (const { name, state, owner } of services) {
      const watched = this.#watched.get(name)
      if (watched === undefined || state !== "running") continue
      if (watched.owner !== owner) Object.assign(watched, { owner, pause: pauses.first, dueAt: 0 })
      if (performance.now() >= watched.dueAt) return void this.#look(name, watched)
    }
  }

  /** Searches this machine. Nodes that ask at about the same time share one search. */
  here(service: string): Promise<FoundData> {
    const last = this.#searches.get(service)
    if (last !== undefined && performance.now() < last.until) return last.result
    const search = { result: this.#search(service), until: Number.POSITIVE_INFINITY }
    this.#searches.set(service, search)
    return search.result.finally(() => {
      search.until = performance.now() + pauses.first / 2
    })
  }

  async #search(service: string): Promise<FoundData> {
    const { config, self, search = localDataOf } = this.#options
    const { resources = [] } = viewOf(config(), self).services.find(({ name }) => name === service) ?? {}
    const found: FoundData[] = []
    for (const unit of programsIn(resources)) found.push(await search(unit, config()))
    for (const stack of stacksIn(resources)) found.push(await localDataOfStack(stack, resources))
    return { paths: found.flatMap(({ paths }) => paths), error: found.find(({ error }) => error)?.error }
  }

  async #look(service: string, watched: Watched): Promise<void> {
    const { config, self, ask } = this.#options
    const owner = config().nodes.find(({ name }) => name === watched.owner)?.id ?? self
    this.#isLooking = true
    const result =
      owner === self ? undefined : await ask(owner, JSON.stringify({ kind: "local-data", service }))
    if (result?.kind !== "refused" || result.reason !== "busy") {
      const answer = result?.kind === "done" ? parseJson<FoundData>(result.message) : undefined
      if (answer?.paths !== undefined) watched.found.set(watched.owner, answer)
      // If an older agent owns the service, this node's stopped unit is the best evidence.
      else if (owner === self || !watched.found.get(watched.owner)?.paths.length)
        watched.found.set(watched.owner, await this.here(service))
      watched.dueAt = performance.now() + watched.pause
      watched.pause = Math.min(4 * watched.pause, pauses.longest)
    }
    this.#isLooking = false
  }

  #followConfiguration(): void {
    const config = this.#options.config()
    if (config === this.#config) return
    this.#config = config
    const before = new Map(this.#watched)
    this.#watched.clear()
    this.#searches.clear()
    for (const { name, resources } of config.services) {
      if (programsIn(resources).length + stacksIn(resources).length === 0) continue
      const definition = JSON.stringify(resources)
      const old = before.get(name)
      const fresh = { definition, owner: undefined, pause: pauses.first, dueAt: 0, found: new Map() }
      this.#watched.set(name, old?.definition === definition ? old : fresh)
    }
  }
}

function programsIn(resources: ServiceConfig["resources"]): readonly string[] {
  return unitNames(resources).filter((unit) => !unit.endsWith("mount"))
}
