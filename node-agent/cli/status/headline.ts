/** The first lines of `quorumbeat status`: the verdict, what is wrong, and the next failure. */

import type { StatusAnswer } from "../../status/report/answer.ts"
import { doubtBetweenSites } from "../../status/verdict/links.ts"
import { joinedProblems } from "../../status/verdict/problems/joined.ts"
import { dataCaveat } from "../../status/verdict/services/local-data.ts"
import { siteLossLines } from "../../status/verdict/site-loss.ts"
import { judge, type ProblemLine, type Verdict } from "../../status/verdict/verdict.ts"
import { elsewhereLines, standbyLines, standbysIn } from "../../status/verdict/whereabouts.ts"
import { paint } from "../colour.ts"
import { labelled } from "../table.ts"
import { paintState } from "./tones.ts"

export function headline(answer: StatusAnswer, detail: "summary" | "all" = "summary"): readonly string[] {
  const { cluster, node, sites } = answer.status
  const verdict = judge(answer)
  const next = verdict.next_failure
  const standby = node.standby ? ", standby" : ""
  const site = ` of site ${node.site}`
  const place =
    detail === "all" ? ` (${node.id})${site}, incarnation ${node.incarnation}` : sites.length > 1 ? site : ""
  const faults = detail === "all" ? verdict.faults : joinedProblems(verdict.faults)
  // A failure that the configuration does not cover is no alarm.
  const isByDesign = verdict.limits.length > 0 && verdict.threats.length + verdict.site_loss.length === 0
  const caveat = next.outcome === "survived" ? dataCaveat(answer) : ""
  const painted =
    caveat === ""
      ? paintState(next.outcome, next.text)
      : paint("warning", next.text.replace("survived", `survived${caveat}`))
  const outcome = isByDesign ? next.text : painted
  const standbys =
    verdict.standby_site.length === 0 ? [] : standbysIn(answer.status, doubtBetweenSites(answer))
  return [
    `${cluster}  node ${node.name}${place}${standby}`,
    paintState(
      verdict.state,
      verdict.state === "service-down" ? "degraded: a service is down" : verdict.state,
    ),
    "",
    ...labelled("services", servicesLines(answer.status, verdict)),
    ...labelled(paint("warning", "faults"), faults.flatMap(withFix)),
    ...labelled("standby site", standbyLines(standbys, paint("bad", "NOT READY"))),
    ...labelled("next failure", [
      outcome,
      ...verdict.threats.flatMap(withFix),
      ...next.details,
      ...(next.data ?? []).flatMap(withFix),
    ]),
    ...labelled("site loss", siteLossLines(answer.status, verdict, paintState).flatMap(withFix)),
    "",
  ]
}

export function withFix({ text, fix }: ProblemLine): readonly string[] {
  return fix === undefined ? [text] : [text, paint("strong", `-> ${fix}`)]
}

function servicesLines(status: StatusAnswer["status"], { kind, not_running }: Verdict): readonly string[] {
  if (kind === "no-rights" || kind === "hangs") return []
  if (not_running.length > 0) return not_running.flatMap(withFix)
  const expected = status.services.filter((service) => service.expected === true)
  const away = elsewhereLines(status)
  if (expected.length > 0) return [`${expected.length} of ${expected.length} running`, ...away]
  // Agents of 0.1.0 do not say which services should run.
  if (status.services.every((service) => service.expected === undefined)) return []
  const holders = status.rights.mandates.flatMap(({ ticket, held, holder }) =>
    held || holder === undefined || holder === status.node.site
      ? []
      : [`site ${holder} holds ticket ${ticket}`],
  )
  return [["none should run at this site now", ...holders].join("; "), ...away]
}
