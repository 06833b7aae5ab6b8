/** Builds the pages' data from the witness's state of a cluster. */

import { silencesMax } from "../../alert-service/incidents-store.ts"
import type { ClusterWitness } from "../../cluster/cluster.ts"
import { bodyOf, type Content, type PageRequest } from "../../cluster/dashboard/body.ts"
import { type Described, openIncidentsIn } from "../../cluster/dashboard/described.ts"
import { overviewOf } from "../../cluster/dashboard/overview.ts"
import type { SessionId } from "../../cluster/dashboard/sessions.ts"
import { readClock } from "../../common/clock.ts"
import type { Environment } from "../../common/environment.ts"
import { conditionLooks } from "../../portable/dashboard/diagram/looks.ts"
import type { Page } from "../../portable/dashboard/pages/index.ts"
import { whatIfOf } from "../../portable/dashboard/what-if.ts"
import type { ApiCommand } from "../api.ts"
import { askCluster } from "../clusters.ts"
import { runCommand } from "../commands.ts"
import { changeRow } from "./changes.ts"
import { readRegistered } from "./configuration.ts"
import { shownRules } from "./rules.ts"

export const pages = [
  { name: "overview", href: "./", label: "Overview" },
  { name: "incidents", href: "incidents", label: "Incidents" },
  { name: "deliveries", href: "deliveries", label: "Deliveries" },
  { name: "silences", href: "silences", label: "Silences" },
  { name: "rules", href: "rules", label: "Rules" },
  { name: "timeline", href: "timeline", label: "Timeline" },
  { name: "what-if", href: "what-if", label: "What if" },
  { name: "changes", href: "changes", label: "Changes" },
] as const
export type PageName = (typeof pages)[number]["name"]

/** Each poll costs two requests of the day's quota. */
const pollEvery = 15_000
/** For a page that is left open, for example on a wall. */
const idleEvery = 60_000
/** For a page that has not polled, as in a hidden tab. A failed poll makes it stale at once. */
const staleAfter = 60_000
const shownMax = 100

/** A request for a page that polls `path`. */
export function polled(path: string, { query, frame }: PageQuery): PageRequest {
  // Hono's query has no prototype, and only plain objects can be sent to a Durable Object.
  return { query: { ...query }, frame, staleAfter, live: { kind: "poll", path, every: pollEvery, idleEvery } }
}

export type PageQuery = Pick<PageRequest, "query" | "frame">

export interface Viewer {
  readonly environment: Environment<ClusterWitness>
  readonly cluster: string
  readonly canOperate: boolean
  /** Undefined for users of Cloudflare Access. */
  readonly session: SessionId | undefined
}

/** The response's body. `undefined` if there is no such cluster or incident, or if the session has ended. */
export async function pageBody(
  viewer: Viewer,
  name: PageName,
  asked: PageQuery,
): Promise<string | undefined> {
  const { environment, cluster, session } = viewer
  const request = polled(`data?${new URLSearchParams({ ...asked.query, page: name })}`, asked)
  if (name === "timeline")
    return askCluster(environment, cluster, async (object) => await object.timelinePage(request, session))
  const content = await contentOf(viewer, name, asked.query)
  return content && bodyOf(request, content)
}

async function contentOf(
  viewer: Viewer,
  name: Exclude<PageName, "timeline">,
  query: PageQuery["query"],
): Promise<Content | undefined> {
  const now = readClock()
  const visit: Visit = { ...viewer }
  if (name === "overview") {
    const described = await describe(visit)
    if (described === undefined) return undefined
    // The page dates old reports itself.
    const picture = overviewOf(described, now)
    return {
      page: { kind: "overview", picture, canOperate: false },
      now,
      state: conditionLooks[picture.verdict.condition].word,
      openIncidents: visit.openIncidents,
    }
  }
  const page = await listOf(visit, name, query)
  return page && { page, now, openIncidents: visit.openIncidents }
}

/** Each answer of the cluster's object also sets the number of open incidents, which so costs no request. */
interface Visit extends Viewer {
  openIncidents?: number | undefined
}

async function listOf(
  viewer: Visit,
  name: Exclude<PageName, "overview" | "timeline">,
  query: Readonly<Record<string, string>>,
): Promise<Page | undefined> {
  const { canOperate } = viewer
  const first = { after: "", limit: shownMax }
  switch (name) {
    case "incidents": {
      if (query.id !== undefined) {
        const row = await ask(viewer, { to: "alerts", command: { kind: "explain", incident: query.id } })
        return row && { kind: "incident", row, canOperate }
      }
      const answer = await ask(viewer, {
        to: "alerts",
        command: { kind: "list-incidents", state: "worst-first", ...first },
      })
      return answer && { kind: "incidents", rows: answer.incidents, omitted: answer.omitted ?? 0, canOperate }
    }
    case "deliveries": {
      const command = { kind: "list-deliveries", state: "", ...first } as const
      const answer = await ask(viewer, { to: "alerts", command })
      return answer && { kind: "deliveries", rows: answer.deliveries, hasMore: "next" in answer, canOperate }
    }
    case "silences": {
      const answer = await ask(viewer, {
        to: "alerts",
        command: { kind: "list-silences", ...first, limit: silencesMax },
      })
      return answer && { kind: "silences", rows: answer.silences, match: query.match, canOperate }
    }
    case "rules": {
      const answer = await ask(viewer, { to: "alerts", command: { kind: "show-rules" } })
      return answer && { kind: "rules", rules: shownRules(answer) }
    }
    case "changes": {
      const answer = await ask(viewer, {
        to: "administration",
        command: { kind: "list-changes", ...first },
      })
      return answer && { kind: "changes", rows: answer.changes.map(changeRow), hasMore: "next" in answer }
    }
    case "what-if": {
      const described = await describe(viewer)
      if (described === undefined) return undefined
      const config = await readRegistered(described.configuration)
      return config === undefined ? { kind: "unknown-configuration" } : whatIfOf(config)
    }
  }
}

async function describe(visit: Visit): Promise<Described | undefined> {
  const { environment, cluster, session } = visit
  const text = await askCluster(
    environment,
    cluster,
    async (object) => await object.describe("live", session),
  )
  const described: Described | undefined = text === undefined ? undefined : JSON.parse(text)
  visit.openIncidents = described && openIncidentsIn(described)
  return described
}

/** The object's answer has the form that the API documents. */
async function ask(visit: Visit, command: ApiCommand) {
  const { environment, cluster, session } = visit
  const answer = await runCommand(environment, cluster, command, "", session)
  if (answer?.kind !== "ok") return undefined
  visit.openIncidents = answer.openIncidents
  return JSON.parse(answer.body)
}
