/** Gives a new witness the receivers of `quorumbeat alerts add`, which until then only the nodes have. */

import { printable } from "../../../protocol/printable.ts"
import { expectedFailure, print, warn } from "../../host/output.ts"
import type { WitnessApi } from "../../host/witness/api.ts"
import { addReceiver, receiverNames } from "../../host/witness/receivers.ts"
import type { Receiver } from "../../paging/page.ts"
import { addAtWitness } from "../alerts/add.ts"
import { findNodes } from "../alerts/nodes.ts"

type NodeValues = Parameters<typeof findNodes>[1]

/**
 * Resolves with whether any was copied. A witness that has receivers gets none, because its rules may leave
 * one out on purpose, or have it under another name. A failure is only a warning.
 */
export async function copyReceivers(witness: WitnessApi, values: NodeValues): Promise<boolean> {
  const known = await receiverNames(witness)
  if (known.kind === "error") {
    warn(`check that this witness has alert receivers: ${known.error}`)
    return false
  }
  const missing = (await receiversOnNodes(witness, values)).filter(({ name }) => !known.value.includes(name))
  if (known.value.length > 0) {
    for (const { name } of missing)
      warn(`this witness keeps its alert rules, which have no receiver ${name}. To add it, ${repeat(name)}`)
    return false
  }
  let isCopied = false
  for (const receiver of missing) if (await copy(receiver, witness)) isCopied = true
  if (!isCopied) warn(`this witness has no alert receivers, so it notifies nobody. Run ${addReceiver}`)
  return isCopied
}

/** Empty, with a warning, if the agent cannot say. */
async function receiversOnNodes({ cluster }: WitnessApi, values: NodeValues): Promise<readonly Receiver[]> {
  const nodes = await findNodes(cluster, values)
  const receivers = nodes.kind === "ok" ? await nodes.value.forWitness() : nodes
  if (receivers.kind === "ok") return receivers.value
  warn(`could not check whether the nodes have alert receivers that this witness lacks: ${receivers.error}`)
  return []
}

async function copy(receiver: Receiver, witness: WitnessApi): Promise<boolean> {
  const { name, kind } = receiver
  // The witness takes a list, such as the recipients of a mail, as `alerts add` does: with commas.
  const settings = Object.entries(receiver).map(([key, value]) => [
    key,
    Array.isArray(value) ? value.join(",") : value,
  ])
  try {
    const { warnings } = await addAtWitness(witness, Object.fromEntries(settings))
    for (const warning of warnings) warn(`receiver ${name}: ${printable(warning)}`)
    print(`receiver ${name} (${kind}): copied to the witness. To test it: quorumbeat alerts test ${name}`)
    return true
  } catch (cause) {
    const reason = expectedFailure(cause).message
    warn(`receiver ${name} was not copied to the witness: ${reason}. When that is fixed, ${repeat(name)}`)
    return false
  }
}

function repeat(name: string): string {
  return `run quorumbeat alerts add KIND URL-OR-KEY --name ${name}`
}
