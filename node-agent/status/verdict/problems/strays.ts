/** Copies of a service that are not in the state that was ordered (SPEC S39). */
import { command, remedy } from "../../../../protocol/remedy.ts"
import { type Detailed, entry, noIncident, type OfNode, type OfService, type OfSite, pages } from "./entry.ts"
import { pagesForService, reportedThere, serviceTarget, theNode, theService, thisNode } from "./targets.ts"

export const strayProblems = {
  "dual-active": entry<OfService>({
    means: "A service is active on two nodes.",
    severity: "critical",
    text: ({ service }) => `service ${service} is active on two nodes (split brain)`,
    fix: () => command("quorumbeat explain dual-active"),
    paging: pages("dual-active", theService),
  }),
  "stop-failed": entry<OfService & OfNode>({
    means: "A service failed to stop.",
    severity: "critical",
    text: ({ service, node }) => `service ${service} failed to stop on ${node}, and may still run there`,
    fix: ({ node }) => remedy`On ${node}, read ${command("journalctl -u quorumbeat")}.`,
    paging: pages("service-stop-failed", theService),
  }),
  "came-back": entry<OfService & OfNode>({
    means: "A service was active again after its stop.",
    severity: "critical",
    text: ({ service, node }) => `service ${service} was active again on ${node} after its stop`,
    fix: ({ service }) =>
      remedy`Find out what starts it there. Then run ${command(`quorumbeat service cleanup ${service}`)}.`,
    paging: pages("service-stop-failed", theService),
  }),
  "found-active": entry<OfService & OfNode>({
    means: "A service is active on a node that did not start it.",
    severity: "warning",
    text: ({ service, node }) => `service ${service} is active on ${node}, whose agent did not start it`,
    paging: pagesForService("service-found-active"),
  }),
  "maybe-active": entry<OfService & OfNode & { detail?: string | undefined }>({
    means: "A service is not known to be stopped on a node.",
    severity: "warning",
    text: ({ service, node, detail }) =>
      `service ${service} may be active on ${node}, where ${detail ?? 'its monitor does not report "not running"'}`,
    fix: ({ node, service }) =>
      remedy`Make sure that it is stopped on ${node}, and that the monitor checks only the local copy. To accept a remaining process, run ${command(`quorumbeat service cleanup ${service}`)} there.`,
    paging: pagesForService("service-impaired"),
  }),
  "found-stopped": entry<OfService & OfNode>({
    means: "A service in maintenance has stopped.",
    severity: "warning",
    text: ({ service, node }) => `service ${service} was found stopped or failed on ${node}`,
    paging: noIncident("because it is planned work", (data, status) =>
      serviceTarget<never>(undefined, data, status),
    ),
  }),
  "unstopped-at-site": entry<OfService & OfSite>({
    means: "A site that lost the ticket has not stopped a service.",
    severity: "warning",
    text: ({ service, site }) =>
      `service ${service} has not stopped at site ${site}, and may still run there`,
    fix: ({ site }) => `At site ${site}: quorumbeat status`,
    paging: noIncident(reportedThere, theService),
  }),
  leftover: entry<OfService & Detailed>({
    means: "The node cannot stop a service that was changed or removed.",
    severity: "critical",
    text: ({ service, detail }, from) =>
      `service ${service} was changed or removed, but may still be running on ${from.node}: ${detail}`,
    fix: () => "Stop it by hand. If its old stop action still fails, restart this agent.",
    paging: pages("service-stop-failed", (data, status) => ({
      ...thisNode(data, status),
      subject: data.service,
    })),
  }),
  "leftover-on-peer": entry<OfNode>({
    means: "Another member cannot stop a service that was changed or removed.",
    severity: "critical",
    text: ({ node }) => `a service was changed or removed, but may still be running on ${node}`,
    fix: ({ node }) => `The status on ${node} shows the service and the cause.`,
    paging: noIncident("because that node reports it", theNode),
  }),
}
