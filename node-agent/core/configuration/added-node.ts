/**
 * A machine that was restored to a time before other nodes joined its site (SPEC LC32).
 *
 * If its old configuration gives it a majority alone, it would run the services beside those nodes. It has no
 * session with them, but it gets their hellos, which name their configuration. No node can have been added
 * without this one, so such a hello proves that this node has gone back in time. It then withholds its vote.
 * So do several nodes that were restored together, once they have formed a ring with a majority.
 */

import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { viewStanding } from "../../../protocol/configuration/votes.ts"
import { after, elapsed, type Instant, type NodeId } from "../../../protocol/units.ts"
import { peerIncarnation } from "../link/session.ts"
import { enterGather } from "../ring/membership.ts"
import { type CommandResult, refused } from "../step/effects.ts"
import { log } from "../step/step.ts"
import { helloWait, listenTimeOf } from "../ticket/listen-time.ts"
import type { ChangeState, ChangeStep, ConfigurationState } from "./state.ts"
import { type UnknownNode, unknownNodeText } from "./unknown-node.ts"

/** The node for which this one withholds its vote. It still counts when silent, since it may be rebooting. */
export function addedNodeOf({ config, configuration }: ChangeState): ConfigurationState["addedNode"] {
  return configuration.addedNode?.outdated === config.checksum ? configuration.addedNode : undefined
}

/**
 * Checks the hello of an unknown node, if one has arrived in this step. Returns true if this node yields to
 * it now, and has to stop its services.
 */
export function yieldToAddedNode(step: ChangeStep): boolean {
  const { node, now } = step
  const { config, configuration, links, self, membership, leaving, view } = node
  const { id, at, inUse, address } = links.stranger ?? {}
  if (id === undefined || at !== now || inUse === undefined || addedNodeOf(node) !== undefined) return false
  // The change that is in progress here may be the one that adds the node.
  if ((configuration.prepared ?? configuration.adopting ?? view?.joint) !== undefined) return false
  const { version, isQuorate } = inUse
  // Files that were edited during a full cluster stop may all have the same version.
  const isCompeting = isQuorate && version >= config.version
  // A machine without quorum must not stop running services: an operator may have gone back on purpose.
  const isNewer = version > config.version && node.actedAt === undefined
  // A node without a majority may simply have been away, and gets the newer configuration from its peers.
  const members = membership.kind === "operational" ? (view?.members ?? []) : []
  const isRingOutdated = isQuorate && version > config.version && hasMajority(node, members)
  if (!(isRingOutdated || (hasMajority(node, [self.id]) && (isCompeting || isNewer)))) return false
  node.configuration = { ...configuration, addedNode: { id, version, address, outdated: config.checksum } }
  log(step, "error", "configuration-outdated", { node: id, version, address })
  if (membership.kind !== "booting" && leaving !== "departed")
    enterGather(step, "configuration-outdated", undefined)
  return true
}

function hasMajority({ config, self }: ChangeState, members: readonly NodeId[]): boolean {
  return viewStanding(config, self.site, members).kind === "majority-alone"
}

/** Until when this node listens for hellos after its start, instead of acting. */
export function listensUntil({ config, self, runningSince }: ChangeState): Instant {
  return after(runningSince, listenTimeOf(config, self.site))
}

/**
 * Whether this machine was restored to a time before it was removed from the cluster (SPEC LC33). The
 * remaining nodes send it no hellos, so only the witness can tell. A node that has peers learns it from them.
 */
function seemsReplaced({ config, witness }: ChangeState): boolean {
  return witness.isUnknownThere === true && config.witness !== undefined && config.nodes.length === 1
}

/**
 * Whether other nodes may be running the services of a configuration that lists only this one. A restored
 * node cannot adopt the newer file if it lacks the ring key, or if the witness has no document (SPEC LC33.4).
 */
export function mayHaveSuccessors(node: ChangeState): boolean {
  const { config, witness } = node
  const isOutgrown = witness.isOutgrown === true && config.witness !== undefined && config.nodes.length === 1
  return isOutgrown || seemsReplaced(node)
}

/**
 * A node that may have been restored accepts no change. Its version could pass that of the real cluster,
 * whose nodes would then take themselves for removed, and exit (SPEC LC34).
 */
export function refusalOfRestored(
  node: ChangeState,
  next: ClusterConfig,
  now: Instant,
): CommandResult | undefined {
  const added = addedNodeOf(node)
  if (added !== undefined)
    return refused(
      "no-quorum",
      `this node's configuration is outdated: it lacks the ${unknownNodeText(added)}. See quorumbeat status`,
    )
  const rival = rivalOf(node, now)
  if (rival !== undefined)
    return refused(
      "still-here",
      `a ${unknownNodeText(rival)} runs with version ${rival.version}, and this node's configuration lacks it. ` +
        "If this machine was restored from a backup, follow docs/how-to/recover/node.md. If the other node " +
        "no longer belongs to the cluster, stop its agent first",
    )
  if (!mayHaveSuccessors(node) || next.witness === undefined) return undefined
  const cause = seemsReplaced(node)
    ? "does not know this node, so it was probably removed from the cluster"
    : "has a newer configuration with other nodes, so this node was probably restored from a backup"
  return refused("no-witness", `the witness ${cause}: see quorumbeat status`)
}

/**
 * An unknown node with quorum and a newer configuration, while no peer has answered since this agent's start.
 * Only a peer or the witness could bring that configuration, and all peers may have been replaced. This is
 * for the status, and no right depends on it.
 */
export function successorOfPeers(node: ChangeState, now: Instant): UnknownNode | undefined {
  const { config, links, peers, sessions } = node
  const rival = rivalOf(node, now)
  if (rival === undefined || rival.version <= config.version || !links.stranger?.inUse?.isQuorate)
    return undefined
  return [...peers.keys()].every((id) => peerIncarnation(sessions, id) === undefined) ? rival : undefined
}

/** An unknown node that is still calling, and has quorum or a newer configuration. */
function rivalOf({ config, links: { stranger }, peers }: ChangeState, now: Instant): UnknownNode | undefined {
  if (stranger?.inUse === undefined || peers.has(stranger.id)) return undefined
  if (elapsed(stranger.at, now) >= helloWait) return undefined
  const { id, address } = stranger
  const { version, isQuorate } = stranger.inUse
  return isQuorate || version > config.version ? { id, version, address } : undefined
}
