/** `quorumbeat key rotate-witness`: switches this cluster to the witness's next key (SPEC LC20). */

import { exitStatus, failure, print } from "../../host/output.ts"
import { fetchConfigurationText, fetchStatus } from "../agent-client.ts"
import { noteChange, noteFields } from "../command-line/outcome.ts"
import { withWitnessKey } from "../config/text/cluster-text.ts"
import { witnessKeysOf } from "../config/witness-key.ts"
import { applyFile, finishedConfiguration } from "./services.ts"

export async function rotateWitnessKey(_words: readonly string[], runtimeDirectory: string): Promise<number> {
  const active = await finishedConfiguration(runtimeDirectory)
  const { status } = await fetchStatus(runtimeDirectory)
  const previous = active.witness?.publicKey
  if (previous === undefined) throw failure("this cluster has no witness")
  const { all, newest: next } = await witnessKeysOf(active, status.node.site)
  if (all.length === 1)
    throw failure(
      `the witness has only the key ${previous}, which this cluster already uses. Generate a new one with \`quorumbeat keygen --witness FILE\`. ` +
        "On Cloudflare, run `quorumbeat witness deploy --next-key FILE`; start a self-hosted witness with --next-key FILE",
    )
  noteChange(next !== previous)
  noteFields({ public_key: next })
  if (next !== previous) {
    const text = await fetchConfigurationText(runtimeDirectory)
    await applyFile(withWitnessKey(text, next, active.version + 1), runtimeDirectory)
  }
  print(`this cluster uses ${next}, the next key of the witness`)
  // Uses the status from before the change, because a change briefly interrupts the links.
  const away = status.peers.filter(({ state }) => state !== "alive").map(({ name }) => name)
  if (away.length > 0) print(`the witness needs its old key until these nodes are back: ${away.join(", ")}`)
  return exitStatus.done
}
