/** Would the next failure be survived? From the outlook that the agent computes for each service. */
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
      .map(({ loss, reason, by_design }) => ({ service: each.service, loss, reason, by_design })),
  )
  const textsOf = (by_design: boolean): readonly string[] =>
    linesOf(threats.filter((threat) => threat.by_design === by_design))
  return {
    threats: textsOf(false).map((text) => ({ text, fix: remedyFor(status, text) })),
    limits: textsOf(true),
  }
}

interface Stopping {
  readonly service: string
  readonly loss: string
  readonly reason: string
}

/** One line for all services and all losses with the same reason. */
function linesOf(all: readonly Stopping[]): readonly string[] {
  const lines = new Map<string, { readonly loss: string; readonly reason: string; services: Set<string> }>()
  for (const { service, reason } of all) {
    const same = all.filter((each) => each.service === service && each.reason === reason)
    const loss = same.map((each) => each.loss).join(" or ")
    const line = lines.get(`${loss}: ${reason}`) ?? { loss, reason, services: new Set() }
    line.services.add(service)
    lines.set(`${loss}: ${reason}`, line)
  }
  return [...lines.values()].map(({ loss, reason, services }) => {
    return `if ${loss} is lost, ${[...services].join(", ")} ${services.size === 1 ? "stops" : "stop"}: ${reason}`
  })
}

/** What only an operator ends. Other threats end with the fault behind them, which has a line of its own. */
function remedyFor({ node, peers }: Status, text: string): Problem["fix"] {
  const resting = [node, ...peers].filter(
    ({ name, standby }) => standby && text.includes(`${name} is in standby`),
  )
  return resting.length === 0
    ? undefined
    : resting.map(({ name }) => `quorumbeat node online ${name}`).join("; ")
}
