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
import { onTerminal } from "../interruption.ts"
import { authorityText, storeAuthority, trustAuthority } from "../witness/authority.ts"
import { type Answers, askAgain } from "./questions.ts"

export interface FirstNode {
  readonly name: string
  readonly publicKey: string
  readonly configFile: string
}

type Register = (config: ClusterConfig) => Promise<void>

/**
 * Writes `cluster.toml`. Returns a function that registers a configuration with the witness, if any. If the
 * witness cannot be used, the questions about it are asked again, so that the other answers are not lost.
 */
export async function createCluster(answers: Answers, node: FirstNode): Promise<Register> {
  const { witness } = answers
  try {
    return await create(answers, node)
  } catch (cause) {
    if (witness === undefined || !(cause instanceof WitnessFailure)) throw cause
    print(cause.message)
    return createCluster({ ...answers, witness: await onTerminal((ask) => askAgain(ask, witness)) }, node)
  }
}

class WitnessFailure extends CommandFailure {}

async function atWitness<T>(step: () => Promise<Result<T, string>>): Promise<T> {
  try {
    return needed(await step())
  } catch (cause) {
    throw cause instanceof CommandFailure ? new WitnessFailure(cause.status, cause.message) : cause
  }
}

async function create(
  { cluster, site, link, address, witness }: Answers,
  { name, publicKey, configFile }: FirstNode,
): Promise<Register> {
  const node = { name, site, links: [link], wan: undefined, publicKey }
  const register: Register = async (config) => {
    if (witness === undefined) return
    await atWitness(() =>
      registerCluster({
        config,
        url: undefined,
        credential: readSecretInput(witness.credentialFile),
        place: {},
      }),
    )
  }
  const keys =
    witness &&
    (await atWitness(() => {
      trustAuthority(witness.authorityFile)
      return fetchWitnessKeys(witness.url)
    }))
  const text = newClusterText({
    ...{ name: cluster, node, address },
    witness: witness && keys && { url: witness.url, publicKey: keys.newest },
  })
  const config = needed(readEditedText(text))
  refuseHazards(config)
  await refuseOwnAddresses(name, virtualIpsAt(config, site, kinds))
  await register(config)
  const authority = witness?.authorityFile && authorityText(witness.authorityFile)
  if (authority) storeAuthority(authority)
  mkdirSync(dirname(configFile), { recursive: true })
  createFileNow(configFile, text, 0o644)
  print(`${configFile}: written`)
  return register
}

function needed<T>(result: Result<T, string>): T {
  if (result.kind === "ok") return result.value
  throw new CommandFailure(exitStatus.failed, result.error)
}
