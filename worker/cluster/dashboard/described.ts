/** The description of a cluster as the dashboard reads it. */
import type { ReportedOverview } from "../../../protocol/witness/reported-overview.ts"
import type { Severity } from "../../../protocol/witness/summaries.ts"
import type { DescribedPast } from "../../portable/dashboard/timeline/described.ts"
import type { ShownVerdict } from "../verdicts.ts"

/** The fields of `GET /v1/clusters/:cluster` that the pages use, and those that only the pages get. */
export interface Described {
  readonly cluster: string
  /** Missing while the object still runs an older version than the Worker. */
  readonly verdict?: ShownVerdict
  readonly configuration: {
    readonly dead_man_ms: number
    readonly simulated?: string | undefined
    readonly nodes: readonly { readonly node: number; readonly name?: string | undefined }[]
  }
  readonly leases: readonly {
    readonly name: string
    readonly epoch: number
    readonly ttl_ms: number
    readonly holder?: { readonly site?: string; readonly members?: readonly number[] } | undefined
  }[]
  readonly sites: readonly (DescribedPast["sites"][number] & {
    readonly last_heard_at_ms?: number
    readonly verdict?: ShownVerdict
  })[]
  readonly nodes: readonly (DescribedPast["nodes"][number] & { readonly last_heard_at_ms?: number })[]
  readonly services: DescribedPast["services"]
  readonly incidents: readonly DescribedIncident[]
  readonly events: DescribedPast["events"]
  /** The latest report of each site, however old. */
  readonly reports?: readonly DescribedReport[]
  readonly silences?: readonly { readonly text: string; readonly until: number }[]
}

export interface DescribedIncident {
  readonly severity: Severity
  readonly id: string
  readonly kind: string
  readonly subject: string
  readonly title: string
  readonly state: string
}

export interface DescribedReport {
  readonly site: string
  readonly node: number
  readonly hears?: readonly string[] | undefined
  readonly tickets: readonly string[]
  readonly uplinks: Readonly<Record<number, "ok" | "failing">>
  /** Another site has since taken over one of its tickets. */
  readonly isSuperseded: boolean
  /** It is from an agent before version 0.3.0. */
  readonly isOlder: boolean
  readonly overview?: ReportedOverview | undefined
}

export function openIncidentsIn({ incidents }: Described): number {
  return incidents.filter(({ state }) => state === "open" || state === "acknowledged").length
}
