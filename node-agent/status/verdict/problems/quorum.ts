/** Problems with the right to run services: membership, quorum and tickets. */
import { type Advice, command, remedy } from "../../../../protocol/remedy.ts"
import { unknownNodeText } from "../../../core/configuration/unknown-node.ts"
import { holdText, type StartHold } from "../../../core/step/start-hold.ts"
import { type Advised, entry, givenRemedy, noIncident, type OfNode, pages, pagesOneOf } from "./entry.ts"
import { nodeTarget, ofOtherSite, thisNode, thisSite } from "./targets.ts"

const holdAdvice: Readonly<Record<StartHold["kind"], Advice>> = {
  "other-machine": remedy`If this machine is a copy, stop its agent. If the node has moved here permanently: ${command("quorumbeat node adopt --yes")}`,
  "no-ring-address":
    "If this machine is a copy, stop its agent. If its cluster.toml is outdated, copy that from another node and restart the agent. Otherwise bring up one of the addresses; the agent then continues.",
}

/** The force then outlasts the return of the witness, and no node can be removed meanwhile (SPEC V12). */
function withoutVoteUnderForce(forgetful: readonly string[]): string {
  return ` A node whose state.json is lost or outdated (${forgetful.join(", ")}) cannot regain its vote while quorum is forced. If the absent nodes are lost for good, remove them in a full cluster stop, as described in docs/how-to/recover/emergency.md.`
}

export const quorumProblems = {
  "agent-hangs": entry<{ ageMs: number }>({
    means: "The real-time process does not report.",
    severity: "outage",
    text: ({ ageMs }) => `the real-time process has not reported for ${ageMs} ms`,
    fix: () => remedy`Read ${command("journalctl -u quorumbeat")}, then restart the agent.`,
    paging: pages("node-down", thisNode),
  }),
  "start-held": entry<{ hold: StartHold }>({
    means: "The agent waits, because its machine may be a copy.",
    severity: "outage",
    text: ({ hold }, from) => holdText(hold, from.node),
    fix: ({ hold }) => holdAdvice[hold.kind],
    paging: pages("node-down", thisNode),
  }),
  "seems-removed": entry({
    means: "The node was probably removed from the cluster.",
    severity: "outage",
    text: (_, from) =>
      `the witness refuses ${from.node}: unknown-key, and the rest of the cluster does not answer`,
    fix: () =>
      remedy`This node was probably removed. Run ${command("quorumbeat status")} on a node that runs the services. If that does not list this node, uninstall Quorumbeat here.`,
    paging: pages("witness-unreachable", thisNode),
  }),
  "added-node-heard": entry<{ id: number; version: number; address?: string | undefined }>({
    means: "The node hears a node that joined after its own configuration was written.",
    severity: "outage",
    text: (added, from) =>
      `${from.node} may not run services, because its configuration is outdated: it lacks the ${unknownNodeText(added)}, which was heard with version ${added.version}`,
    fix: () =>
      "This machine was probably restored from before that node joined, or was off while all its peers were replaced. Stop the agent, copy cluster.toml from that node, delete state.json, and start the agent. If that node no longer belongs to the cluster, stop its agent instead, and restart the agent here.",
    paging: pages("node-outdated", thisNode),
  }),
  "record-outdated": entry<{ peer: string }>({
    means: "Another node knows a later start of this node than its `state.json` does.",
    severity: "outage",
    text: ({ peer }, from) =>
      `${from.node} may not run services, because its state.json is outdated: ${peer} is running, and remembers a later start`,
    fix: () =>
      "This machine was probably restored from a backup, or copied. Make sure that no other copy of it runs. Then stop the agent, copy cluster.toml from a running node, delete state.json, and start the agent.",
    paging: pages("node-outdated", thisNode),
  }),
  "no-ring": entry<{ membership: string }>({
    means: "The node is forming or leaving a ring.",
    severity: "outage",
    text: ({ membership }) => `not in a working ring (membership is ${membership})`,
    paging: noIncident("because it follows from a fault of a node or link", (data, status) => ({
      ...thisNode(data, status),
      isPlanned: data.membership === "leaving",
    })),
  }),
  "no-quorum": entry<Advised & { detail?: string | undefined }>({
    means: "The membership has no quorum.",
    severity: "outage",
    text: ({ detail }, from) =>
      `${from.node} ${detail === undefined ? "" : `${detail} and `}has no quorum, so it may not run services`,
    fix: givenRemedy,
    paging: pages("voice-lost", thisSite),
  }),
  "quorum-forced": entry<
    OfNode & {
      off: readonly string[] | undefined
      isHere: boolean
      mayRunTwice: boolean
      forgetful?: readonly string[] | undefined
    }
  >({
    means: "An operator has forced the quorum.",
    severity: "critical",
    text: ({ node, off, mayRunTwice }) => {
      const text = `quorum is forced on ${node}${off === undefined ? "" : `, without ${off.join(", ")}`}`
      return mayRunTwice ? `${text}, so the services here may be running twice` : text
    },
    fix: ({ isHere, node, forgetful }) =>
      isHere
        ? `Bring the missing voters back. Repair the network to ${node} before you power a node on.${forgetful ? withoutVoteUnderForce(forgetful) : ""}`
        : `Repair the network to ${node}. The forced quorum ends when enough voters reach it. If ${node} has failed, power it off and force quorum again.`,
    paging: pagesOneOf(
      ["quorum-forced"],
      (data, status) => ({ ...nodeTarget("quorum-forced", data, status), subject: status.node.site }),
      ofOtherSite,
    ),
  }),
  "ticket-lost": entry<Advised & { ticket: string; isCertain: boolean }>({
    means: "No site is known to hold a ticket.",
    severity: "outage",
    text: ({ isCertain, ticket }) =>
      isCertain
        ? `no site holds ticket ${ticket}, so its services are not running anywhere`
        : `no site is known to hold ticket ${ticket}, so its services may not be running anywhere`,
    fix: givenRemedy,
    paging: pages("mandate-lost", ({ ticket }, { node }) => ({
      subject: `${ticket}/${node.site}`,
    })),
  }),
}
