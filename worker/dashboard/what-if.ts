/** Extracts the parts of a configuration that the browser's simulator needs. */
import { kinds } from "../../node-agent/resources/kinds.ts"
import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import { forSimulation } from "../../protocol/configuration/registration.ts"
import type { Page } from "./pages/index.ts"
import type { WhatIfPart } from "./pages/what-if.ts"

export function whatIfOf(config: ClusterConfig): Page {
  return { kind: "what-if", parts: partsToLose(config), configuration: forSimulation(config, kinds) }
}

/** Nodes, sites, the network between them, and the witness, as `quorumbeat simulate --down` names them. */
function partsToLose(config: ClusterConfig): readonly WhatIfPart[] {
  const sites = config.sites.length > 1 ? config.sites : []
  return [
    ...config.nodes.map(({ name }) => ({ word: name, label: `node ${name}` })),
    ...sites.map(({ name }) => ({ word: `site:${name}`, label: `site ${name}` })),
    ...sites.map(({ name }) => ({
      word: `wan:${name}`,
      label: `the WAN connection of site ${name}`,
    })),
    ...(config.witness === undefined ? [] : [{ word: "witness", label: "the witness" }]),
  ]
}
