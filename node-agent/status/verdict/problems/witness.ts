/** Faults that would make the witness's vote unavailable when it is needed. */
import { catalogue } from "../../../../protocol/events/catalogue.ts"
import { command, remedy } from "../../../../protocol/remedy.ts"
import type { NodeStatus } from "../../report/status.ts"
import {
  type Advised,
  type Detailed,
  entry,
  givenRemedy,
  noIncident,
  type OfNode,
  pages,
  pagesOneOf,
  type Target,
} from "./entry.ts"
import { nodeTarget, ofOtherSite, theNode, thisNode, thisSite } from "./targets.ts"

export const witnessProblems = {
  "witness-unreachable": entry<Advised & { cause: string }>({
    means: "The node cannot reach the witness.",
    severity: "warning",
    text: ({ cause }, from) => `${from.node} cannot reach the witness: ${cause}`,
    fix: givenRemedy,
    paging: pages("witness-unreachable", thisNode),
  }),
  "witness-refuses": entry<Advised & { cause: string }>({
    means: "The witness refuses the node.",
    severity: "warning",
    text: ({ cause }, from) => `the witness refuses ${from.node}: ${cause}`,
    fix: givenRemedy,
    paging: pages("witness-unreachable", thisNode),
  }),
  "no-uplink": entry<OfNode>({
    means: "Another member cannot reach the witness.",
    severity: "warning",
    joinedBy: "node",
    text: ({ node }) => `node ${node} cannot reach the witness`,
    fix: () => remedy`Run ${command("quorumbeat status")} there.`,
    paging: pages("witness-unreachable", theNode),
  }),
  "refused-by-witness": entry<OfNode>({
    means: "The witness refuses another node.",
    severity: "warning",
    joinedBy: "node",
    text: ({ node }) => `the witness refuses node ${node}`,
    fix: () => remedy`Run ${command("quorumbeat status")} there.`,
    paging: pagesOneOf(
      ["witness-unreachable"],
      (data, status) => nodeTarget("witness-unreachable", data, status),
      ofOtherSite,
    ),
  }),
  "witness-unconfirmed": entry<Advised & { state: string }>({
    means: "The coordinator has no answer from the witness.",
    severity: "warning",
    text: ({ state }) => `the witness is ${state}`,
    fix: givenRemedy,
    paging: noIncident("because a failed attempt is a problem of its own", thisSite),
  }),
  "witness-quarantined": entry<Advised>({
    means: "The witness is not the one that the cluster trusts.",
    severity: "warning",
    text: () => "the witness is quarantined",
    fix: givenRemedy,
    paging: pages("witness-quarantined", theWitness),
  }),
  "witness-unpinned": entry<Advised>({
    means: "The node does not know which witness to trust.",
    severity: "warning",
    text: (_, from) => `${from.node} has lost its state, and does not know yet which witness to trust`,
    fix: givenRemedy,
    paging: pages("witness-quarantined", theWitness),
  }),
  "witness-restored": entry<Advised>({
    means: "The witness was restored or copied.",
    severity: "warning",
    text: () => "the witness was restored or copied, and gives no vote until its state is confirmed",
    fix: givenRemedy,
    paging: pages("witness-restored", theWitness),
  }),
  "witness-ahead": entry<{ ticket: string }>({
    means: "The witness would refuse its vote to the holder of a ticket.",
    severity: "warning",
    text: ({ ticket }) =>
      `the witness would refuse its vote for ticket ${ticket}, so a WAN outage would interrupt the ticket's services`,
    fix: ({ ticket }) =>
      remedy`Move the ticket to another site once: ${command(`quorumbeat ticket move ${ticket} SITE`)}`,
    paging: noIncident("of its own", thisSite),
  }),
  "memo-refused": entry({
    means: "The node cannot open its site's memo.",
    severity: "warning",
    text: (_, from) =>
      `${from.node} cannot decrypt the state that other nodes stored at the witness, so it does not use the witness's vote`,
    fix: () => command("quorumbeat explain witness-memo-refused"),
    paging: pages("witness-memo-refused", (_, { node }) => theNode({ node: node.name })),
  }),
  "certificate-expiring": entry<Detailed>({
    means: "The witness's certificate expires soon.",
    severity: "warning",
    text: ({ detail }) => detail,
    fix: () => catalogue["witness-certificate-expiring"].advice,
    paging: pages("witness-certificate-expiring", thisNode),
  }),
  "node-copied": entry<OfNode>({
    means: "Two machines report as the same node.",
    severity: "warning",
    text: ({ node }) => `node ${node} is running twice: a copy of its machine reports to the witness`,
    fix: () =>
      "Find the clone or restored copy and shut it down. This fault clears 90 s after its last report.",
    paging: pages("node-copied", theNode),
  }),
}

function theWitness(_: unknown, { witness }: NodeStatus): Target<never> {
  return { subject: witness.id ?? "witness" }
}
