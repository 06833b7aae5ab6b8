/** Extracts the parts of a configuration that the browser's simulator needs. */
import { kindOf } from "../../node-agent/resources/kinds.ts"
import type { CloneConfig, ClusterConfig } from "../../protocol/configuration/cluster.ts"
import type { Page } from "./pages/index.ts"
import type { WhatIfPart } from "./pages/what-if.ts"

export function whatIfOf(config: ClusterConfig): Page {
  return { kind: "what-if", parts: partsToLose(config), configuration: forSimulation(config) }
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

/** Omits commands, variables and passwords, because the simulator runs no commands. */
function forSimulation(config: ClusterConfig): object {
  const { fences = [], services, clones = [], ...rest } = config
  return {
    ...rest,
    fences: fences.map(({ name, nodes, level }) => ({ name, nodes, level })),
    services: services.map(withoutSecrets),
    clones: clones.map(withoutSecrets),
  }
}

function withoutSecrets(service: CloneConfig): object {
  const resources = service.resources.map((resource) => {
    const { keys } = kindOf(resource)
    return Object.fromEntries(Object.entries(resource).filter(([field]) => !keys[field]?.isSecret))
  })
  return { ...service, resources }
}
