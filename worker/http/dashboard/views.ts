/** Builds the pages' data from the witness's state of a cluster. */

import { silencesMax } from "../../alert-service/incidents-store.ts"
import type { ClusterWitness } from "../../cluster/cluster.ts"
import type { Described } from "../../cluster/dashboard/described.ts"
import { overviewOf } from "../../cluster/dashboard/overview.ts"
import type { SessionId } from "../../cluster/dashboard/sessions.ts"
import type { Detail } from "../../cluster/overview.ts"
import { readClock } from "../../common/clock.ts"
import type { Environment } from "../../common/environment.ts"
import { conditionLooks } from "../../dashboard/diagram/looks.ts"
import type { Page } from "../../dashboard/pages/index.ts"
import { wantedBy } from "../../dashboard/timeline/data.ts"
import type { Live, View } from "../../dashboard/view.ts"
import { whatIfOf } from "../../dashboard/what-if.ts"
import type { ApiCommand } from "../api.ts"
import { askCluster } from "../clusters.ts"
import { runCommand } from "../commands.ts"
import { changeRow } from "./changes.ts"
import { readRegistered } from "./configuration.ts"
import { shownRules } from "./rules.ts"
import { timelineOf } from "./timeline.ts"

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
/** Four unanswered polls. */
export const staleAfter = 60_000
const shownMax = 100

export function polled(path: string): Live {
  return { kind: "poll", path, every: pollEvery, idleEvery }
}

export interface Viewer {
  readonly environment: Environment<ClusterWitness>
  readonly cluster: string
  readonly canOperate: boolean
  /** Undefined for users of Cloudflare Access. */
  readonly session: SessionId | undefined
}

/** `undefined` if there is no such cluster or incident, or if the session has ended. */
export async function viewOf(
  viewer: Viewer,
  name: PageName,
  query: Readonly<Record<string, string>>,
): Promise<View | undefined> {
  const now = readClock()
  const search = new URLSearchParams({ ...query, page: name })
  const live = polled(`data?${search}`)
  if (name === "overview") {
    const described = await describe(viewer, "live")
    if (described === undefined) return undefined
    // The page dates old reports itself.
    const picture = overviewOf(described, now)
    return {
      page: { kind: "overview", picture, canOperate: false },
      ...{ now, age: 0, staleAfter, live },
      state: conditionLooks[picture.verdict.condition].word,
      openIncidents: picture.incidents?.length,
    }
  }
  const visit: Visit = { ...viewer }
  const page = await listOf(visit, name, query, now)
  return page && { page, now, age: 0, staleAfter, live, openIncidents: visit.openIncidents }
}

/** Each answer of the cluster's object also sets the number of open incidents, which so costs no request. */
interface Visit extends Viewer {
  openIncidents?: number | undefined
}

async function listOf(
  viewer: Visit,
  name: Exclude<PageName, "overview">,
  query: Readonly<Record<string, string>>,
  now: number,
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
      const described = await describe(viewer, "live")
      if (described === undefined) return undefined
      const config = await readRegistered(described.configuration)
      return config === undefined ? { kind: "unknown-configuration" } : whatIfOf(config)
    }
    case "timeline": {
      const described = await describe(viewer, "timeline")
      return described && { kind: "timeline", data: timelineOf(described, wantedBy(query, now)) }
    }
  }
}

async function describe(visit: Visit, detail: Detail): Promise<Described | undefined> {
  const { environment, cluster, session } = visit
  const text = await askCluster(
    environment,
    cluster,
    async (object) => await object.describe(detail, session),
  )
  const described: Described | undefined = text === undefined ? undefined : JSON.parse(text)
  visit.openIncidents = described?.incidents.filter(({ state }) =>
    ["open", "acknowledged"].includes(state),
  ).length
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
