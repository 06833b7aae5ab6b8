/** Judges the reports of `quorumbeat qnetd` for `status`, `check` and `doctor`. Pure. */
import {
  type ClusterReport,
  type NodeReport,
  type Problem,
  voteTexts,
  witnessTrouble,
} from "../../qnetd/host/report.ts"
import { witnessAdvice } from "../../status/verdict/advice/advice.ts"
import type { RunningCorosync } from "./running.ts"

/** The service's report, with what Corosync says if the cluster is this machine's. */
export interface VoteReport extends ClusterReport {
  readonly corosync?: RunningCorosync | "no-answer" | undefined
}

/** The witness has lost the cluster's data, or the cluster was deleted there. */
export const registerAgain =
  "While all nodes are online, run `quorumbeat qnetd device remove`, and then `quorumbeat qnetd setup INVITATION` " +
  "with a new invitation"

const finishSetup = "While all nodes are online, run `quorumbeat qnetd setup`"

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

export function judgeVote(clusters: readonly VoteReport[]): VoteVerdict {
  const faults = clusters.flatMap((report) => {
    const prefix = clusters.length > 1 ? `${report.cluster}: ` : ""
    return [
      ...faultsOf(report),
      ...report.nodes.flatMap((node) => ringFaults(node, report)),
      ...peerFaults(report),
    ].map((fault) => ({
      ...fault,
      text: `${prefix}${fault.text}`,
    }))
  })
  const state = stateOf(clusters) ?? (faults.length > 0 ? "degraded" : "healthy")
  return { state, text: headlines[state], faults }
}

function stateOf(clusters: readonly VoteReport[]): VoteVerdict["state"] | undefined {
  if (clusters.some((report) => isDisconnected(report) && !hasForcedQuorum(report))) return "unknown"
  const isInquorate = (report: VoteReport): boolean =>
    !hasForcedQuorum(report) && report.nodes.some(({ quorate }) => quorate === false)
  return clusters.some(isInquorate) ? "no-rights" : undefined
}

/** corosync-qdevice exits when its votes are set to 0. */
function hasForcedQuorum({ corosync }: VoteReport): boolean {
  return typeof corosync === "object" && corosync.device === "disabled" && corosync.quorate
}

function hasProblem({ problems }: ClusterReport, ...kinds: readonly Problem["kind"][]): boolean {
  return problems.some(({ kind }) => kinds.includes(kind))
}

function isDisconnected({ nodes }: ClusterReport): boolean {
  return nodes.length === 0 || nodes.some(({ vote }) => vote === "not-connected")
}

/** The faults of the vote, without those of Corosync's ring. */
export function faultsOf(report: VoteReport): readonly VoteFault[] {
  const { corosync } = report
  const local = typeof corosync === "object" ? corosyncFaults(corosync) : []
  // Without a usable device in Corosync, corosync-qdevice cannot be started.
  const isRefused = hasProblem(report, "state-not-stored")
  const isStopped = isDisconnected(report) && local.length === 0 && !isRefused
  const fix = `See \`systemctl status corosync corosync-qdevice\`, and start them. If a setup was interrupted, run \`quorumbeat qnetd setup\` again.`
  return [
    ...local,
    ...(isStopped ? [{ text: voteTexts["not-connected"], fix, severe: true }] : []),
    ...report.nodes.flatMap((node) => {
      const text = isRefused ? undefined : witnessTrouble(node)
      return text === undefined ? [] : [{ text, fix: adviceFor(node, report.url), severe: true }]
    }),
    ...report.problems.map(({ text, severe }) => ({ text, fix: undefined, severe })),
  ]
}

const deviceFaults: Readonly<Record<RunningCorosync["device"], Omit<VoteFault, "severe"> | undefined>> = {
  loaded: undefined,
  none: {
    text: "Corosync has no quorum device, because a setup or removal is unfinished",
    fix: `${finishSetup}, or \`quorumbeat qnetd device remove\` to do without the device.`,
  },
  "not-loaded": {
    text: "Corosync has not loaded the quorum device in corosync.conf, so the setup is unfinished",
    fix: `${finishSetup}.`,
  },
  disabled: {
    text: "UNSAFE: the device's votes were set to 0 to force quorum, and a separated node can be quorate too",
    fix:
      "Keep absent nodes off until their links work. When all nodes are members, run `corosync-cfgtool -R` " +
      "and `systemctl restart corosync-qdevice` here.",
  },
}

function corosyncFaults({ two_node: isTwoNode, device }: RunningCorosync): readonly VoteFault[] {
  const text = "Corosync runs with two_node, so both nodes are quorate if their link fails"
  const faults = [isTwoNode ? { text, fix: `${finishSetup}.` } : undefined, deviceFaults[device]]
  return faults.flatMap((fault) => (fault === undefined ? [] : { ...fault, severe: true }))
}

/** A node that lacks the vote itself has reported the cause, which its peers usually share. */
function peerFaults({ corosync, nodes }: VoteReport): readonly VoteFault[] {
  if (corosync === undefined || !nodes.some(({ vote }) => vote === "ack")) return []
  if (corosync === "no-answer") {
    const text = "corosync-quorumtool does not answer, so the votes of the other nodes are unknown"
    return [{ text, fix: "Run the command as root, with /usr/sbin in PATH.", severe: false }]
  }
  return corosync.peers_without_vote.map((node) => ({
    text: `node ${node} has no third vote: it loses quorum if this node fails, or still runs with two_node`,
    fix: `See \`quorumbeat status\` on node ${node}. To finish a setup, run \`quorumbeat qnetd setup\`.`,
    severe: true,
  }))
}

function ringFaults(node: NodeReport, report: ClusterReport): readonly VoteFault[] {
  const { vote, quorate, members = [], configured = [] } = node
  if (vote === "not-connected") return []
  const absent = configured.filter((node) => !members.includes(node))
  const restore = "Start the absent nodes, or repair Corosync's links to them."
  const isFutile = hasProblem(report, "waiting-for-all", "vote-kept", "no-takeover", "timeout-unusable")
  const wait = hasProblem(report, "timeout-long") ? "when its lease has expired" : "within a minute"
  const takeover = `If another node had the vote and has failed, this node gets it ${wait}.`
  const fix = isFutile || vote === "ack" ? restore : `${restore} ${takeover}`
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
  if (failure === "refused:unknown-cluster") return `The witness has lost this cluster. ${registerAgain}.`
  const advice = failure === undefined ? undefined : witnessAdvice(failure)
  return advice !== undefined && !/cluster\.toml|`quorumbeat |\bagent\b/.test(advice)
    ? advice
    : `Check that ${url} is this cluster's witness and that this node reaches it. See \`journalctl -u quorumbeat-qnetd\`.`
}
