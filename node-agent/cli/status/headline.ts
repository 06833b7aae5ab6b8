/** The first lines of `quorumbeat status`: the verdict, what is wrong, and the next failure. */
import type { StatusAnswer } from "../../host/control/api/local-api.ts"
import { siteLossLines } from "./site-loss.ts"
import { judge, type Problem, type Verdict } from "./verdict.ts"
import { duration, labelled } from "./words.ts"

export function headline(answer: StatusAnswer): readonly string[] {
  const { cluster, node } = answer.status
  const verdict = judge(answer)
  const standby = node.standby ? ", standby" : ""
  return [
    `${cluster}  node ${node.name} (${node.id}) of site ${node.site}, incarnation ${node.incarnation}${standby}`,
    verdict.kind,
    "",
    ...labelled("services", servicesLines(answer.status, verdict)),
    ...labelled("faults", verdict.faults.flatMap(withFix)),
    ...labelled("next failure", nextFailureLines(answer.status, verdict)),
    ...labelled("site loss", siteLossLines(answer.status, verdict).flatMap(withFix)),
    "",
  ]
}

function withFix({ text, fix }: Problem): readonly string[] {
  return fix === undefined ? [text] : [text, `-> ${fix}`]
}

function servicesLines(status: StatusAnswer["status"], { kind, not_running }: Verdict): readonly string[] {
  if (kind === "no-rights" || kind === "hangs") return []
  if (not_running.length > 0) return not_running.flatMap(withFix)
  const expected = status.services.filter((service) => service.expected === true)
  if (expected.length > 0) return [`${expected.length} of ${expected.length} running`]
  // Agents of 0.1.0 do not say which services should run.
  if (status.services.every((service) => service.expected === undefined)) return []
  const elsewhere = status.rights.mandates.flatMap(({ ticket, held, holder }) =>
    held || holder === undefined ? [] : [`site ${holder} holds ticket ${ticket}`],
  )
  return [["none should run at this site now", ...elsewhere].join("; ")]
}

export function nextFailureLines(
  { outlook = [] }: StatusAnswer["status"],
  { kind, threats, limits, site_loss }: Verdict,
): readonly string[] {
  if (outlook.length === 0 || kind === "no-rights" || kind === "hangs") return []
  if (threats.length > 0) return ["NOT SURVIVED", ...threats.flatMap(withFix)]
  if (site_loss.length > 0) return ["NOT SURVIVED if the whole site is lost", ...limits]
  if (limits.length > 0) return ["some failures are not covered by this configuration", ...limits]
  const [first] = outlook
  const successor =
    first?.next_node ?? (first?.next_site === undefined ? undefined : `site ${first.next_site}`)
  if (outlook.length > 1 || first?.takeover_ms === undefined || successor === undefined) return ["survived"]
  const vote = first.needs_witness ? ", with the witness's vote" : ""
  return [
    `survived: without ${first.owner}, ${first.service} runs on ${successor} within ${duration(first.takeover_ms)}${vote}`,
  ]
}
