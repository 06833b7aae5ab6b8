/**
 * When each service last ran on its successor, according to this node's history.
 *
 * A node misses what happens while it is away, or while it does not hear another site. So only the successor
 * itself can tell that a service has never run on it. For any other node, a missing run is unknown.
 */

import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import type { WallTime } from "../../../protocol/units.ts"
import type { SuccessorRun } from "../../status/report/answer.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import type { HistoryEntry } from "./history.ts"

/** A line of the history file that is not shown: the service was seen running at another site. */
export interface SiteRun {
  readonly kind: "site-run"
  readonly at_ms: WallTime
  readonly service: string
  readonly site: string
}

/** The runs at other sites that began or ended between two statuses. */
export function siteRunsBetween(
  before: NodeStatus | undefined,
  after: NodeStatus,
  now: WallTime,
): readonly SiteRun[] {
  const siteIn = (status: NodeStatus | undefined, service: string): string | undefined => {
    const there = status?.services.find(({ name }) => name === service)?.at_holder
    return there?.state === "running" ? there.site : undefined
  }
  return after.services.flatMap(({ name: service }) => {
    const sites = [siteIn(before, service), siteIn(after, service)]
    if (sites[0] === sites[1]) return []
    return sites.flatMap((site): SiteRun[] =>
      site === undefined ? [] : [{ kind: "site-run", at_ms: now, service, site }],
    )
  })
}

export class LastRuns {
  /** By service and successor, the last time at which it is known to have run there. */
  readonly #times = new Map<string, Map<string, WallTime>>()
  /** By service, the node on which the last entry showed it running. */
  readonly #running = new Map<string, string>()
  #since: WallTime | undefined
  #isComplete = true

  /** To be called with each entry, oldest first. */
  note(entry: HistoryEntry | SiteRun): void {
    this.#since ??= entry.at_ms
    if (entry.kind === "site-run") this.#timesOf(entry.service).set(`site ${entry.site}`, entry.at_ms)
    if (entry.kind !== "change" || entry.change.what !== "service") return
    const { subject: service, from, to, more } = entry.change
    const times = this.#timesOf(service)
    const previous = this.#running.get(service)
    // After a restart of the agent, the end of the previous run is not known.
    if (previous !== undefined && from === "running") times.set(previous, entry.at_ms)
    this.#running.delete(service)
    if (to !== "running" || !more.OWNER) return
    this.#running.set(service, more.OWNER)
    times.set(more.OWNER, entry.at_ms)
  }

  /** Entries may have been dropped, so a missing run proves nothing. */
  noteLoss(): void {
    this.#isComplete = false
  }

  /** One entry for each service that has a successor. A site without the ticket answers for itself. */
  onSuccessors({ node, outlook = [], rights }: NodeStatus, config: ClusterConfig): readonly SuccessorRun[] {
    return config.services.flatMap(({ name: service, ticket, nodes }): readonly SuccessorRun[] => {
      const { next_node, next_site } = outlook.find((each) => each.service === service) ?? {}
      if (next_node !== undefined) return [this.#runOn(service, next_node, [next_node], node.name)]
      if (next_site !== undefined)
        return [this.#runOn(service, `site ${next_site}`, [`site ${next_site}`], node.name)]
      const holder = rights.mandates.find((each) => each.ticket === ticket)?.holder ?? node.site
      const here = config.nodes.filter(({ id, site }) => site === node.site && nodes.includes(id))
      if (holder === node.site || here.length === 0) return []
      const names = here.map(({ name }) => name)
      return [this.#runOn(service, `site ${node.site}`, names, node.name)]
    })
  }

  #timesOf(service: string): Map<string, WallTime> {
    const times = this.#times.get(service) ?? new Map<string, WallTime>()
    this.#times.set(service, times)
    return times
  }

  #runOn(service: string, successor: string, nodes: readonly string[], self: string): SuccessorRun {
    const times = nodes.flatMap((node) => this.#times.get(service)?.get(node) ?? [])
    const [latest] = times.toSorted((a, b) => b - a)
    if (latest !== undefined) return { service, successor, outcome: "ran", at_ms: latest }
    return this.#isComplete && this.#since !== undefined && nodes.every((node) => node === self)
      ? { service, successor, outcome: "never", since_ms: this.#since }
      : { service, successor, outcome: "unknown" }
  }
}
