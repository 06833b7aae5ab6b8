/** Gives a new witness the receivers of `quorumbeat alerts add`, which until then only the nodes have. */

import { join } from "node:path"
import * as v from "valibot"
import { parseJsonAs } from "../../../protocol/json.ts"
import { printable } from "../../../protocol/printable.ts"
import { attempt } from "../../../protocol/result.ts"
import { removeQuietly, replaceFileNow } from "../../host/files/replace.ts"
import { readOptional } from "../../host/kernel/optional-files.ts"
import { expectedFailure, print, warn } from "../../host/output.ts"
import type { WitnessApi } from "../../host/witness/api.ts"
import { addReceiver, fetchRules, type RulesOutline } from "../../host/witness/receivers.ts"
import type { Receiver } from "../../paging/page.ts"
import { addAtWitness } from "../alerts/add.ts"
import { findNodes } from "../alerts/nodes.ts"
import { isSameUrl } from "./saved.ts"

type NodeValues = Parameters<typeof findNodes>[1]

/**
 * Resolves with whether any was copied. A witness that has receivers gets none, because its rules may leave
 * one out on purpose, or have it under another name. The exception is the rest of an interrupted copy. A
 * failure is only a warning.
 */
export async function copyReceivers(witness: WitnessApi, values: NodeValues): Promise<boolean> {
  const rules = await fetchRules(witness)
  if (rules.kind === "error") {
    warn(`check that this witness has alert receivers: ${rules.error}`)
    return false
  }
  const { names, others } = rules.value
  const file = join(values["runtime-dir"], "unfinished-receivers.json")
  const missing = (await receiversOnNodes(witness, values)).filter(({ name }) => !names.includes(name))
  const fresh = { url: witness.url, others, sent: [], unsent: missing.map(({ name }) => name) }
  const note = names.length === 0 ? fresh : noteFor(witness, rules.value, file)
  if (note === undefined) removeQuietly(file)
  const unsent = missing.filter(({ name }) => note?.unsent.includes(name))
  for (const { name } of missing.filter((receiver) => !unsent.includes(receiver)))
    warn(`this witness keeps its alert rules, which have no receiver ${name}. To add it, ${repeat(name)}`)
  const isCopied = note !== undefined && (await copyInTurn(unsent, witness, note, file))
  if (!isCopied && names.length === 0)
    warn(`this witness has no alert receivers, so it notifies nobody. Run ${addReceiver}`)
  return isCopied
}

/** The progress of a copy. The witness cannot tell a receiver that it never got from a removed one. */
const noteSchema = v.object({
  url: v.string(),
  /** As in `RulesOutline`, before the copy. */
  others: v.string(),
  /** Receivers that the witness may have stored. If one is missing there, an operator may have removed it. */
  sent: v.array(v.string()),
  unsent: v.array(v.string()),
})

type Note = v.InferOutput<typeof noteSchema>

/** The note of an interrupted copy, unless the witness has got other receivers or rules since. */
function noteFor({ url }: WitnessApi, { names, others }: RulesOutline, file: string): Note | undefined {
  const note = parseJsonAs(noteSchema, readOptional(file))
  if (note === undefined || !isSameUrl(note.url, url)) return undefined
  return note.others === others && names.every((name) => note.sent.includes(name)) ? note : undefined
}

/** Resolves with whether any was copied. If the witness stops answering, the rest stays unsent. */
async function copyInTurn(
  receivers: readonly Receiver[],
  witness: WitnessApi,
  note: Note,
  file: string,
): Promise<boolean> {
  const names = receivers.map(({ name }) => name)
  let isCopied = false
  for (const [index, receiver] of receivers.entries()) {
    const unsent = names.slice(index + 1)
    const text = JSON.stringify({ ...note, sent: [...note.sent, ...names.slice(0, index + 1)], unsent })
    // Without a note, a repeated command only names the missing receivers. An outdated one could restore one.
    const fault = attempt(() => replaceFileNow(file, text, { mode: 0o600, survives: "content" }))
    if (fault !== undefined || unsent.length === 0) removeQuietly(file)
    if (await copy(receiver, witness)) isCopied = true
    else if (unsent.length > 0 && (await fetchRules(witness)).kind === "error") {
      warn(`the witness does not answer. To copy ${unsent.join(", ")}, repeat this command on this node`)
      break
    }
  }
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
