/** The key of the witness in a changed configuration: the witness must have it (SPEC LC20). */
import { changesWitnessKey, urlAt } from "../../../protocol/configuration/change/change.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { siteId } from "../../../protocol/units.ts"
import { fetchWitnessKeys, type KeysOfWitness } from "../../host/witness/keys.ts"
import { fetchStatus } from "../agent-client.ts"
import { CommandFailure, exitStatus } from "../command.ts"
import { trustAuthority } from "../witness-authority.ts"
import type { Step } from "./steps.ts"

/** The public keys of a cluster's witness. The key that the cluster has vouches for them. */
export async function witnessKeysOf(config: ClusterConfig, site: string): Promise<KeysOfWitness> {
  trustAuthority(undefined)
  const keys = await fetchWitnessKeys(urlAt(config, siteId(site)), config.witness?.publicKey)
  if (keys.kind === "ok") return keys.value
  throw new CommandFailure(exitStatus.failed, keys.error)
}

/** With a wrong key, the cluster would believe no reply of its witness any more. */
export async function refuseForeignKey({ from, to }: Step, runtimeDirectory: string): Promise<void> {
  const next = to.witness?.publicKey
  if (next === undefined || !changesWitnessKey(from, to)) return
  const { site } = (await fetchStatus(runtimeDirectory)).status.node
  const { all: keys } = await witnessKeysOf(from, site)
  if (!keys.includes(next))
    throw new CommandFailure(
      exitStatus.failed,
      `the witness does not have the key ${next}, but ${keys.join(" and ")}: ` +
        "quorumbeat key rotate-witness takes the right one [LC20]",
    )
}
