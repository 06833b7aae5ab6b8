/** Creates a cluster from the operator's answers, with this machine as its first node. */

import { mkdirSync } from "node:fs"
import { dirname } from "node:path"
import { virtualIpsAt } from "../../../protocol/configuration/checks/reserved-addresses.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import type { Result } from "../../../protocol/result.ts"
import { createFileNow } from "../../host/files/replace.ts"
import { readEditedText } from "../../host/files/toml-file.ts"
import { fetchWitnessKeys } from "../../host/witness/keys.ts"
import { registerCluster } from "../../host/witness/registration.ts"
import { kinds } from "../../resources/kinds.ts"
import { CommandFailure, exitStatus, print } from "../command.ts"
import { newClusterText } from "../config/text/cluster-text.ts"
import { refuseHazards } from "../config/this-node.ts"
import { refuseOwnAddresses } from "../config/used-addresses.ts"
import { readSecretInput } from "../input.ts"
import { trustAuthority } from "../witness-authority.ts"
import type { Answers } from "./questions.ts"

export interface FirstNode {
  readonly name: string
  readonly publicKey: string
  readonly configFile: string
}

/** Writes `cluster.toml`. Returns a function that registers a configuration with the witness, if any. */
export async function createCluster(
  { cluster, site, link, address, witness }: Answers,
  { name, publicKey, configFile }: FirstNode,
): Promise<(config: ClusterConfig) => Promise<void>> {
  const node = { name, site, links: [link], wan: undefined, publicKey }
  trustAuthority(undefined)
  const credential = witness === undefined ? "" : readSecretInput(witness.credentialFile)
  const register = async (config: ClusterConfig): Promise<void> => {
    if (witness !== undefined)
      needed(await registerCluster({ config, url: undefined, credential, place: {} }))
  }
  const text = newClusterText({
    ...{ name: cluster, node, address },
    witness: witness && {
      url: witness.url,
      publicKey: needed(await fetchWitnessKeys(witness.url)).newest,
    },
  })
  const config = needed(readEditedText(text))
  refuseHazards(config)
  await refuseOwnAddresses(name, virtualIpsAt(config, site, kinds))
  await register(config)
  mkdirSync(dirname(configFile), { recursive: true })
  createFileNow(configFile, text, 0o644)
  print(`${configFile}: written`)
  return register
}

function needed<T>(result: Result<T, string>): T {
  if (result.kind === "ok") return result.value
  throw new CommandFailure(exitStatus.failed, result.error)
}
