/**
 * Problems that many nodes or services can share: their data, their sentences, and how they are joined
 * so that a large cluster in trouble fits a screen.
 */

import { defaultPaths } from "../../../protocol/default-paths.ts"
import { datagramBytesMax } from "../../../protocol/frames/frame.ts"
import { type Advice, command, fixOf, remedy } from "../../../protocol/remedy.ts"
import { logAdvice, mtuAdvice, oneWayAdvice, unableAdvice } from "./advice/advice.ts"
import { named } from "./overview/words.ts"
import type { Problem } from "./verdict.ts"

export type ClusterFinding = NodeFault | ServiceOutage

type NodeFault = { readonly node: string } & (
  | { readonly code: "node-absent"; readonly state: string; readonly wasHeard: boolean }
  | { readonly code: "no-uplink" | "refused-by-witness" }
  | { readonly code: "other-ring-key" | "does-not-hear"; readonly self: string }
  | { readonly code: "link-down"; readonly link: number; readonly isSpare: boolean }
  | { readonly code: "drops-large-frames"; readonly link: number | "wan" }
  | { readonly code: "file-differs"; readonly differences: readonly string[]; readonly isSelf: boolean }
  | {
      readonly code: "clone-broken" | "unable"
      readonly service: string
      readonly cause: string
      readonly detail: string
    }
  | {
      readonly code: "replica-note"
      readonly service: string
      readonly detail: string
      readonly remedy: Advice | undefined
    }
)

type ServiceOutage = { readonly service: string } & (
  | { readonly code: "down-at-site"; readonly site: string }
  | {
      readonly code: "not-running"
      readonly state: string
      readonly owner?: string | undefined
      readonly reason: string | undefined
      readonly remedy?: Advice | undefined
    }
)

export function problemOf(finding: ClusterFinding): Problem {
  const [text, fix] =
    "node" in finding
      ? faultWords(finding, finding.node)
      : outageWords(finding, `service ${finding.service} is`)
  return { text, ...fixOf(fix), finding }
}

type Words = readonly [text: string, fix: Advice | undefined]

function faultWords(fault: NodeFault, node: string): Words {
  switch (fault.code) {
    case "node-absent": {
      // A node that this agent has never heard from may be missing its files.
      const joining = fault.wasHeard
        ? ""
        : remedy` If its join was interrupted, repeat ${command("quorumbeat invite")} and join.`
      const start = remedy`Start ${node} and its agent (${command("systemctl start quorumbeat")}).${joining}`
      const outside = remedy`It was heard a moment ago, but is not in the ring. If this lasts, run ${command("quorumbeat doctor")} here and on ${node}.`
      return [`node ${node} is ${fault.state}`, fault.state === "down" ? start : outside]
    }
    case "no-uplink":
      return [`node ${node} cannot reach the witness`, remedy`Run ${command("quorumbeat status")} there.`]
    case "refused-by-witness":
      return [`the witness refuses node ${node}`, remedy`Run ${command("quorumbeat status")} there.`]
    case "other-ring-key":
      return [
        `node ${node} has a different ring key than ${fault.self}, so each discards the other's datagrams`,
        "Copy ring.key from a node that has quorum to the node that is left out, and restart the agent there. If that node was restored from a backup, copy cluster.toml too.",
      ]
    case "does-not-hear":
      return [`node ${node} is up, but does not hear ${fault.self}`, oneWayAdvice(node, fault.self)]
    case "link-down":
      return [
        `link ${fault.link} to ${node} is down`,
        fault.isSpare
          ? remedy`Check its cable or disk, and on both nodes: ${command("quorumbeat doctor --only spare-links")}`
          : remedy`Check its cable, interface and switch, and on both nodes: ${command("quorumbeat doctor --only ring-address")}`,
      ]
    case "drops-large-frames":
      return [
        `${fault.link === "wan" ? "the WAN" : `link ${fault.link}`} to ${node} carries small frames, but drops those of ${datagramBytesMax} bytes`,
        mtuAdvice(node),
      ]
    case "file-differs":
      return [
        `cluster.toml on ${node} differs from the cluster's configuration: ${fault.differences.join("; ")}`,
        remedy`${fault.isSelf ? "" : `On ${node}: `}${command(`quorumbeat config apply ${defaultPaths.config}`)}, or to discard the edit: ${command(`quorumbeat config fetch ${defaultPaths.config}`)}`,
      ]
    case "clone-broken": {
      const what = fault.cause === "failed" ? "has failed to stop" : "is not running"
      return [
        `${fault.service} ${what} on ${node}: ${fault.detail || "it has not started yet"}`,
        logAdvice([node]),
      ]
    }
    case "unable":
      return [`service ${fault.service} cannot run on ${node}: ${fault.detail}`, unableAdvice(fault.cause)]
    default:
      return [`service ${fault.service} on ${node}: ${fault.detail}`, fault.remedy]
  }
}

function outageWords(outage: ServiceOutage, subject: string): Words {
  if (outage.code === "down-at-site")
    return [
      `${subject} down at site ${outage.site}`,
      remedy`At site ${outage.site}: ${command("quorumbeat status")}`,
    ]
  const { state, owner, reason } = outage
  return [`${subject} ${state}${owner ? ` on ${owner}` : ""}${reason ? `: ${reason}` : ""}`, outage.remedy]
}

/** From this number of nodes on, their faults share a line. Outages do so from two services on. */
const joinedNodesMin = 3

/** Joins problems that differ only in their node, or only in the service that is not running. */
export function joinedProblems(problems: readonly Problem[]): readonly Problem[] {
  const groups = Map.groupBy(problems, ({ finding }, index) =>
    finding ? JSON.stringify({ ...finding, ["node" in finding ? "node" : "service"]: "" }) : index,
  )
  return [...groups.values()].flatMap((same) => {
    const findings = same.flatMap(({ finding }) => finding ?? [])
    const [first] = findings
    if (first === undefined || same.length < ("node" in first ? joinedNodesMin : 2)) return same
    const names = findings.map((each) => ("node" in each ? each.node : each.service))
    if ("node" in first)
      return { text: faultWords(first, `{${names.join(", ")}}`)[0], ...fixOf(faultWords(first, "NODE")[1]) }
    const [text, fix] = outageWords(first, `${named(names)} are`)
    return { text, ...fixOf(fix) }
  })
}
