/** What a node tells the dashboard of another site. It is only displayed. */
import * as v from "valibot"
import {
  type ReportedOverview,
  reportedOverviewSchema,
} from "../../../../protocol/witness/reported-overview.ts"
import type { StatusAnswer } from "./local-api.ts"

export const siteReportSchema = v.object({
  age_ms: v.pipe(v.number(), v.minValue(0)),
  /** The configuration and the membership that the overview describes. */
  checksum: v.string(),
  members: v.array(v.string()),
  overview: reportedOverviewSchema,
})

export type SiteReport = v.InferOutput<typeof siteReportSchema>

export function siteReport({ age_ms, status }: StatusAnswer, overview: ReportedOverview): SiteReport {
  const members = [...(status.ring?.members ?? [])]
  return { age_ms, checksum: status.configuration.checksum, members, overview }
}
