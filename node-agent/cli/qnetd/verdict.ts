/** Judges the reports of `quorumbeat qnetd` for `status`, `check` and `doctor`. Pure. */
import { type ClusterReport, type NodeReport, voteTexts, witnessTrouble } from "../../qnetd/host/report.ts"
import { witnessAdvice } from "../explain/advice.ts"

/** The exit status of `quorumbeat status`, from best to worst. `unknown`: Corosync may not be running. */
export const voteStatus = { healthy: 0, degraded: 1, "no-rights": 2, unknown: 3 } as const

export interface VoteFault {
  readonly text: string
  /** Undefined if the text says what to do. */
  readonly fix: string | undefined
  /** The node has no quorum, or would lose it with the next node. */
  readonly severe: boolean
}

/** The field names are those of the JSON output. */
export interface VoteVerdict {
  readonly state: keyof typeof voteStatus
  readonly text: string
  readonly faults: readonly VoteFault[]
}

const headlines: Readonly<Record<VoteVerdict["state"], string>> = {
  healthy: "healthy: Corosync has quorum, and the witness answers",
  degraded: "degraded: the next failure may cost Corosync its quorum",
  "no-rights": "no quorum: Corosync is not quorate on this node",
  unknown: "unknown: corosync-qdevice does not report Corosync's quorum",
}

export function judgeVote(clusters: readonly ClusterReport[]): VoteVerdict {
  const faults = clusters.flatMap((report) => {
    const prefix = clusters.length > 1 ? `${report.cluster}: ` : ""
    return [...faultsOf(report), ...report.nodes.flatMap(ringFaults)].map((fault) => ({
      ...fault,
      text: `${prefix}${fault.text}`,
    }))
  })
  const state = stateOf(clusters) ?? (faults.length > 0 ? "degraded" : "healthy")
  return { state, text: headlines[state], faults }
}

function stateOf(clusters: readonly ClusterReport[]): VoteVerdict["state"] | undefined {
  if (clusters.some(isDisconnected)) return "unknown"
  return clusters.some(({ nodes }) => nodes.some(({ quorate }) => quorate === false))
    ? "no-rights"
    : undefined
}

function isDisconnected({ nodes }: ClusterReport): boolean {
  return nodes.length === 0 || nodes.some(({ vote }) => vote === "not-connected")
}

/** The faults of the vote, without those of Corosync's ring. */
export function faultsOf(report: ClusterReport): readonly VoteFault[] {
  const fix = "See `systemctl status corosync corosync-qdevice`, and start them."
  return [
    ...(isDisconnected(report) ? [{ text: voteTexts["not-connected"], fix, severe: true }] : []),
    ...report.nodes.flatMap((node) => {
      const text = witnessTrouble(node)
      return text === undefined ? [] : [{ text, fix: adviceFor(node, report.url), severe: true }]
    }),
    ...report.problems.map(({ text, severe }) => ({ text, fix: undefined, severe })),
  ]
}

function ringFaults({ vote, quorate, members = [], configured = [] }: NodeReport): readonly VoteFault[] {
  if (vote === "not-connected") return []
  const absent = configured.filter((node) => !members.includes(node))
  const restore = "Start the absent nodes, or repair Corosync's links to them."
  const fix = `${restore} If another node had the vote and has failed, this node gets it within a minute.`
  return [
    ...(quorate === false ? [{ text: "this node has no quorum", fix, severe: true }] : []),
    ...(quorate === undefined
      ? [{ text: "Corosync waits for the vote", fix: undefined, severe: false }]
      : []),
    ...absent.map((node) => ({ text: `node ${node} is not a member`, fix: restore, severe: false })),
  ]
}

/** Advice that names the agent's file or commands does not apply here. */
function adviceFor({ witness_failure: failure }: NodeReport, url: string): string {
  const advice = failure === undefined ? undefined : witnessAdvice(failure)
  return advice !== undefined && !/cluster\.toml|`quorumbeat |\bagent\b/.test(advice)
    ? advice
    : `Check that ${url} is this cluster's witness and that this node reaches it. See \`journalctl -u quorumbeat-qnetd\`.`
}
