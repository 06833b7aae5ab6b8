/** Decides whom `history` and `report` ask: the agent of this machine, the witness, or both. */
import { existsSync } from "node:fs"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { CommandFailure } from "../../host/output.ts"
import type { WitnessApi } from "../../host/witness/api.ts"
import { agentOption, fetchConfiguration } from "../agent-client.ts"
import type { Options, Values } from "../command-line/description.ts"
import { configOption } from "../paths.ts"
import {
  type Cluster,
  clusterHere,
  clusterOption,
  credentialOptions,
  findWitness,
  witnessOptions,
} from "../witness/client.ts"
import { isSameUrl, readAllSaved } from "../witness/saved.ts"

export const sourceOptions = {
  ...clusterOption,
  ...configOption,
  url: witnessOptions.url,
  ...credentialOptions,
  ...agentOption,
} as const satisfies Options

type Wanted = Values<typeof sourceOptions>

export interface Sources {
  /** Undefined if this machine is not a node of the cluster. */
  readonly runtimeDirectory: string | undefined
  /** Whether an option or a saved credential says how to ask the witness. */
  readonly hasWitness: boolean
  readonly findWitness: () => Promise<WitnessApi>
}

export async function findSources(values: Wanted): Promise<Sources> {
  const active = await activeCluster(values)
  if (active === undefined || (values.cluster ?? active.name) !== active.name)
    return {
      runtimeDirectory: undefined,
      hasWitness: true,
      findWitness: () => findWitness(clusterHere(values.config), values),
    }
  const isSaved = (): boolean =>
    readAllSaved(values.config).some(
      ({ url, cluster = active.name }) =>
        cluster === active.name && isSameUrl(url, active.witness?.url ?? ""),
    )
  return {
    runtimeDirectory: values["runtime-dir"],
    hasWitness: (values["credential-file"] ?? values.url) !== undefined || isSaved(),
    findWitness: () => findWitness(active, values),
  }
}

/** Undefined on a computer that is no node, but knows a witness. On a node, a missing agent is an error. */
async function activeCluster(values: Wanted): Promise<Cluster | undefined> {
  try {
    return await fetchConfiguration(values["runtime-dir"])
  } catch (cause) {
    if (!(cause instanceof CommandFailure)) throw cause
    const isNode = existsSync(values.config) || values["runtime-dir"] !== defaultPaths.runtime
    if ((values.cluster ?? values.url) !== undefined || (!isNode && readAllSaved(values.config).length > 0))
      return undefined
    throw cause
  }
}
