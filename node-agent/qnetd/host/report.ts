/**
 * Status output: the JSON of `quorumbeat qnetd status`, the line of `systemctl status`, and
 * the problems that it logs. Pure.
 */
import { elapsed, type Instant } from "../../../protocol/units.ts"
import { isWithdrawn } from "../vote/decision.ts"
import { ageOf, checksumOf, nodelistIn, nodelistOf } from "../vote/nodelist.ts"
import { keepsVote } from "../vote/partition.ts"
import { hasQuorum } from "../vote/posts.ts"
import type { Decision, VoteState } from "../vote/state.ts"
import { type CorosyncConfiguration, stockPort } from "./corosync-conf.ts"
import { timeoutProblems, timeoutTexts } from "./device-settings.ts"
import type { Enrolment } from "./enrolment.ts"

export interface LocalNodeView {
  readonly enrolment: Enrolment
  readonly node: number
  /** Where its corosync-qdevice is connected; undefined if it is not. */
  readonly port: number | undefined
  readonly state: VoteState | undefined
}

export interface ClusterView {
  readonly enrolment: Enrolment
  readonly corosync: CorosyncConfiguration | undefined
  readonly localNodes: readonly LocalNodeView[]
  /** Where the service listens. */
  readonly ports: readonly number[]
  /** The service has tried to listen on the port of corosync-qnetd, and could not. */
  readonly isStockPortTaken: boolean
}

/** The field names are those of the JSON output. */
export interface ClusterReport {
  readonly cluster: string
  readonly url: string
  readonly witness: string
  readonly nodes: readonly NodeReport[]
  readonly problems: readonly Problem[]
}

export interface NodeReport {
  readonly node: number
  readonly vote: Decision | "not-connected"
  /** The vote is `nack` only because the witness does not answer. All nodes are members. */
  readonly withdrawn: boolean
  /** Undefined while corosync-qdevice is not connected, or waits for the vote. */
  readonly quorate: boolean | undefined
  readonly configured: readonly number[] | undefined
  readonly algorithm: string | undefined
  readonly members: readonly number[] | undefined
  readonly nodelist: string | undefined
  readonly witness_nodelist: string | undefined
  readonly witness_answered_ms_ago: number | undefined
  /** Why the witness did not answer the last post. */
  readonly witness_failure: string | undefined
}

export interface Problem {
  readonly kind: keyof typeof problems
  readonly text: string
  /** The node gets no vote, or two partitions may get one. */
  readonly severe: boolean
}

const update =
  "when all nodes are online and have 0.3.0 or later, run `quorumbeat qnetd device update` on one node"

const problems = {
  ...timeoutTexts,
  "stock-port-taken": `UNSAFE: another program has port ${stockPort} and may give the vote; stop corosync-qnetd`,
  "stock-port": `unsafe: the device has port ${stockPort}, where a corosync-qnetd could answer; ${update}`,
  "device-not-restarted": `corosync-qdevice still uses port ${stockPort}; run \`systemctl restart corosync-qdevice\``,
  "other-port": "no vote: the service does not listen on the port that corosync.conf names; check --listen",
  "witness-not-named": `unsafe: corosync.conf does not name the witness, so nodes could use different ones; ${update}`,
  "other-witness":
    "no vote: corosync.conf names another witness; run `quorumbeat qnetd install TOKEN` with the token of that one",
  "corosync-conf-unknown":
    "found no corosync.conf of this cluster, so the witness is not checked; give the service --corosync-conf",
  "no-takeover":
    "with 2nodelms, or lms and wait_for_all, a node keeps the vote without this service, so no other node " +
    "takes it over from a holder that has failed; use ffsplit, or lms without wait_for_all",
  "nodelist-older":
    "no vote: the witness has a newer nodelist; copy the cluster's corosync.conf to this node, or run " +
    "`quorumbeat qnetd register --url URL --credential-file FILE` if this one is right",
  "nodelist-not-registered": "the witness does not have this nodelist yet; keep absent and deleted nodes off",
  "node-not-registered":
    "no vote: the witness does not know this node; if it was not deleted, run `quorumbeat qnetd register --url URL --credential-file FILE` " +
    "on another node",
} as const

const mild: ReadonlySet<Problem["kind"]> = new Set([
  "timeout-long",
  "sync-timeout-short",
  "device-not-restarted",
  "corosync-conf-unknown",
  "no-takeover",
  "nodelist-not-registered",
] as const)

export function reportOf(view: ClusterView, now: Instant): ClusterReport {
  const { corosync_cluster: cluster, url, witness } = view.enrolment
  const kinds = new Set([
    ...setupProblems(view),
    ...view.localNodes.flatMap((localNode) => [...localNodeProblems(localNode, view)]),
  ])
  const nodes = view.localNodes.map((localNode) => nodeReportOf(localNode, now))
  return {
    cluster,
    url,
    witness,
    nodes,
    problems: [...kinds].map((kind) => ({ kind, text: problems[kind], severe: !mild.has(kind) })),
  }
}

function* setupProblems(view: ClusterView): Generator<Problem["kind"]> {
  const { enrolment, corosync, localNodes, ports, isStockPortTaken } = view
  const device = corosync?.device
  const isCalledThere = localNodes.some(({ port }) => port === stockPort)
  if (device?.port === stockPort && isStockPortTaken) yield "stock-port-taken"
  if (device === undefined ? isCalledThere : device.port === stockPort) yield "stock-port"
  else if (isCalledThere) yield "device-not-restarted"
  if (corosync === undefined && localNodes.length > 0) yield "corosync-conf-unknown"
  if (device === undefined) return
  const isUncalled = localNodes.every(({ port }) => port === undefined)
  if (isUncalled && !ports.includes(device.port)) yield "other-port"
  if (device.witness === undefined) yield "witness-not-named"
  else if (device.witness !== enrolment.witness) yield "other-witness"
}

function* localNodeProblems({ state }: LocalNodeView, { corosync }: ClusterView): Generator<Problem["kind"]> {
  if (state?.isUnregistered) yield "node-not-registered"
  if (state?.partition === undefined) return
  if (keepsVote(state.partition)) yield "no-takeover"
  yield* timeoutProblems(state.partition, state.options.unheard / 2, corosync?.numbers.syncTimeout)
  const age = ageOf(state, state.partition)
  if (age !== "same") yield age === "older" ? "nodelist-older" : "nodelist-not-registered"
}

function nodeReportOf({ node, port, state }: LocalNodeView, now: Instant): NodeReport {
  const { partition, configuration, answeredAt, trouble, decision = "undecided" } = state ?? {}
  return {
    node,
    vote: port === undefined ? "not-connected" : decision,
    withdrawn: state !== undefined && isWithdrawn(state),
    quorate: state === undefined || decision === "undecided" ? undefined : hasQuorum(state),
    configured: partition?.configured,
    algorithm: partition?.algorithm,
    members: partition?.members,
    nodelist: partition && checksumOf(nodelistOf(partition.configured, partition.version)),
    witness_nodelist: configuration && nodelistIn(configuration.checksum) && configuration.checksum,
    witness_answered_ms_ago: answeredAt === undefined ? undefined : Math.round(elapsed(answeredAt, now)),
    witness_failure: trouble,
  }
}

export const voteTexts = {
  ack: "has the vote",
  nack: "does not have the vote",
  undecided: "asks for the vote",
  "not-connected": "corosync-qdevice is not connected",
} as const

export function voteTextOf({ vote, withdrawn }: NodeReport): string {
  return withdrawn ? "has no third vote" : voteTexts[vote]
}

/** Undefined if the witness answered the last post. */
export function witnessTrouble(node: NodeReport): string | undefined {
  if (node.witness_failure !== undefined) return `the witness does not answer: ${node.witness_failure}`
  return node.witness_answered_ms_ago === undefined ? "the witness has not answered yet" : undefined
}

/** The line that `systemctl status` shows. */
export function summaryOf(reports: readonly ClusterReport[]): string {
  const votes = reports.flatMap(({ cluster, nodes }) =>
    nodes.map((node) => {
      const trouble = witnessTrouble(node)
      return `${cluster}: ${voteTextOf(node)}${trouble === undefined ? "" : `; ${trouble}`}`
    }),
  )
  const texts = new Set(reports.flatMap((report) => report.problems.map(({ text }) => text)))
  return [...(votes.length === 0 ? ["waiting for corosync-qdevice"] : votes), ...texts].join("; ")
}
