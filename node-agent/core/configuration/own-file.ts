/**
 * How the `cluster.toml` of a node differs from the configuration in use (SPEC LC11). The host compares them,
 * and the node reports to the members of its site, so that every status shows the differences.
 */
import { frameLimits } from "../../../protocol/frames/frame.ts"
import type { NodeId } from "../../../protocol/units.ts"
import { changesServices } from "../../../protocol/version.ts"
import { beginAct, endAct, updateView } from "../quorum/view.ts"
import { encodeMessage, type Message } from "../replicated/messages.ts"
import { order, ringVersion } from "../ring/token.ts"
import type { ChangeState, ChangeStep } from "./state.ts"

const act = "file"

export function onFileCompared({ node }: ChangeStep, differences: readonly string[]): void {
  node.configuration = { ...node.configuration, fileDifferences: differences }
}

/** Each member reports its differences once per view, because a new view starts without them. */
export function reportDifferences(step: ChangeStep): void {
  const { node } = step
  const { view, membership } = node
  const { fileDifferences } = node.configuration
  if (view === undefined || membership.kind !== "operational") return
  const announced = view.fileDifferences.get(node.self.id) ?? []
  if ((fileDifferences.length === 0 && announced.length === 0) || ringVersion(node) < changesServices) return
  const message = fittingMessage(fileDifferences)
  if (announced.join() !== message.differences.join() && beginAct(node, act)) order(step, message)
}

/** As many lines as one message has room for. */
function fittingMessage(differences: readonly string[]): Message & { readonly kind: "file" } {
  for (let count = differences.length; count > 0; count--) {
    const rest = differences.length - count
    const lines = [...differences.slice(0, count), ...(rest > 0 ? [`and ${rest} more`] : [])]
    const message = { kind: "file", differences: lines } as const
    if (encodeMessage(message).length <= frameLimits.payloadBytes) return message
  }
  return { kind: "file", differences: differences.length === 0 ? [] : [`${differences.length} differences`] }
}

export function onDifferencesReport(
  { node }: ChangeStep,
  origin: NodeId,
  differences: readonly string[],
): void {
  if (origin === node.self.id) endAct(node, act)
  updateView(node, (view) => ({ fileDifferences: new Map(view.fileDifferences).set(origin, differences) }))
}

/** How the file of each member differs, this node first. */
export function knownDifferences({
  self,
  view,
  configuration,
}: ChangeState): ReadonlyMap<NodeId, readonly string[]> {
  const known = new Map([[self.id, configuration.fileDifferences], ...(view?.fileDifferences ?? [])])
  known.set(self.id, configuration.fileDifferences)
  return new Map([...known].filter(([, differences]) => differences.length > 0))
}
