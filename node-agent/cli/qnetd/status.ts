/** `quorumbeat qnetd status`: the state of the service on this node, and any problems. */
import { connect } from "node:net"
import { text } from "node:stream/consumers"
import { reasonOf } from "../../../protocol/result.ts"
import { type ClusterReport, type NodeReport, voteTextOf, voteTexts } from "../../qnetd/host/report.ts"
import { CommandFailure, exitStatus } from "../command.ts"
import type { Show } from "../command-line/description.ts"

/** In milliseconds. */
const timeout = 5_000

export async function showStatus(socket: string, show: Show): Promise<number> {
  const clusters = await askService(socket)
  show({ clusters }, () => clusters.flatMap(linesOf))
  return clusters.every(isHealthy) ? exitStatus.done : exitStatus.failed
}

export async function askService(path: string): Promise<readonly ClusterReport[]> {
  const socket = connect(path)
  socket.setTimeout(timeout, () => socket.destroy(new Error("timeout")))
  socket.write("status\n")
  try {
    return JSON.parse(await text(socket)).clusters
  } catch (cause) {
    throw new CommandFailure(
      exitStatus.unreachable,
      `the service does not answer (${reasonOf(cause)}); run this as root, and see ` +
        "`systemctl status quorumbeat-qnetd`",
    )
  }
}

export function isHealthy({ nodes, problems }: ClusterReport): boolean {
  const isServed = (node: NodeReport): boolean =>
    node.vote === "ack" && node.witness_answered_ms_ago !== undefined && node.witness_failure === undefined
  return problems.length === 0 && nodes.length > 0 && nodes.every(isServed)
}

export function linesOf({ cluster, url, witness, nodes, problems }: ClusterReport): readonly string[] {
  return [
    `cluster ${cluster}, witness ${witness} at ${url}`,
    ...(nodes.length === 0 ? [`  ${voteTexts["not-connected"]}`] : nodes.flatMap(nodeLines)),
    ...problems.map((problem) => `  ! ${problem.text}`),
  ]
}

function nodeLines(report: NodeReport): readonly string[] {
  const { node, algorithm, members, nodelist, witness_nodelist: registered } = report
  const { witness_answered_ms_ago: ago, witness_failure: failure } = report
  const answered = ago === undefined ? "has not answered yet" : `answered ${Math.round(ago / 1_000)} s ago`
  return [
    `  node ${node}: ${voteTextOf(report)}`,
    ...(members === undefined
      ? []
      : [`    corosync: members ${members.join(",")}; ${nodelist}; ${algorithm}`]),
    `    witness:  ${answered}; ${registered ?? "no nodelist"}`,
    ...(failure === undefined ? [] : [`  ! the witness does not answer: ${failure}`]),
  ]
}
