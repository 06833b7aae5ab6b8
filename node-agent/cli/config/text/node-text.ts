/** Edits the text of `cluster.toml` to remove a node, and to let its site keep quorum without it. */

import type { ClusterConfig, NodeConfig } from "../../../../protocol/configuration/cluster.ts"
import { mirrorOf } from "../../../resources/directory/mirror-of.ts"
import { pathOf, withoutNodes, withoutTieBreakers } from "./cluster-text.ts"
import { TomlEditor } from "./toml-editor.ts"

/**
 * The file without the node and every reference to it. If the site then needs a tie-breaker (SPEC V7) and has
 * none, `heir` becomes it.
 */
export function withoutNode(text: string, config: ClusterConfig, node: NodeConfig, heir: NodeConfig): string {
  let file = new TomlEditor(withoutNodes(text, [node.name]))
  for (const { name, nodes } of config.fences ?? []) {
    if (!nodes.some((each) => each.node === node.id)) continue
    const device = pathOf(file, "fence", name)
    const names = [file.get([...device, "nodes"])].flat()
    if (names.length === 1) file = file.remove(device)
    else file = withoutPlug(file.remove([...device, "nodes", names.indexOf(node.name)]), name, node.name)
  }
  for (const service of config.services)
    if (mirrorOf(service)?.source === node.name)
      file = file.remove([...pathOf(file, "service", service.name), "resource", 0, "source"])
  const rest = config.nodes.filter(({ id, site }) => site === node.site && id !== node.id)
  const { tieBreaker } = config.sites.find(({ name }) => name === node.site) ?? {}
  const breaker = rest.find(({ id }) => id === tieBreaker) ?? heir
  return withTiesBrokenBy(file.text, config, breaker, votesOf(rest))
}

function withoutPlug(file: TomlEditor, device: string, node: string): TomlEditor {
  return file.remove([...pathOf(file, "fence", device), "plugs", node])
}

/**
 * The files through which the node gives up its extra votes, one at a time (SPEC LC3), and `heir` becomes the
 * tie-breaker. Some may change nothing.
 */
export function filesWithoutExtraVotes(
  text: string,
  config: ClusterConfig,
  node: NodeConfig,
  heir: NodeConfig,
): readonly string[] {
  let file = new TomlEditor(withoutTieBreakers(text, [node.site]))
  const files = [file.text]
  for (let votes = node.votes - 1; votes >= 1; votes -= 1) {
    file = file.set([...pathOf(file, "node", node.name), "votes"], votes)
    files.push(file.text)
  }
  const others = config.nodes.filter(({ id, site }) => site === node.site && id !== node.id)
  return [...files, withTiesBrokenBy(file.text, config, heir, votesOf(others) + 1)]
}

function withTiesBrokenBy(text: string, config: ClusterConfig, node: NodeConfig, votes: number): string {
  if (config.witness !== undefined || votes % 2 === 1) return withoutTieBreakers(text, [node.site])
  const file = new TomlEditor(text)
  return file.set([...pathOf(file, "site", node.site), "tie_breaker"], node.name).text
}

function votesOf(nodes: readonly NodeConfig[]): number {
  return nodes.reduce((sum, { votes }) => sum + votes, 0)
}
