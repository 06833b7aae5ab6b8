/** Checks that the witness really has the key that a changed configuration names (SPEC LC20). */

import { changesWitnessKey, urlAt } from "../../../protocol/configuration/change/change.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { siteId } from "../../../protocol/units.ts"
import { failure, withNextStep } from "../../host/output.ts"
import { fetchWitnessKeys, type KeysOfWitness } from "../../host/witness/keys.ts"
import { fetchStatus } from "../agent-client.ts"
import { trustAuthority } from "../witness/authority.ts"
import type { Step } from "./steps.ts"

/** The public keys of a cluster's witness, authenticated by the key that the cluster already trusts. */
export async function witnessKeysOf(config: ClusterConfig, site: string): Promise<KeysOfWitness> {
  trustAuthority(undefined)
  const keys = await fetchWitnessKeys(urlAt(config, siteId(site)), config.witness?.publicKey)
  if (keys.kind === "ok") return keys.value
  throw failure(keys.error)
}

/** With a wrong key, the cluster would reject every reply from its witness. */
export async function refuseForeignKey({ from, to }: Step, runtimeDirectory: string): Promise<void> {
  const next = to.witness?.publicKey
  if (next === undefined || !changesWitnessKey(from, to)) return
  const { site } = (await fetchStatus(runtimeDirectory)).status.node
  const { all: keys } = await witnessKeysOf(from, site).catch((cause: unknown) => {
    const advice = "To replace a witness that was set up again: quorumbeat witness add INVITATION --replace"
    throw withNextStep(cause, advice)
  })
  if (!keys.includes(next))
    throw failure(
      `the witness does not have the key ${next}, only ${keys.join(" and ")}: ` +
        "quorumbeat key rotate-witness selects the right one [LC20]",
    )
}
