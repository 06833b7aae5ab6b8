/**
 * Keeps the lists of problems that arrive with the posts (SPEC A23): one for each site, from the node that
 * reports for it, and one for each node, with what only that node can know. Pure.
 */

import type { WallTime } from "../../../protocol/units.ts"
import { pageFacts } from "../../../protocol/witness/reported-pages.ts"
import { ownPart, type ProblemReport, problemKey } from "../../../protocol/witness/reported-problems.ts"
import type { Summary } from "../../../protocol/witness/summaries.ts"
import { type ProblemList, sourceOf } from "../../portable/alerts/problems.ts"
import type { WitnessConfiguration } from "../../portable/arbiter/configuration.ts"
import type { Watch } from "./sites.ts"

/** A post without a report comes from an older agent. It removes the lists that it would have replaced. */
export function noteProblems(
  known: readonly ProblemList[],
  { site, node, problems: report }: Summary,
  { isReporting, now }: { readonly isReporting: boolean; readonly now: WallTime },
): readonly ProblemList[] {
  const lists = new Map(known.map((list) => [sourceOf(list), list]))
  const replace = (source: Pick<ProblemList, "site" | "node">, part: ProblemReport | undefined): void => {
    const before = lists.get(sourceOf(source))
    if (part === undefined) return void lists.delete(sourceOf(source))
    const isSame = before !== undefined && keysOf(before.report) === keysOf(part)
    lists.set(sourceOf(source), {
      ...source,
      report: part,
      at: now,
      changedAt: isSame ? before.changedAt : now,
    })
  }
  replace({ site, node }, report && ownPart(report))
  if (isReporting)
    replace({ site }, report && { ...report, direct: undefined, open: report.open.filter(({ own }) => !own) })
  return [...lists.values()]
}

/** The lists whose site or node is still in the cluster. */
export function configuredLists(
  { problems = [] }: Watch,
  { sites, nodes }: WitnessConfiguration,
): readonly ProblemList[] {
  return problems.filter(({ site, node }) =>
    node === undefined ? sites.includes(site) : nodes.some((each) => each.node === node),
  )
}

/** What a silent site has said may no longer be true, so its lists neither open nor end an incident. */
export function currentLists(watch: Watch, configuration: WitnessConfiguration): readonly ProblemList[] {
  const services = Object.entries(watch.services ?? {}).filter(([, { removedAt }]) => removedAt === undefined)
  const names = services.map(([name]) => name).join(", ")
  const impact = names === "" ? "" : `The state of ${names} is unknown.`
  const unknown = { open: [], complete: false, outages: [], impact }
  const lists = configuredLists(watch, configuration).map((list) =>
    watch.sites[list.site]?.kind === "silent" ? { ...list, report: unknown } : list,
  )
  // A site whose failover depends on the lost uplink lists that threat itself.
  const isTroubled = lists.some(({ report }) => report.open.some(({ planned }) => !planned))
  return isTroubled ? lists : lists.map((list) => withLostUplink(list, watch))
}

/** A site that has just reached the witness tells the other sites within this time. */
const toldWithinMs = 10_000

/** A site that has lost its uplink cannot say so, and is not silent while another site hears it. */
function withLostUplink(list: ProblemList, { reports = {} }: Watch): ProblemList {
  const { site, node, report } = list
  const [newest] = Object.values(reports).toSorted((a, b) => b.at - a.at)
  if (node !== undefined || newest === undefined || newest.at < list.at + toldWithinMs) return list
  if (!newest.hears?.includes(site) || newest.answered?.includes(site) !== false) return list
  const problem = {
    subject: site,
    text: `site ${site} is running, but has no reliable connection to the witness`,
    fix: "Run `quorumbeat status` on one of its nodes, then check its uplink.",
    since_ms: newest.at,
    lasting: true,
  }
  return { ...list, confirmedAt: newest.at, report: { ...report, open: [problem, ...report.open] } }
}

/** The part of a list whose change is worth a write. */
export function steadyList({ site, node, report }: ProblemList): unknown {
  return [
    site,
    node,
    keysOf(report),
    report.complete,
    report.outages,
    report.impact,
    pageFacts(report.direct),
  ]
}

function keysOf({ open }: ProblemReport): string {
  return JSON.stringify(open.map((problem) => [problemKey(problem), problem.lasting, problem.planned]))
}
