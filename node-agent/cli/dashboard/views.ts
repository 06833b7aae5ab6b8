/** Builds the data of each page from the local agent's answers. */
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { type WallTime, wallTime } from "../../../protocol/units.ts"
import { conditionLooks } from "../../../worker/portable/dashboard/diagram/looks.ts"
import type { Page } from "../../../worker/portable/dashboard/pages/index.ts"
import { wantedBy } from "../../../worker/portable/dashboard/timeline/data.ts"
import type { View } from "../../../worker/portable/dashboard/view.ts"
import { whatIfOf } from "../../../worker/portable/dashboard/what-if.ts"
import type { HistoryEntry } from "../../control/history/history.ts"
import { withOtherSites } from "../../status/verdict/overview/all-sites.ts"
import { overviewOf } from "../../status/verdict/overview/overview.ts"
import { fetchConfiguration, fetchFreshStatus, fetchHistory, fetchStatus } from "../agent-client.ts"
import { gatherHistory } from "../history/gather.ts"
import { askNode } from "../questions.ts"
import { readPastTime } from "../time.ts"
import { OtherSites } from "./other-sites.ts"
import { timelineOf } from "./timeline.ts"

export type PageName = "overview" | "heartbeats" | "timeline" | "what-if" | "changes"

export const livePages = ["overview", "heartbeats", "what-if"] as const
export type LivePage = (typeof livePages)[number]

/** Pages are updated several times a second. */
const staleAfter = 5_000

export class Views {
  readonly #runtimeDirectory: string
  readonly #now: () => WallTime
  readonly #otherSites: OtherSites
  #config: ClusterConfig | undefined
  /** The name of the cluster, as of the last view. */
  cluster = ""
  /** The name of this node, after the first view. */
  node: string | undefined

  constructor(runtimeDirectory: string, now: () => WallTime) {
    this.#runtimeDirectory = runtimeDirectory
    this.#now = now
    this.#otherSites = new OtherSites((peer) => askNode(runtimeDirectory, peer, { kind: "overview" }))
  }

  async view(name: PageName, query: URLSearchParams): Promise<View> {
    this.node ??= (await fetchStatus(this.#runtimeDirectory)).status.node.name
    switch (name) {
      case "overview":
      case "heartbeats":
      case "what-if":
        return this.live(name)
      case "timeline":
        return this.#still(await this.#timeline(query))
      case "changes":
        return this.#still(await this.#changes())
    }
  }

  /** A view that is updated continuously. A `fresh` one is from a status taken after this call. */
  async live(name: LivePage, how?: "fresh"): Promise<View> {
    const directory = this.#runtimeDirectory
    const answer = await (how === "fresh" ? fetchFreshStatus(directory) : fetchStatus(directory, "often"))
    const { checksum } = answer.status.configuration
    if (this.#config?.checksum !== checksum) await this.#configuration()
    const config = this.#config ?? (await this.#configuration())
    const now = this.#now()
    const live = { kind: "stream", path: `live?page=${name}` } as const
    if (name === "what-if") return { page: whatIfOf(config), now, age: answer.age_ms, staleAfter, live }
    const own = overviewOf(answer, config, now)
    const reports = name === "overview" ? await this.#otherSites.reports(answer.status) : new Map()
    const overview = withOtherSites(own, answer.status, reports)
    return {
      page: { kind: name, picture: overview, canOperate: true },
      now,
      age: answer.age_ms,
      staleAfter,
      state: conditionLooks[overview.verdict.condition].word,
      live,
    }
  }

  async #configuration(): Promise<ClusterConfig> {
    const config = await fetchConfiguration(this.#runtimeDirectory)
    this.#config = config
    this.cluster = config.name
    return config
  }

  async #timeline(query: URLSearchParams): Promise<Page> {
    const config = await this.#configuration()
    const wanted = wantedBy(Object.fromEntries(query), this.#now())
    const gathered = await gatherHistory(this.#runtimeDirectory, wallTime(wanted.from), undefined, true)
    return { kind: "timeline", data: timelineOf(gathered, config, { ...wanted, until: this.#now() }) }
  }

  /** Commands that this node's agent received, newest first. */
  async #changes(): Promise<Page> {
    await this.#configuration()
    const entries: readonly HistoryEntry[] = await fetchHistory(
      this.#runtimeDirectory,
      readPastTime("since", "90d"),
    )
    const rows = entries.flatMap((entry) =>
      entry.kind === "command" ? [{ at: entry.at_ms, ...entry.command }] : [],
    )
    return { kind: "changes", rows: rows.toReversed() }
  }

  #still(page: Page): View {
    return { page, now: this.#now(), age: 0, staleAfter: undefined, live: { kind: "still" } }
  }
}
