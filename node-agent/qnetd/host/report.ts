/**
 * Status output: the JSON of `quorumbeat qnetd status`, the line of `systemctl status`, and
 * the problems that it logs. Pure.
 */
import { elapsed, type Instant } from "../../../protocol/units.ts"
import { isWithdrawn } from "../vote/decision.ts"
import { ageOf, checksumOf, nodelistIn, nodelistOf } from "../vote/nodelist.ts"
import { isWhole, keepsVote } from "../vote/partition.ts"
import { hasQuorum } from "../vote/posts.ts"
import type { Decision, VoteState } from "../vote/state.ts"
import { keptTtl } from "../vote/timing.ts"
import { type CorosyncConfiguration, stockPort } from "./corosync-conf.ts"
import { hasFewDeviceVotes, removeWaitForAll, timeoutProblems, timeoutTexts } from "./device-settings.ts"
import { differencesOf, hasWaitForAll, type Sources } from "./effective-settings.ts"
import type { Enrolment } from "./enrolment.ts"

export interface LocalNodeView {
  readonly enrolment: Enrolment
  readonly node: number
  /** Where its corosync-qdevice is connected; undefined if it is not. */
  readonly port: number | undefined
  readonly state: VoteState | undefined
  /** Undefined while corosync-qdevice is not connected. */
  readonly sources?: Sources | undefined
  /** The directory, and why it cannot be written. */
  readonly storeFailure?: string | undefined
  /** Which certificate of the witness expires soon, and when. */
  readonly certificateWarning?: string | undefined
}

export interface ClusterView {
  readonly enrolment: Enrolment
  readonly corosync: CorosyncConfiguration | undefined
  readonly localNodes: readonly LocalNodeView[]
  /** Where the service listens. */
  readonly ports: readonly number[]
  /** The service has tried to listen on the port of corosync-qnetd, and could not. */
  readonly isStockPortTaken: boolean
  /** What is wrong with the certificates for the connection of corosync-qdevice. */
  readonly ownCertificateWarning?: string | undefined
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
  /** In corosync.conf or in the running Corosync. */
  readonly wait_for_all?: boolean | undefined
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
    "takes it over from a holder that has failed; use ffsplit, or lms without wait_for_all, and restart " +
    "Corosync and corosync-qdevice on one node at a time",
  "no-shared-vote":
    "no vote for a partition of several nodes: corosync-qdevice may still run with 2nodelms or " +
    "wait_for_all, which corosync.conf does not have",
  "few-device-votes":
    "with lms and so few quorum.device.votes, fewer than half of the nodes get no vote; remove that line " +
    "from corosync.conf, and reload it",
  "weighted-votes":
    "unsafe: a node has quorum_votes above 1, and may be quorate beside the partition with the vote; while " +
    "all nodes are online, set quorum_votes: 1 for each",
  "vote-kept":
    "no vote: its holder runs with 2nodelms, or lms and wait_for_all, and keeps it even if it fails; start " +
    "that node, or force quorum if it is powered off",
  "waiting-for-all":
    "Corosync runs with wait_for_all, so the vote gives no quorum until all nodes are back; to continue " +
    `without them, run \`corosync-cmapctl -s quorum.cancel_wait_for_all u8 1\` here; later, ${removeWaitForAll}`,
  "corosync-unknown":
    "corosync-cmapctl or corosync-quorumtool gives this service no answer, so the running Corosync may " +
    "have other timeouts than corosync.conf",
  "corosync-not-reloaded": "corosync.conf has changed; run `corosync-cfgtool -R` to load",
  "corosync-not-restarted": "restart Corosync and corosync-qdevice on one node at a time to apply",
  "device-settings-stale": "run `systemctl restart corosync-qdevice` on one node at a time to apply",
  "state-not-stored": "no vote: the service cannot store its state; free some disk space, or repair",
  "witness-certificate-expiring":
    "renew it, because nodes get no vote from a witness with an expired certificate",
  "own-certificate": "corosync-qdevice cannot connect again without valid certificates",
  "nodelist-older":
    "no vote: the witness has a newer nodelist; copy the cluster's corosync.conf to this node, or run " +
    "`quorumbeat qnetd register --url URL --credential-file FILE` if this one is right",
  "nodelist-not-registered": "the witness does not have this nodelist yet; keep absent and deleted nodes off",
  "node-not-registered":
    "no vote: the witness does not know this node, because it or a member of its ring was deleted or " +
    "replaced; if it belongs to the cluster, let it join the other nodes, and if that does not help, run " +
    "`quorumbeat qnetd register --url URL --credential-file FILE` and install the token on every node",
} as const

const mild: ReadonlySet<Problem["kind"]> = new Set([
  "timeout-long",
  "sync-timeout-short",
  "device-not-restarted",
  "corosync-conf-unknown",
  "corosync-unknown",
  "corosync-not-reloaded",
  "corosync-not-restarted",
  "device-settings-stale",
  "no-takeover",
  "nodelist-not-registered",
  "witness-certificate-expiring",
  "own-certificate",
] as const)

export function reportOf(view: ClusterView, now: Instant): ClusterReport {
  const { corosync_cluster: cluster, url, witness } = view.enrolment
  const kinds = new Set([
    ...setupProblems(view),
    ...view.localNodes.flatMap((localNode) => [...localNodeProblems(localNode, view)]),
  ])
  const texts = new Map([
    ...[...kinds].map((kind) => [kind, problems[kind]] as const),
    ...view.localNodes.flatMap((localNode) => [...detailedProblems(localNode)]),
  ])
  if (view.ownCertificateWarning !== undefined)
    texts.set("own-certificate", `${view.ownCertificateWarning}; ${problems["own-certificate"]}`)
  const nodes = view.localNodes.map((localNode) => nodeReportOf(localNode, now))
  return {
    cluster,
    url,
    witness,
    nodes,
    problems: [...texts].map(([kind, text]) => ({ kind, text, severe: !mild.has(kind) })),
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

/** The texts of these problems name the settings, the directory or the certificate concerned. */
function* detailedProblems(view: LocalNodeView): Generator<readonly [Problem["kind"], string]> {
  const { state, sources, storeFailure, certificateWarning } = view
  if (certificateWarning !== undefined)
    yield [
      "witness-certificate-expiring",
      `${certificateWarning}; ${problems["witness-certificate-expiring"]}`,
    ]
  if (storeFailure !== undefined)
    yield ["state-not-stored", `${problems["state-not-stored"]} ${storeFailure}`]
  if (state === undefined || sources === undefined) return
  const differences = differencesOf(sources, state.options.unheard)
  for (const kind of ["corosync-not-reloaded", "corosync-not-restarted", "device-settings-stale"] as const)
    if (differences[kind].length > 0)
      yield [kind, `${problems[kind]} the change of ${differences[kind].join(", ")}`]
}

function* localNodeProblems(
  { state, sources }: LocalNodeView,
  { corosync }: ClusterView,
): Generator<Problem["kind"]> {
  if (state?.isUnregistered) yield "node-not-registered"
  if (state?.partition === undefined) return
  if (keepsVote(state.partition)) yield "no-takeover"
  if (state.partition.isKeepingUnlisted && state.partition.configured.length > 2) yield "no-shared-vote"
  if (corosync !== undefined && sources !== undefined && sources.loaded === undefined)
    yield "corosync-unknown"
  const known = [corosync, sources?.loaded].flatMap((each) => each ?? [])
  if (known.some((each) => each.device?.algorithm === "lms" && hasFewDeviceVotes(each)))
    yield "few-device-votes"
  if (known.some(({ numbers }) => numbers.nodeVotes.some((votes) => votes > 1))) yield "weighted-votes"
  if (isKeptByOther(state)) yield "vote-kept"
  const isBlocked = state.decision !== "undecided" && !state.quorate && !isWhole(state.partition)
  if (isBlocked && sources?.loaded?.startedWaitingForAll) yield "waiting-for-all"
  const syncTimeouts = known.flatMap(({ numbers }) => numbers.syncTimeout ?? [])
  yield* timeoutProblems(state.partition, state.options.unheard / 2, Math.min(...syncTimeouts))
  const age = ageOf(state, state.partition)
  if (age !== "same") yield age === "older" ? "nodelist-older" : "nodelist-not-registered"
}

function isKeptByOther({ seen, decision, partition }: VoteState): boolean {
  if (seen?.holder?.kind !== "view" || seen.ttl < keptTtl || decision !== "nack") return false
  return !seen.holder.members.some((node) => partition?.members.includes(node))
}

function nodeReportOf({ node, port, state, sources }: LocalNodeView, now: Instant): NodeReport {
  const { partition, configuration, answeredAt, trouble, decision = "undecided" } = state ?? {}
  return {
    node,
    vote: port === undefined ? "not-connected" : decision,
    withdrawn: state !== undefined && isWithdrawn(state),
    quorate: state === undefined || decision === "undecided" ? undefined : hasQuorum(state),
    configured: partition?.configured,
    algorithm: partition && (sources?.device ?? partition).algorithm,
    wait_for_all: sources && hasWaitForAll(sources),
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
