/**
 * The default text of `quorumbeat status`: the verdict, one row for each service, and one line each for the
 * nodes and the witness. Anything else appears only while it is wrong or unknown. `screen.ts` has `--all`.
 */

import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import type { StatusAnswer } from "../../status/report/answer.ts"
import type { NodeStatus, ServiceEntry } from "../../status/report/status.ts"
import { pagingWarnings } from "../../status/verdict/setup-faults.ts"
import { explainsOutage, judge, type Verdict } from "../../status/verdict/verdict.ts"
import { watchdogWarnings } from "../../status/verdict/watchdogs.ts"
import { deferredWords, listOf, shownReason } from "../../status/verdict/words.ts"
import { paint } from "../colour.ts"
import { labelled, table } from "../table.ts"
import { warningsIn } from "./events.ts"
import { headline, withFix } from "./headline.ts"
import { linkDoubts, nodeLines, ticketLines, witnessLines } from "./members.ts"
import { orderLines } from "./orders.ts"
import { firstAddresses, resourcesOf } from "./resources.ts"
import { failureWords, replicasTable } from "./screen.ts"
import { paintState } from "./tones.ts"

/** `config` is undefined if the agent did not send it. `now` is the wall-clock time in ms. */
export function formatSummary(answer: StatusAnswer, config: ClusterConfig | undefined, now: number): string {
  const { status } = answer
  const verdict = judge(answer)
  return [
    ...headline(answer, "summary"),
    ...(verdict.kind === "hangs" ? ["The rest is out of date.", ""] : []),
    ...servicesTable(status, verdict, config),
    ...replicasTable(status),
    ...labelled("nodes", nodeLines(status)),
    ...labelled("orders", orderLines(status)),
    ...labelled(paint("warning", "links"), linkDoubts(status).flatMap(withFix)),
    ...labelled("tickets", ticketLines(status)),
    ...labelled("witness", witnessLines(status)),
    ...labelled(
      paint("warning", "warnings"),
      [...pagingWarnings(answer), ...watchdogWarnings(answer), ...warningsIn(status, now)].flatMap(withFix),
    ),
  ].join("\n")
}

function servicesTable(
  status: NodeStatus,
  verdict: Verdict,
  config: ClusterConfig | undefined,
): readonly string[] {
  const cells = (name: string): readonly string[] => {
    const found = resourcesOf(name, status, config)
    if (found === undefined) return [paintState("unknown"), paintState("unknown")]
    return [firstAddresses(found.addresses) || "-", found.others.join(", ") || "-"]
  }
  const services = status.services.map((service) => {
    const { name, state, owner = "-", active_site: site } = service
    const place = isElsewhere(service)
      ? ["active", `site ${site}`]
      : [paintState(mayRunElsewhere(service, verdict) && state === "stopped" ? "unknown" : state), owner]
    return [name, ...place, ...cells(name), remarksOn(service, status, verdict).join("; ")]
  })
  const clones = (status.clones ?? []).flatMap(({ name, instances }) => {
    const groups = [...Map.groupBy(instances, ({ state, reason }) => `${state} ${reason}`).values()]
    if (groups.length === 0) return [[name, paintState("unknown"), "-", ...cells(name), "clone"]]
    return groups.map((same) => {
      const { state = "", reason = "" } = same[0] ?? {}
      const nodes = same.map(({ node }) => node)
      const where = state === "running" ? listOf(nodes, 3) : nodes.join(", ")
      return [name, paintState(state), where, ...cells(name), reason === "" ? "clone" : `clone; ${reason}`]
    })
  })
  const rows = [...services, ...clones]
  return rows.length === 0 ? [] : table(["SERVICE", "STATE", "OWNER", "ADDRESS", "RESOURCES", ""], rows)
}

/** Another site runs the service, and this site has no more to say about it. */
function isElsewhere({ state, active_site, reason_code }: ServiceEntry): boolean {
  return state === "stopped" && active_site !== undefined && reason_code === "no-ticket"
}

function mayRunElsewhere({ name, reason_code }: ServiceEntry, { services }: Verdict): boolean {
  return reason_code === "no-ticket" && services.some((each) => each.name === name && each.runs === "unknown")
}

function remarksOn(
  service: ServiceEntry,
  { sites, services }: NodeStatus,
  verdict: Verdict,
): readonly string[] {
  const { name, ticket, mode, preferred, active_site: site, safety } = service
  const reason = isElsewhere(service) ? undefined : shownReason(service)
  const isAbove = explainsOutage(verdict, name)
  const hasChoice = sites.length > 1 && services.some((each) => each.ticket !== ticket)
  return [
    ...(reason === undefined || isAbove ? [] : [reason]),
    ...deferredWords(service),
    ...(site === undefined || isElsewhere(service) ? [] : [`active at site ${site}`]),
    ...(mayRunElsewhere(service, verdict) ? ["unknown whether it runs at another site"] : []),
    ...failureWords(service),
    ...(mode === "manual" ? ["manual mode"] : []),
    ...(safety?.grade === "operator-only" ? ["a failover needs an operator"] : []),
    ...(preferred === undefined ? [] : [`prefers ${preferred}`]),
    ...(hasChoice ? [`ticket ${ticket}`] : []),
  ]
}
