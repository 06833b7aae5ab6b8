/** Nodes and sites that are not heard, and faults of the links to them. */
import { datagramBytesMax } from "../../../../protocol/frames/frame.ts"
import type { Destination } from "../../../../protocol/frames/paths.ts"
import { command, remedy } from "../../../../protocol/remedy.ts"
import type { FlappingNode } from "../../report/ring-trouble.ts"
import type { NodeStatus } from "../../report/status.ts"
import { mtuAdvice, oneWayAdvice, pathRemedy, spareAdvice } from "../advice/advice.ts"
import {
  type Detailed,
  entry,
  noIncident,
  type OfNode,
  type OfSite,
  pages,
  pagesOneOf,
  type Target,
} from "./entry.ts"
import {
  absentNode,
  ofOtherSite,
  pagesAsAbsent,
  reportedThere,
  theLink,
  theNode,
  theSite,
  thisNode,
} from "./targets.ts"

export const networkProblems = {
  "node-absent": entry<OfNode & { state: string; wasHeard: boolean }>({
    means: "A node is down, or is not in the ring.",
    severity: "warning",
    joinedBy: "node",
    text: ({ node, state }) => `node ${node} is ${state}`,
    fix: ({ node, state, wasHeard }) => {
      // A node that this agent has never heard from may be missing its files.
      const joining = wasHeard
        ? ""
        : remedy` If it is a new node whose join was interrupted, repeat ${command("quorumbeat invite")} and join.`
      const start = remedy`Start ${node} and its agent (${command("systemctl start quorumbeat")}).${joining}`
      const outside = remedy`If ${node} does not rejoin, check its machine, network and agent, and run ${command("quorumbeat doctor")} on each node.`
      return state === "down" ? start : outside
    },
    paging: pagesAsAbsent,
  }),
  "other-ring-key": entry<OfNode & { self: string }>({
    means: "A node has a different ring key.",
    severity: "warning",
    joinedBy: "node",
    text: ({ node, self }) =>
      `node ${node} has a different ring key than ${self}, so each discards the other's datagrams`,
    fix: () =>
      "Copy ring.key from a node that has quorum to the node that is left out, and restart the agent there. If that node was restored from a backup, copy cluster.toml too.",
    paging: pagesOneOf(["node-down", "site-unreachable"], unheardNode, ofOtherSite),
  }),
  "node-rejected": entry<OfNode & { self: string }>({
    means: "A node is running, but is rejected because its `state.json` is outdated.",
    severity: "warning",
    joinedBy: "node",
    text: ({ node, self }) =>
      `node ${node} is running, but its state.json is outdated: ${self} remembers a later start, and rejects it`,
    fix: ({ node }) =>
      remedy`${node} was probably restored from a backup, or copied. Run ${command("quorumbeat status")} on that machine, and follow its advice.`,
    paging: pagesOneOf(["node-down", "site-unreachable"], unheardNode, ofOtherSite),
  }),
  "other-configuration": entry<OfNode & { self: string; version: number; ownVersion: number }>({
    means: "A node is up, but its configuration keeps it out of the ring.",
    severity: "warning",
    text: ({ node, self, version, ownVersion }) =>
      `node ${node} is up, but has a different configuration (version ${version}) than ${self} (version ${ownVersion})`,
    fix: () =>
      "Copy cluster.toml from a node of this site that has quorum to the node that is left out, and restart the agent there. If you edited the files during a full cluster stop, stop all agents again and start each with --take-file.",
    paging: pagesAsAbsent,
  }),
  "wrong-address": entry<OfNode & { link: number | "wan"; address: string; expected: string }>({
    means: "A node's datagrams come from an unexpected address.",
    severity: "warning",
    text: ({ node, address, expected }) =>
      `datagrams of node ${node} arrive from ${address} instead of ${expected}, and are discarded`,
    fix: ({ expected, link, node }) =>
      `Make the NAT or the route send them from ${expected}. If the new address is intended, change ${link === "wan" ? "wan" : "links"} of ${node} in cluster.toml.`,
    paging: pagesOneOf(
      ["link-down", "node-down", "site-unreachable"],
      (data, status) =>
        status.ring?.members.includes(data.node)
          ? { ...theLink(data, status), node: status.node.name, kind: "link-down" }
          : unheardNode(data, status),
      ofOtherSite,
    ),
  }),
  "does-not-hear": entry<OfNode & { self: string }>({
    means: "A node is up, but does not hear this one.",
    severity: "warning",
    joinedBy: "node",
    text: ({ node, self }) => `node ${node} is up, but does not hear ${self}`,
    fix: ({ node, self }) => oneWayAdvice(node, self),
    paging: pagesAsAbsent,
  }),
  "heard-by-others": entry<OfNode & { self: string; others: readonly string[] }>({
    means: "A node is up, but only others hear it.",
    severity: "warning",
    text: ({ node, others, self }) =>
      `node ${node} is up and reaches ${others.join(", ")}, but ${self} does not hear it`,
    fix: ({ self, node }) => oneWayAdvice(self, node),
    paging: pagesAsAbsent,
  }),
  "does-not-reach": entry<OfNode & { others: readonly string[] }>({
    means: "A node is up, but does not reach all members.",
    severity: "warning",
    text: ({ node, others }) =>
      `node ${node} is up, but frames between it and ${others.join(", ")} do not arrive`,
    fix: ({ others }) => remedy`To see in which direction, on ${others[0]}: ${command("quorumbeat status")}`,
    paging: pagesAsAbsent,
  }),
  "node-flapping": entry<FlappingNode & Detailed & { self: string }>({
    means: "A node keeps breaking the ring.",
    severity: "warning",
    text: ({ node, self, peers, held, either_end, detail }) => {
      const subject = either_end ? `the connection between ${self} and ${peers[0]}` : `node ${node}`
      const kept = held ? `, and ${either_end ? `${node} ` : ""}is held out of the ring` : ""
      return `${subject} is flapping${kept}: ${detail}`
    },
    fix: ({ node, self, peers: [peer], held, either_end, loss_percent }) => {
      const where = either_end ? `${self} and ${peer}` : node
      const check =
        loss_percent === undefined
          ? `Check ${where} for a link that goes down and up, and for pauses of the machine.`
          : `Check the cable, interface, switch port and firewall of ${where}.`
      const back = held ? ` ${node} rejoins automatically once it answers steadily.` : ""
      return remedy`${check}${back} To measure: ${command(`quorumbeat ping ${peer}`)}`
    },
    paging: pages("node-flapping", flappingEnd),
  }),
  "link-down": entry<OfNode & { link: number; isSpare: boolean }>({
    means: "A link to a member is down.",
    severity: "warning",
    joinedBy: "node",
    text: ({ link, node }) => `link ${link} to ${node} is down`,
    fix: ({ isSpare }) =>
      isSpare
        ? remedy`Check its cable or disk, and on both nodes: ${command("quorumbeat doctor --only spare-links")}`
        : remedy`Check its cable, interface and switch, and on both nodes: ${command("quorumbeat doctor --only ring-address")}`,
    paging: pages("link-down", theLink),
  }),
  "drops-large-frames": entry<OfNode & { link: number | "wan" }>({
    means: "A path carries only small frames.",
    severity: "warning",
    joinedBy: "node",
    text: ({ link, node }) =>
      `${link === "wan" ? "the WAN" : `link ${link}`} to ${node} carries small frames, but drops those of ${datagramBytesMax} bytes`,
    fix: ({ node }) => mtuAdvice(node),
    paging: pagesOneOf(["link-suspect", "wan-drops-frames"], (data, status) =>
      data.link === "wan"
        ? { kind: "wan-drops-frames", subject: status.cluster, isOwn: true }
        : { ...theLink(data, status), node: status.node.name, kind: "link-suspect" },
    ),
  }),
  "disk-link-fault": entry<Detailed & { link: number; address: string; cause: keyof typeof spareAdvice }>({
    means: "The device of a spare link hangs, is slow, or cannot be used to reach an absent node.",
    severity: "warning",
    text: ({ link, address, detail }) => `link ${link}, ${address}: ${detail}`,
    fix: ({ cause }) => spareAdvice[cause],
    paging: pagesOneOf(["link-down"], linksOverDisk, "while the link is up"),
  }),
  "site-silent": entry<OfSite & { peer: string | undefined }>({
    means: "No node of another site is heard.",
    severity: "warning",
    text: ({ site }) => `site ${site} is silent`,
    fix: ({ peer }) =>
      remedy`Check its power and the network between the sites: ${command(`quorumbeat ping ${peer}`)}`,
    paging: pages("site-unreachable", theSite),
  }),
  "site-does-not-hear": entry<OfSite>({
    means: "Another site does not hear this one.",
    severity: "warning",
    text: ({ site }, from) => `site ${site} does not hear ${from.site}`,
    fix: ({ site }) =>
      remedy`Check the firewalls and the NAT in that direction. For the cause, run at site ${site}: ${command("quorumbeat status")}`,
    paging: noIncident(reportedThere, theSite),
  }),
  "path-cut": entry<Detailed & { to: Destination }>({
    means: "The route to a voter depends on the cluster itself.",
    severity: "warning",
    text: ({ detail }) => `${detail}, so the path is cut while that is down`,
    fix: ({ to }) => pathRemedy(to),
    paging: noIncident("because it explains another problem", ({ to }) => ({ subject: to })),
  }),
}

/** The status shows the cause of a site's silence instead of the silence. */
function unheardNode(data: OfNode, status: NodeStatus): Target<"node-down" | "site-unreachable"> {
  const site = status.peers.find(({ name }) => name === data.node)?.site
  const silent = status.sites.find(({ name, state }) => name === site && state === "silent")
  return silent ? { kind: "site-unreachable", subject: silent.name } : absentNode(data, status)
}

/** Without a third node to compare with, the event names the node that fails to receive. */
function flappingEnd(
  { node, either_end, peers: [peer = node] }: FlappingNode,
  status: NodeStatus,
): Target<never> {
  if (!either_end) return theNode({ node })
  const link = status.peers.find(({ name }) => name === peer)?.links[0]
  const isInbound = (link?.in.loss_percent ?? 0) > 4 * (link?.out?.loss_percent ?? 0)
  return theNode({ node: isInbound ? status.node.name : node })
}

function linksOverDisk({ link }: { link: number }, status: NodeStatus): readonly Target<"link-down">[] {
  const cut = status.peers.filter(
    ({ state, links }) =>
      state === "alive" && links.some((each) => each.link === link && each.state === "down"),
  )
  if (cut.length === 0) return [thisNode(link, status)]
  return cut.map(({ name }) => ({ ...theLink({ node: name, link }, status), kind: "link-down" }))
}
