/** What a node tells the dashboard of another site. It is only displayed. */
import * as v from "valibot"
import type { ClusterConfig } from "../../../../protocol/configuration/cluster.ts"
import { fromElsewhere } from "../../../../protocol/verdict.ts"
import { reportedOverviewSchema } from "../../../../protocol/witness/reported-overview.ts"
import type { StatusAnswer } from "../../report/answer.ts"
import { overviewOf } from "./overview.ts"
import { controlsOf, reportedOverview } from "./reported.ts"

/** The buttons for what the site is in charge of (SPEC O9). */
const controlsSchema = v.object({
  nodes: v.array(v.object({ name: v.string(), confirm: v.string(), isDangerous: v.boolean() })),
  services: v.array(
    v.object({
      name: v.string(),
      targets: v.pipe(v.array(v.object({ id: v.number(), name: v.string() })), v.readonly()),
      isStopped: v.boolean(),
      maintenance: v.boolean(),
    }),
  ),
  tickets: v.array(v.object({ ticket: v.string(), targets: v.pipe(v.array(v.string()), v.readonly()) })),
})

export const siteReportSchema = v.object({
  age_ms: v.pipe(v.number(), v.minValue(0)),
  /** The configuration and the membership that the overview describes. */
  checksum: v.string(),
  members: v.array(v.string()),
  overview: reportedOverviewSchema,
  /** Agents before 0.4.0 take no commands from other sites, and leave it out. */
  controls: v.optional(controlsSchema),
})

export type SiteReport = v.InferOutput<typeof siteReportSchema>

/** Undefined if the overview is too large. */
export function siteReport(answer: StatusAnswer, config: ClusterConfig, now: number): SiteReport | undefined {
  const { age_ms, status } = answer
  const whole = overviewOf(answer, config, now, fromElsewhere(status.node))
  const overview = reportedOverview(whole)
  const members = [...(status.ring?.members ?? [])]
  const { checksum } = status.configuration
  return overview && { age_ms, checksum, members, overview, controls: controlsOf(whole) }
}
