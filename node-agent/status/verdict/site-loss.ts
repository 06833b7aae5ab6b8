/** Status lines and advice for services with replicas at several sites. */

import { never } from "../../../protocol/assert.ts"
import type { SiteLossLimit } from "../../../protocol/proof-sheet/site-loss.ts"
import { type Advice, command, fixOf, remedy } from "../../../protocol/remedy.ts"
import type { SiteLoss } from "../../core/service/replicas/site-loss.ts"
import type { NodeStatus, ServiceEntry } from "../report/status.ts"
import { onlineCommands } from "./advice/advice.ts"
import { problemOf } from "./problems/catalogue.ts"
import type { Problem, ProblemLine, Verdict } from "./verdict.ts"
import { duration, secondText } from "./words.ts"

export const roundTrip = "each commit takes a round trip between the sites"

/** Makes the words for a bad outcome stand out. */
type Stress = (outcome: SiteLoss["outcome"], words: string) => string

/** The lines after the label `site loss`. */
export function siteLossLines(
  { services }: NodeStatus,
  { kind }: Verdict,
  stress?: Stress,
): readonly ProblemLine[] {
  if (kind === "no-rights" || kind === "hangs") return []
  return services.flatMap((service) => {
    const { name, site_loss: loss } = service
    if (loss === undefined) return []
    const cost = loss.commits_cross_sites ? [roundTrip] : []
    const fix = loss.synchronous ? remedyFor(service, loss) : undefined
    return [
      { text: `${name}: ${outcomeOf(loss, stress)}`, ...fixOf(fix) },
      ...cost.map((text) => ({ text, fix: undefined })),
    ]
  })
}

/** Only a service with `other_sites = "in-sync"` is meant to survive. */
export function siteLossProblems({ services }: NodeStatus): readonly Problem[] {
  return services.flatMap((service) => {
    const { name, site_loss: loss } = service
    if (loss === undefined || !loss.synchronous || loss.outcome === "survived") return []
    return problemOf({
      code: "site-loss",
      service: name,
      cause: loss.cause,
      detail: outcomeOf(loss),
      remedy: remedyFor(service, loss),
    })
  })
}

function outcomeOf(loss: SiteLoss, stress: Stress = (_, words) => words): string {
  if (loss.outcome === "survived") {
    const { site, next_nodes, next_site, takeover_ms, witness_awake } = loss
    const slow = witness_awake ? " (sooner once the witness's vote is idle again)" : ""
    return `survived: without ${site}, ${next_nodes.join(" or ")} at ${next_site} takes over within ${duration(takeover_ms)}${slow}, with all writes`
  }
  const { outcome, reason, since_ms } = loss
  const since = since_ms === undefined ? "" : ` since ${secondText(since_ms)} UTC`
  return `${stress(outcome, outcome === "unknown" ? "unknown" : "not survived")}: ${reason}${since}`
}

export const limitAdvice: Readonly<Record<SiteLossLimit, string>> = {
  "one-site": "Give its ticket a second site and the service a node there, or remove other_sites",
  asynchronous: 'Set other_sites = "in-sync"',
  "two-voters": "Add a witness, or a third site to the ticket",
  "needs-confirmation": "Set proof to gate, watchdog or self-lease",
}

function remedyFor(
  { name: service, down, at_holder, replicas = [] }: ServiceEntry,
  loss: SiteLoss,
): Advice | undefined {
  if (loss.outcome === "survived") return undefined
  const { cause, about_site: site, about_nodes: nodes = [] } = loss
  const there = (commands: Advice): Advice => remedy`At site ${site}: ${commands}`
  const lookThere = remedy`Run ${command("quorumbeat status")} at site ${site}.`
  switch (cause) {
    case "one-site":
    case "asynchronous":
    case "two-voters":
    case "needs-confirmation":
      return `${limitAdvice[cause]}.`
    // The fault has its own advice.
    case "replica-fault":
    case "no-primary":
      return undefined
    case "not-in-sync":
      // Without a primary no replica can catch up, and the service has its own advice.
      if (down || at_holder?.state === "down") return undefined
      if (nodes.every((name) => replicas.some(({ node, role }) => node === name && role === "away")))
        return `Bring back ${nodes.join(" or ")}, or check the link between the sites.`
      return `A replica joins the in-sync set once it has caught up. If it does not, check the link between the sites, including the service's own port, and read the log on ${nodes.join(" and ")}.`
    case "primary-unheard":
    case "site-unheard":
    case "no-quorum":
      return remedy`Check the link between the sites, and run ${command("quorumbeat status")} at site ${site}.`
    case "maintenance":
      return there(
        remedy`${command("quorumbeat maintenance off")}, or ${command(`quorumbeat maintenance off ${service}`)}`,
      )
    case "stopped":
      return there(command(`quorumbeat service start ${service}`))
    case "manual":
      return there(command(`quorumbeat service auto ${service}`))
    case "standby":
      return there(onlineCommands(nodes))
    case "unable":
      // The reason for a doubt already names the command that ends it.
      return loss.outcome === "unknown" ? undefined : lookThere
    case "configuration-differs":
    case "witness-unreachable":
    case "witness-unconfirmed":
      return lookThere
    case "ticket-shared":
      return `Give ${service} its own ticket.`
    case "older-agents":
      return `Upgrade the agents of site ${site}.`
    case "witness-older":
      return "Upgrade the witness."
    case "lost-state":
    case "witness-no-set":
      return "This clears automatically while all sites can reach each other and the witness. If it persists, move the ticket to another site once."
    default:
      return never(cause)
  }
}

export function stalledWrites({ name, stalled }: ServiceEntry): readonly Problem[] {
  if (stalled === undefined) return []
  return [
    problemOf({
      code: "writes-stalled",
      service: name,
      detail: stalled.reason,
      witnessCounts: stalled.witness_counts,
    }),
  ]
}
