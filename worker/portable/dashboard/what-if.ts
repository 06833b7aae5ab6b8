/** Extracts the parts of a configuration that the browser's simulator needs. */
import { kinds } from "../../../node-agent/resources/kinds.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { outlineOf } from "../../../protocol/configuration/registration.ts"
import type { Page } from "./pages/index.ts"

export function whatIfOf(config: ClusterConfig): Page {
  const layout = {
    sites: config.sites.map(({ name }) => name),
    nodes: config.nodes.map(({ id, name, site }) => ({ id, name, site })),
    hasWitness: config.witness !== undefined,
  }
  return { kind: "what-if", layout, configuration: outlineOf(config, kinds) }
}
