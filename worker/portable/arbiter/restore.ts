/**
 * A witness whose data was restored or copied has forgotten votes and configurations, and a lone node cannot
 * notice that (SPEC W23). So it withholds all votes until its forgotten leases have expired, and either all
 * nodes or an operator have confirmed its state. Pure.
 */
import { millis, type SiteId, stretched } from "../../../protocol/units.ts"
import type { Summary } from "../../../protocol/witness/summaries.ts"
import type { Arbitration } from "./arbiter.ts"
import type { ArbiterState } from "./state.ts"

export interface Restore {
  /** Differs for each restore. */
  readonly id: string
  /** Missing once the witness votes again. */
  readonly hold?: Hold | undefined
}

interface Hold {
  /** In ms: a lower bound for the time since the restore, and the clock when it was last raised. */
  readonly waited: number
  readonly at?: number
  /** In ms: the longest lease that the forgotten state may have had. */
  readonly longest: number
  readonly confirmed: readonly SiteId[]
}

/** The keepalive interval during a hold, because only posts advance its time. */
export const heldKeepalive = millis(2_000)
/** In ms. A step of the clock, which is likely on a new machine, shortens the wait by no more than this. */
const stepMax = 3_000

export function newRestore(id: string): Restore {
  return { id, hold: { waited: 0, longest: 0, confirmed: [] } }
}

/** The restore after `summaries` were arbitrated. `now` is the witness's clock in ms. */
export function advanceRestore(
  restore: Restore | undefined,
  { state, inadmissible }: Arbitration,
  summaries: readonly Summary[],
  now: number,
): Restore | undefined {
  if (restore?.hold === undefined) return restore
  const { id, hold } = restore
  const { sites, rho } = state.rules
  // A node that uses another configuration, or has seen later votes, confirms nothing.
  const agreeing = summaries.filter((_, index) => inadmissible[index] === undefined)
  const confirmed = sites.filter(
    (site) => hold.confirmed.includes(site) || agreeing.some((each) => confirms(each, site, id, state)),
  )
  const waited = hold.waited + Math.min(Math.max(now - (hold.at ?? now), 0), stepMax)
  const longest = Math.max(hold.longest, longestTtl(state, summaries))
  const hasExpired = waited >= stretched(millis(longest), rho) + stepMax
  if (hasExpired && confirmed.length === sites.length) return { id }
  return { id, hold: { waited, at: now, longest, confirmed } }
}

function confirms(summary: Summary, site: SiteId, id: string, { rules }: ArbiterState): boolean {
  // Corosync clusters have no command for accepting a witness.
  if (summary.accepts === id || summary.state.posting === "each") return true
  const members = summary.site === site ? (summary.view?.members ?? []) : []
  return rules.nodes.every((each) => each.site !== site || members.includes(each.node))
}

function longestTtl({ rules, leases }: ArbiterState, summaries: readonly Summary[]): number {
  const claimed = summaries.flatMap(({ claims }) => claims.filter((claim) => claim.kind !== "release"))
  const ttls = [...Object.values(leases), ...claimed].map(({ ttl }) => ttl)
  return Math.max(rules.voiceTtl, rules.mandateTtl, ...ttls)
}
