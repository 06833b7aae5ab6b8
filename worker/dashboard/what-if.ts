/** Extracts the parts of a configuration that the browser's simulator needs. */
import { kinds } from "../../node-agent/resources/kinds.ts"
import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import { isTable } from "../../protocol/configuration/errors.ts"
import { fileOf } from "../../protocol/configuration/keys.ts"
import { keysFor } from "../../protocol/configuration/lookup.ts"
import type { Fields, KeyGroup } from "../../protocol/configuration/schema.ts"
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
  const { fences = [], clones = [], ...rest } = config
  const { groups } = fileOf(kinds)
  return {
    ...withoutSecrets(rest, groups),
    fences: fences.map(({ name, nodes, level }) => ({ name, nodes, level })),
    // In the file, clones are services.
    clones: withoutSecrets({ services: clones }, groups).services,
  }
}

/** A table without its secret keys, and without those of the tables in it. */
function withoutSecrets(table: Fields, groups: readonly KeyGroup[]): Fields {
  const keys = keysFor(groups, table)
  const shown = Object.entries(table).filter(([field]) => !keys[field]?.isSecret)
  return Object.fromEntries(
    shown.map(([field, value]) => {
      const inner = keys[field]?.value.tables?.groups
      const clean = (each: unknown) => (inner && isTable(each) ? withoutSecrets(each, inner) : each)
      return [field, Array.isArray(value) ? value.map(clean) : clean(value)]
    }),
  )
}
