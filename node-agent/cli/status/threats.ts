/** Whether the next failure would be survived, from the outlook that the agent computes for each service. */
import type { Threat } from "../../core/outlook.ts"
import type { StatusAnswer } from "../../host/control/api/local-api.ts"
import type { Problem, Verdict } from "./verdict.ts"

type Status = StatusAnswer["status"]

/** Agents of version 0.1.0 send no outlook. */
export function threatsIn(status: Status): Pick<Verdict, "threats" | "limits"> {
  const ownSite = `site ${status.node.site}`
  const hasOwnLine = (service: string): boolean =>
    status.services.some(({ name, site_loss }) => name === service && site_loss?.synchronous === true)
  const threats = (status.outlook ?? []).flatMap((each) =>
    each.threats
      .filter(({ loss }) => loss !== ownSite || !hasOwnLine(each.service))
      .map((threat) => ({ service: each.service, ...threat })),
  )
  return {
    threats: linesOf(threats.filter(({ by_design }) => !by_design)),
    limits: linesOf(threats.filter(({ by_design }) => by_design)).map(({ text }) => text),
  }
}

/** Failures whose effect the agent cannot tell, with one line for each reason. */
export function doubtsIn({ outlook = [] }: Status): readonly string[] {
  const doubts = outlook.flatMap((each) => each.doubts ?? [])
  return [...new Set(doubts.map(({ reason }) => reason))].map((reason) => {
    const losses = new Set(doubts.filter((each) => each.reason === reason).map(({ loss }) => loss))
    return `if ${[...losses].join(" or ")} is lost, ${reason}`
  })
}

/** One line for all services and all losses with the same reason. */
function linesOf(all: readonly (Threat & { readonly service: string })[]): readonly Problem[] {
  const lines = new Map<string, Threat & { readonly services: Set<string> }>()
  for (const threat of all) {
    const { service, reason } = threat
    const same = all.filter((each) => each.service === service && each.reason === reason)
    const loss = same.map((each) => each.loss).join(" or ")
    const line = lines.get(`${loss}: ${reason}`) ?? { ...threat, loss, services: new Set() }
    line.services.add(service)
    lines.set(`${loss}: ${reason}`, line)
  }
  return [...lines.values()].map(({ loss, reason, services, standby }) => ({
    text: `if ${loss} is lost, ${[...services].join(", ")} ${services.size === 1 ? "stops" : "stop"}: ${reason}`,
    // Only an operator ends a standby. Other threats end with the fault behind them, which has its own line.
    fix: standby?.map((name) => `quorumbeat node online ${name}`).join("; "),
  }))
}
