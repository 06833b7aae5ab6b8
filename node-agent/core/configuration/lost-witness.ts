/**
 * Changes while the witness does not answer (SPEC LC26).
 *
 * The registration of a proposal only keeps nodes that have not stored it from getting the witness's vote.
 * If the cluster has one site and all its nodes have stored the proposal, there are no such nodes.
 */
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { after, type Instant, millis, type NodeId } from "../../../protocol/units.ts"
import { uplinkOf } from "../quorum/posts.ts"
import { layoutsOf } from "../quorum/rights.ts"
import type { View } from "../quorum/state.ts"
import { type CommandResult, refused } from "../step/effects.ts"
import { takesHolds } from "./holds.ts"
import type { ChangeState } from "./state.ts"

/** A witness that still works should learn of its removal, because it would report the site as silent. */
const removalTimeout = millis(3_000)
/** A witness that stays gives no vote until it has the version, so a short outage is waited out. */
const registrationTimeout = millis(60_000)

/** When the proposal may become active without its registration. Undefined if it may not in this view. */
export function unregisteredFrom(node: ChangeState): Instant | undefined {
  const { view, config, configuration } = node
  const { prepared } = configuration
  if (config.witness === undefined || prepared === undefined || view?.proposed === undefined) return undefined
  if (whyWitnessIsNeeded(node, view) !== undefined) return undefined
  return after(view.proposed.at, prepared.config.witness === undefined ? removalTimeout : registrationTimeout)
}

/** Undefined if this view can activate a proposal without the witness. Otherwise the reason, with advice. */
export function whyWitnessIsNeeded(node: ChangeState, view: View): string | undefined {
  const { config } = node
  if (config.sites.length > 1)
    return `a cluster of several sites cannot change without its witness. If it is lost, restore it from a backup, or ${offline}`
  const layouts = layoutsOf(node, { joint: undefined, fileVotes: view.fileVotes })
  const voters = new Set(layouts.flatMap((layout) => layout.voters.map((voter) => voter.node)))
  const absent = [...voters].filter((id) => !view.members.includes(id))
  if (absent.length > 0) {
    const names = absent.map((id) => config.nodes.find((each) => each.id === id)?.name ?? `node ${id}`)
    return `all nodes must be up to do without the witness: start ${names.join(", ")}, or ${offline}`
  }
  if (view.standing.kind !== "majority-alone" || view.recordLost.length > 0)
    return "a node has lost its state: wait until it has its vote again"
  return takesHolds(node) ? undefined : "agents before 0.3.0 cannot do without the witness: upgrade them"
}

const offline =
  "stop all agents, give every node the new cluster.toml, and start each with quorumbeat agent --take-file. To run services without absent nodes, see docs/how-to/recover/emergency.md instead"

/** A proposal cannot be withdrawn, so none is made that is known to wait for the witness. */
export function refusalOfWitness(
  node: ChangeState,
  next: ClusterConfig,
  view: View,
): CommandResult | undefined {
  const isQuarantined = node.witness.quarantine !== undefined
  if (node.config.witness === undefined || !(isQuarantined || isUnreachable(node, view))) return undefined
  const needed = whyWitnessIsNeeded(node, view)
  if (needed === undefined && next.witness === undefined) return undefined
  const fault = isQuarantined
    ? "the witness is quarantined, and has to register the change: see quorumbeat status"
    : "the witness does not answer, and has to register the change: start it"
  const otherwise =
    needed ??
    "if it is lost, first run quorumbeat witness add INVITATION --replace, or apply a file without [witness]"
  return refused("no-witness", `${fault}. Otherwise, ${otherwise} [LC26]`)
}

function isUnreachable(node: ChangeState, { members }: View): boolean {
  const reaches = (id: NodeId): boolean =>
    id === node.self.id ? !node.witness.lost : uplinkOf(node, id) === "ok"
  return !members.some(reaches)
}

/**
 * Whether this node ignores a different configuration that the witness has registered. Other nodes may have
 * activated the stored removal, and then no longer ask the witness.
 */
export function mayHaveLeftWitness(
  { config, configuration: { prepared } }: ChangeState,
  checksum: string,
): boolean {
  if (prepared === undefined || config.sites.length > 1) return false
  return prepared.config.witness === undefined && prepared.config.checksum !== checksum
}
