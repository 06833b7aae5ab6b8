/** The first lines of `quorumbeat status`: the verdict, what is wrong, and the next failure. */
import type { StatusAnswer } from "../../host/control/api/local-api.ts"
import { siteLossLines } from "./site-loss.ts"
import { judge, type Problem, type Verdict } from "./verdict.ts"
import { elsewhereLines } from "./whereabouts.ts"
import { labelled } from "./words.ts"

export function headline(answer: StatusAnswer, detail: "summary" | "all" = "summary"): readonly string[] {
  const { cluster, node, sites, peers } = answer.status
  const verdict = judge(answer)
  const next = verdict.next_failure
  const standby = node.standby ? ", standby" : ""
  const site = ` of site ${node.site}`
  const place =
    detail === "all" ? ` (${node.id})${site}, incarnation ${node.incarnation}` : sites.length > 1 ? site : ""
  const faults =
    detail === "all"
      ? verdict.faults
      : merged(
          verdict.faults,
          peers.map(({ name }) => name),
        )
  return [
    `${cluster}  node ${node.name}${place}${standby}`,
    verdict.state === "service-down" ? "degraded: a service is down" : verdict.state,
    "",
    ...labelled("services", servicesLines(answer.status, verdict)),
    ...labelled("faults", faults.flatMap(withFix)),
    ...labelled("standby site", verdict.standby_site),
    ...labelled("next failure", [next.text, ...verdict.threats.flatMap(withFix), ...next.details]),
    ...labelled("site loss", siteLossLines(answer.status, verdict).flatMap(withFix)),
    "",
  ]
}

/** From this number of nodes on, their faults share a line. */
const mergedMin = 3

const names = /[\w-]+(?:\.[\w-]+)*/g

/** Joins faults that differ only in the node that they name, so a large cluster in trouble fits a screen. */
export function merged(faults: readonly Problem[], nodes: readonly string[]): readonly Problem[] {
  const parts = faults.map((fault) => {
    const node = fault.text.match(names)?.find((word) => nodes.includes(word))
    const naming = (name: string, text: string): string =>
      text.replace(names, (word) => (word === node ? name : word))
    const general = { text: naming("NODE", fault.text), fix: fault.fix && naming("NODE", fault.fix) }
    return { fault, node, naming, general }
  })
  const groups = Map.groupBy(parts, ({ fault, node, general }) =>
    node === undefined ? fault : JSON.stringify(general),
  )
  return [...groups.values()].flatMap((same) => {
    const [first] = same
    if (first === undefined || same.length < mergedMin) return same.map(({ fault }) => fault)
    const all = `{${same.map(({ node }) => node).join(", ")}}`
    return [{ text: first.naming(all, first.fault.text), fix: first.general.fix }]
  })
}

export function withFix({ text, fix }: Problem): readonly string[] {
  return fix === undefined ? [text] : [text, `-> ${fix}`]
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
