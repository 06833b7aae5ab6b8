/** The versions of the configuration with which `quorumbeat node remove` removes a node. Pure. */
import type { ClusterConfig, NodeConfig } from "../../../protocol/configuration/cluster.ts"
import { viewStanding } from "../../../protocol/configuration/votes.ts"
import type { NodeId } from "../../../protocol/units.ts"
import { failure, succeeded } from "../../host/output.ts"
import { type Step, stepsLeft } from "../config/steps.ts"
import { filesWithoutExtraVotes, withoutNode } from "../config/text/node-text.ts"
import { type File, stepsThrough } from "../joining/node-steps.ts"

export interface RemovalPlan {
  /** Steps that let the other members keep quorum when the node leaves. */
  readonly before: readonly Step[]
  /** Steps once it has left. */
  readonly after: readonly Step[]
  readonly next: ClusterConfig
}

/** `members`: the nodes in the ring. Throws if the node cannot be removed. */
export function removalPlan(
  file: File,
  node: NodeConfig,
  self: NodeConfig,
  members: readonly NodeId[],
): RemovalPlan {
  const left = stepsLeft(file.active)
  // An unfinished change is completed by the removal, so that none of its steps is lost (SPEC LC23).
  const { text, to: target } = left.at(-1) ?? { text: file.text, to: file.active }
  const isRemoved = !target.nodes.some(({ id }) => id === node.id)
  if (isRemoved && !members.includes(node.id)) return { before: [], after: left, next: target }
  const stranded = target.services.filter(({ nodes }) => nodes.every((id) => id === node.id))
  if (stranded.length > 0)
    throw failure(
      `only ${node.name} can run ${stranded.map(({ name }) => name).join(", ")}: first give each such service other nodes, or remove it`,
    )
  const staying = members.filter((id) => id !== node.id)
  const isEnough = (config: ClusterConfig) => viewStanding(config, node.site, staying).kind !== "minority"
  const shifting = members.includes(node.id) && !isEnough(file.active)
  const files = shifting ? filesWithoutExtraVotes(file.text, file.active, node, self) : []
  const before = shifting ? succeeded(stepsThrough(file, differing(file.text, files))) : []
  const { text: between, to: prepared } = before.at(-1) ?? { text: file.text, to: file.active }
  const last = isRemoved ? text : withoutNode(text, target, node, self)
  const after = succeeded(stepsThrough({ text: between, active: prepared }, [last]))
  if (!after.every(({ from, to }) => isEnough(from) && isEnough(to)))
    throw failure(`site ${node.site} would have no quorum without ${node.name}: start its other nodes first`)
  return { before, after, next: after.at(-1)?.to ?? target }
}

function differing(first: string, files: readonly string[]): readonly string[] {
  return files.filter((text, index) => text !== (files[index - 1] ?? first))
}
