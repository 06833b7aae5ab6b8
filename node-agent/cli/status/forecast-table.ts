/** The table of all single failures. */
import type { ServiceForecast } from "../../../protocol/verdict.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import { lossOf } from "../../status/verdict/threats.ts"
import { duration } from "../../status/verdict/words.ts"
import { aligned } from "../table.ts"
import { paintState } from "./tones.ts"

/** Every failure, for `status --all`. Services with the same forecast share a row. */
export function forecastTable({ forecast = [] }: NodeStatus): readonly string[] {
  const rows = forecast.flatMap((failure) => {
    const byCells = Map.groupBy(failure.services, (each) => cellsOf(each).join())
    return [...byCells.values()].map((same) => [
      lossOf(failure),
      same.map(({ service }) => service).join(", "),
      ...same.slice(0, 1).flatMap(cellsOf),
    ])
  })
  if (rows.length === 0) return []
  const header = ["LOSS OF", "SERVICES", "OUTCOME", "WITHIN", "THEN ON", ""]
  return [
    ...aligned([header, ...rows]),
    "Times include detection, lease and vote expiry, and fencing, but not the stop and start of a service.",
    "",
  ]
}

function cellsOf({
  outcome,
  within_ms,
  nodes = [],
  sites = [],
  reason,
  by_design,
}: ServiceForecast): readonly string[] {
  const where = [...nodes, ...sites.map((site) => `site ${site}`)].join(" or ")
  const word = outcome === "not-survived" ? (by_design ? "not covered" : "NOT SURVIVED") : outcome
  return [
    by_design ? word : paintState(outcome, word),
    within_ms === undefined ? "-" : within_ms === 0 ? "no pause" : duration(within_ms),
    where || "-",
    reason ?? "",
  ]
}
