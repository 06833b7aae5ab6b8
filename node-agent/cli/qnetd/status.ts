/**
 * The state of the service on this node, and any problems: `quorumbeat qnetd status`, and `quorumbeat status`
 * on a Corosync node.
 */
import { existsSync, readdirSync } from "node:fs"
import { connect } from "node:net"
import { text } from "node:stream/consumers"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { codeOf, reasonOf } from "../../../protocol/result.ts"
import { apiSocketPath } from "../../control/api/local-api.ts"
import { CommandFailure, exitStatus } from "../../host/output.ts"
import { type ClusterReport, type NodeReport, voteTextOf, voteTexts } from "../../qnetd/host/report.ts"
import { Forbidden } from "../agent-client.ts"
import type { Options, Show } from "../command-line/description.ts"
import { runningCorosync } from "./running.ts"
import { faultsOf, judgeVote, type VoteReport, voteStatus } from "./verdict.ts"

/** In milliseconds. */
const timeout = 5_000

/** For the commands that ask the agent on other nodes. */
export const serviceOption = {
  "qnetd-socket": {
    value: "FILE",
    about: "ask `quorumbeat qnetd` at this socket instead of the agent (default: on Corosync nodes)",
  },
} as const satisfies Options

/** The socket of the service on a Corosync node without an agent, even if the service is down. */
export function serviceSocketHere(
  values: { readonly "qnetd-socket"?: string | undefined; readonly "runtime-dir": string },
  paths: Readonly<Record<"runtime" | "config" | "qnetd" | "qnetdStatusSocket", string>> = defaultPaths,
): string | undefined {
  const { "qnetd-socket": given, "runtime-dir": runtime } = values
  if (given !== undefined) return given
  if (runtime !== paths.runtime || existsSync(paths.config) || existsSync(apiSocketPath(runtime)))
    return undefined
  return existsSync(paths.qnetdStatusSocket) ||
    hasEnrolment(paths.qnetd) ||
    typeof runningCorosync() === "object"
    ? paths.qnetdStatusSocket
    : undefined
}

function hasEnrolment(directory: string): boolean {
  try {
    return readdirSync(directory).some((name) => name.endsWith(".json"))
  } catch (cause) {
    return codeOf(cause) === "EACCES"
  }
}

export async function showStatus(socket: string, show: Show): Promise<number> {
  const clusters = await askService(socket)
  show({ clusters }, () => clusters.flatMap(linesOf))
  return clusters.every(isHealthy) ? exitStatus.done : exitStatus.failed
}

/** As `showStatus`, with the verdict and the exit status of `quorumbeat status`. */
export function showVerdict(clusters: readonly VoteReport[], show: Show): number {
  const verdict = judgeVote(clusters)
  show({ clusters, verdict }, () => [
    verdict.text,
    ...verdict.faults.flatMap(({ text, fix }) => [`  ! ${text}`, ...(fix ? [`    -> ${fix}`] : [])]),
    "",
    ...clusters.flatMap(stateLines),
  ])
  return voteStatus[verdict.state]
}

/** The service is down because it has nothing to do. */
export class NoDevice extends CommandFailure {
  constructor() {
    super(
      exitStatus.unreachable,
      "Corosync has no quorum device: it was removed, or has not been set up; `quorumbeat qnetd setup` adds it",
    )
  }
}

export async function askService(path: string): Promise<readonly VoteReport[]> {
  const reports = await serviceReports(path).catch((cause) => {
    const corosync = path === defaultPaths.qnetdStatusSocket ? runningCorosync() : undefined
    const hasNone = typeof corosync === "object" && corosync.device === "none"
    throw hasNone && !(cause instanceof Forbidden) ? new NoDevice() : cause
  })
  return reports.map((report) => ({ ...report, corosync: runningCorosync(report.cluster) }))
}

/** Without this, a running service would notice only at its next keepalive that the witness refuses posts. */
export async function askServiceToPost(): Promise<void> {
  await serviceReports(defaultPaths.qnetdStatusSocket, "post").catch(() => undefined)
}

async function serviceReports(path: string, query = "status"): Promise<readonly ClusterReport[]> {
  const socket = connect(path)
  socket.setTimeout(timeout, () => socket.destroy(new Error("timeout")))
  socket.write(`${query}\n`)
  try {
    return JSON.parse(await text(socket)).clusters
  } catch (cause) {
    if (codeOf(cause) === "EACCES") throw new Forbidden(path)
    throw new CommandFailure(
      exitStatus.unreachable,
      `the service does not answer (${reasonOf(cause)}), so this node has no third vote; see ` +
        "`systemctl status quorumbeat-qnetd`",
    )
  }
}

/** Judges only this node's vote. */
export function isHealthy(report: VoteReport): boolean {
  return faultsOf(report).length === 0 && report.nodes.every(({ vote }) => vote === "ack")
}

export function linesOf(report: VoteReport): readonly string[] {
  return [...stateLines(report), ...faultsOf(report).map((fault) => `  ! ${fault.text}`)]
}

function stateLines({ cluster, url, witness, nodes }: ClusterReport): readonly string[] {
  return [
    `cluster ${cluster}, witness ${witness} at ${url}`,
    ...(nodes.length === 0 ? [`  ${voteTexts["not-connected"]}`] : nodes.flatMap(nodeLines)),
  ]
}

function nodeLines(report: NodeReport): readonly string[] {
  const { node, algorithm, members, nodelist, witness_nodelist: registered } = report
  const { witness_answered_ms_ago: ago } = report
  const answered = ago === undefined ? "has not answered yet" : `answered ${Math.round(ago / 1_000)} s ago`
  return [
    `  node ${node}: ${voteTextOf(report)}`,
    ...(members === undefined
      ? []
      : [`    corosync: members ${members.join(",")}; ${nodelist}; ${algorithm}`]),
    `    witness:  ${answered}; ${registered ?? "no nodelist"}`,
  ]
}
