/** All pages by name. The server and the browser render them from the same data. */
import type { Layout, Trial } from "../diagram/simulated.ts"
import type { Element } from "../element.ts"
import type { Overview } from "../overview.ts"
import type { TimelineData } from "../timeline/data.ts"
import { type ChangeList, changes } from "./changes.ts"
import { type ClusterList, clusters } from "./clusters.ts"
import { type DeliveryRow, deliveries } from "./deliveries.ts"
import { heartbeats } from "./heartbeats.ts"
import { type ExplainedIncident, type IncidentList, incident, incidents } from "./incidents.ts"
import { overview } from "./overview.ts"
import { rules, type ShownRules } from "./rules.ts"
import { type SilenceRow, silences } from "./silences.ts"
import { timeline } from "./timeline.ts"
import { unknownConfiguration, whatIfPage } from "./what-if.ts"

export type Page =
  | { readonly kind: "overview" | "heartbeats"; readonly picture: Overview; readonly canOperate: boolean }
  | { readonly kind: "timeline"; readonly data: TimelineData }
  | { readonly kind: "clusters"; readonly list: ClusterList }
  | ({ readonly kind: "changes" } & ChangeList)
  | ({ readonly kind: "incidents"; readonly canOperate: boolean } & IncidentList)
  | { readonly kind: "incident"; readonly row: ExplainedIncident; readonly canOperate: boolean }
  | {
      readonly kind: "deliveries"
      readonly rows: readonly DeliveryRow[]
      readonly hasMore: boolean
      readonly canOperate: boolean
    }
  | {
      readonly kind: "silences"
      readonly rows: readonly SilenceRow[]
      readonly match: string | undefined
      readonly canOperate: boolean
    }
  | { readonly kind: "rules"; readonly rules: ShownRules }
  | { readonly kind: "unknown-configuration" }
  | {
      readonly kind: "what-if"
      readonly layout: Layout
      /** The cluster's configuration for the simulator, as JSON. */
      readonly configuration: object
    }

/** The user's selections on the page. */
export interface Choices {
  readonly whatIf?: Trial | undefined
}

/** `now` is a time on the server's clock. */
export function draw(page: Page, now: number, { whatIf }: Choices = {}): Element {
  switch (page.kind) {
    case "overview":
      return overview(page.picture, { now, canOperate: page.canOperate })
    case "heartbeats":
      return heartbeats(page.picture, page)
    case "timeline":
      return timeline(page.data)
    case "clusters":
      return clusters(page.list, now)
    case "changes":
      return changes(page)
    case "incidents":
      return incidents(page, { now, canOperate: page.canOperate })
    case "incident":
      return incident(page.row, { now, canOperate: page.canOperate })
    case "deliveries":
      return deliveries(page.rows, page.hasMore, page.canOperate)
    case "silences":
      return silences(page.rows, { now, ...page })
    case "rules":
      return rules(page.rules)
    case "unknown-configuration":
      return unknownConfiguration()
    case "what-if":
      return whatIfPage(page.layout, whatIf)
  }
}
