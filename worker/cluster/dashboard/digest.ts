/**
 * Keeps the cluster's line in the registry's list up to date, so that opening the list wakes no cluster (SPEC
 * A5). The object sends its digest when that changes, and the cron trigger's calls confirm it in between.
 */
import type { Condition } from "../../../protocol/losses.ts"
import type { WallTime } from "../../../protocol/units.ts"
import type { AlertTables } from "../../alert-service/tables.ts"
import type { NodeRow } from "../../portable/dashboard/overview.ts"
import type { ClusterDigest } from "../../portable/dashboard/pages/clusters.ts"
import { dayMs } from "../meter.ts"
import { describeForPages, type Overview } from "../overview.ts"
import { withoutFigures } from "../watch/sites.ts"
import type { Described } from "./described.ts"
import { overviewOf } from "./overview.ts"
import { sourcesOf } from "./sources.ts"
import { holdersText } from "./votes.ts"

type ClusterState = Omit<Overview, "events" | "deliveries">

const reasonCharactersMax = 120

/**
 * An object that wakes for other work loses track of the keepalives, and assumes that the sites are heard
 * until the next post (SPEC A2). That happens all day in a healthy cluster, so it is not worth a new digest.
 */
function withAssumedAsHeard(state: ClusterState, now: WallTime): ClusterState {
  const { watch } = state.record
  const sites = Object.entries(watch.sites).map(([name, site]) => [
    name,
    site.kind === "assumed" ? { ...site, kind: "heard", at: now } : site,
  ])
  return { ...state, record: { ...state.record, watch: { ...watch, sites: Object.fromEntries(sites) } } }
}

function causeOf({ verdict }: Described, condition: Condition) {
  return condition === "no-contact" ? undefined : verdict?.problems[0]
}

function digestOf(described: Described, now: WallTime): ClusterDigest {
  const { verdict, sites, nodes, services, paths } = overviewOf(described, now)
  const { condition, sentence } = verdict
  const running = services.filter(({ state }) => state === "running")
  const letterOf = ({ name, state }: NodeRow): string =>
    state === "up"
      ? running.some(({ owner }) => owner === name)
        ? "r"
        : "u"
      : state === "unknown"
        ? "?"
        : "d"
  const isCutOff = (ends: readonly (string | undefined)[]): boolean =>
    paths.find(({ between }) => ends.every((end) => between.some((each) => each === end)))?.state === "cut"
  const cause = causeOf(described, condition)?.text
  const fixed: Partial<Record<Condition, string>> = {
    healthy: "",
    "never-heard": "Registered; start its agents",
  }
  const reason = fixed[condition] ?? cause ?? sentence.replace(/\.$/, "")
  const isCounted = services.length > 0 && services.every(({ state }) => state !== "unknown")
  const silentSince = sites.flatMap(({ state, heardAt }) => (state === "silent" && heardAt) || [])
  return {
    condition,
    reason: reason.length > reasonCharactersMax ? `${reason.slice(0, reasonCharactersMax)}\u2026` : reason,
    sites: sites.map(({ name }, index) => ({
      nodes: nodes.flatMap((node) => (node.site === name ? letterOf(node) : [])).join(""),
      isCutOff: isCutOff([name, sites[index - 1]?.name]) || undefined,
    })),
    services: isCounted ? `${running.length} of ${services.length}` : undefined,
    vote: holdersText(sourcesOf(described, now)) || undefined,
    heardAt: condition === "no-contact" && silentSince.length > 0 ? Math.max(...silentSince) : undefined,
  }
}

const setting = "digest_sent"

export class DigestCopy {
  readonly #settings: AlertTables
  readonly #send: (digest: ClusterDigest) => Promise<void>
  #sent: string | undefined
  #sending = Promise.resolve(true)

  constructor(settings: AlertTables, send: (digest: ClusterDigest) => Promise<void>) {
    this.#settings = settings
    this.#send = send
  }

  /**
   * Sends the current digest if the registry does not have it, and once a day in case the registry was
   * restored. Resolves with whether the registry has it. Never fails, because no vote may depend on it.
   */
  async keep(state: ClusterState, now: WallTime): Promise<boolean> {
    try {
      const history = { events: [], deliveries: [] }
      const described = describeForPages({ ...withAssumedAsHeard(state, now), ...history }, [], now)
      const digest = digestOf(described, now)
      const text = JSON.stringify([
        { ...digest, reason: causeOf(described, digest.condition)?.id ?? withoutFigures(digest.reason) },
        Math.floor(now / dayMs),
      ])
      this.#sent ??= this.#settings.setting(setting)
      if (text !== this.#sent) {
        // An assumption does not make a cluster healthy again.
        const isAssumed = Object.values(state.record.watch.sites).some(({ kind }) => kind === "assumed")
        if (isAssumed && digest.condition === "healthy") return false
        this.#sent = text
        // One after the other, so that the newest arrives last.
        this.#sending = this.#sending.then(() => this.#deliver(digest, text))
      }
      return await this.#sending
    } catch (error) {
      return this.#failed(error)
    }
  }

  /** The next call sends the digest again. */
  forget(): void {
    this.#sent = ""
  }

  async #deliver(digest: ClusterDigest, text: string): Promise<boolean> {
    if (this.#sent !== text) return false
    try {
      await this.#send(digest)
      this.#settings.storeSetting(setting, text)
      return true
    } catch (error) {
      return this.#failed(error)
    }
  }

  #failed(error: unknown): false {
    this.forget()
    console.error({ message: "the registry did not take a cluster's state", error: String(error) })
    return false
  }
}
