/** All pages by name. The server and the browser render them from the same data. */
import type { Element } from "../element.ts"
import type { Overview } from "../overview.ts"
import { type ChangeRow, changes } from "./changes.ts"
import { type DeliveryRow, deliveries } from "./deliveries.ts"
import { heartbeats } from "./heartbeats.ts"
import { type ExplainedIncident, type IncidentRow, incident, incidents } from "./incidents.ts"
import { overview } from "./overview.ts"
import { rules, type SilenceRow, silences } from "./silences.ts"
import { type TimelineData, timeline } from "./timeline.ts"
import { unknownConfiguration, type WhatIfAnswer, type WhatIfPart, whatIfPage } from "./what-if.ts"

export type Page =
  | { readonly kind: "overview" | "heartbeats"; readonly picture: Overview; readonly canOperate: boolean }
  | { readonly kind: "timeline"; readonly data: TimelineData }
  | { readonly kind: "changes"; readonly rows: readonly ChangeRow[] }
  | { readonly kind: "incidents"; readonly rows: readonly IncidentRow[]; readonly canOperate: boolean }
  | { readonly kind: "incident"; readonly row: ExplainedIncident; readonly canOperate: boolean }
  | { readonly kind: "deliveries"; readonly rows: readonly DeliveryRow[]; readonly canOperate: boolean }
  | { readonly kind: "silences"; readonly rows: readonly SilenceRow[]; readonly canOperate: boolean }
  | { readonly kind: "rules"; readonly text: string }
  | { readonly kind: "unknown-configuration" }
  | {
      readonly kind: "what-if"
      readonly parts: readonly WhatIfPart[]
      /** The cluster's configuration for the simulator, as JSON. */
      readonly configuration: object
    }

/** The user's selections on the page. */
export interface Choices {
  /** An instant on the timeline. */
  readonly cursor?: number | undefined
  readonly whatIf?: WhatIfAnswer | undefined
}

/** `now` is a time on the server's clock. */
export function draw(page: Page, now: number, { cursor, whatIf }: Choices = {}): Element {
  switch (page.kind) {
    case "overview":
      return overview(page.picture, { now, canOperate: page.canOperate })
    case "heartbeats":
      return heartbeats(page.picture, page)
    case "timeline":
      return timeline(page.data, cursor)
    case "changes":
      return changes(page.rows)
    case "incidents":
      return incidents(page.rows, { now, canOperate: page.canOperate })
    case "incident":
      return incident(page.row, { now, canOperate: page.canOperate })
    case "deliveries":
      return deliveries(page.rows, page.canOperate)
    case "silences":
      return silences(page.rows, page.canOperate)
    case "rules":
      return rules(page.text)
    case "unknown-configuration":
      return unknownConfiguration()
    case "what-if":
      return whatIfPage(page.parts, whatIf)
  }
}
