/**
 * Deletes a cluster at a witness that it no longer uses. That witness would report the sites as silent, and
 * keep sending the cluster's heartbeat although it watches nothing.
 */

import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { shellWord } from "../../../protocol/printable.ts"
import { exitStatus, failure, print, succeeded, warn } from "../../host/output.ts"
import { callWitness, type WitnessApi } from "../../host/witness/api.ts"
import { action } from "../command-line/description.ts"
import { confirmation, confirmed } from "../operator/action.ts"
import { clusterHere, findWitness, witnessOptions } from "./client.ts"
import { isSameUrl, nodeFile, readSaved, type SavedWitness, writeSaved } from "./saved.ts"

/** In ms. A witness that was replaced is often gone. */
const oldWitnessTimeout = 5_000

export const deleteAction = action({
  summary: "delete a cluster, with its alert rules and history, at a witness that it no longer uses",
  changes: true,
  options: { ...witnessOptions, ...confirmation },
  examples: ["witness delete --url https://old.example.net:8787 --cluster office"],
  async run({ values }) {
    const here = clusterHere(values.config)
    const isOld = values.url !== undefined && !isSameUrl(values.url, here?.witness?.url ?? "")
    // The configured key is not that of an earlier witness.
    const api = await findWitness(here && isOld ? { name: here.name } : here, values)
    if (here?.name === api.cluster && isSameUrl(api.url, here.witness?.url ?? ""))
      throw failure(
        `cluster ${api.cluster} uses the witness ${api.url}; remove or replace it first, or name another with --url`,
      )
    if (!values.yes)
      await confirmed(`cluster ${api.cluster} will get no votes and no alerts from ${api.url} any more`)
    succeeded(await callWitness(api, { method: "DELETE", path: "" }))
    print(`cluster ${api.cluster}: deleted at ${api.url}`)
    return exitStatus.done
  },
})

/** After `current` has replaced `old`. `keys` are those of the current witness. */
export async function leaveOldWitness(
  old: NonNullable<ClusterConfig["witness"]>,
  current: WitnessApi,
  { keys, configFile }: { readonly keys: readonly string[]; readonly configFile: string },
): Promise<void> {
  // With the same key, it is probably the same witness under another URL.
  if (isSameUrl(old.url, current.url) || keys.includes(old.publicKey)) return
  await deleteAtOldWitness(old, current.cluster, configFile)
}

/** Only warns if that fails. */
export async function deleteAtOldWitness(
  old: NonNullable<ClusterConfig["witness"]>,
  cluster: string,
  configFile: string,
): Promise<void> {
  const file = nodeFile(configFile)
  const isOld = (each: SavedWitness): boolean => each.cluster === cluster && isSameUrl(each.url, old.url)
  const saved = readSaved(file).find(isOld)
  const call = { method: "DELETE", path: "", timeout: oldWitnessTimeout } as const
  const answer = saved && (await callWitness({ ...saved, publicKey: old.publicKey }, call))
  if (answer?.kind !== "ok") {
    warn(`the cluster was not deleted at the old witness: ${answer?.error ?? "this node has no credential"}`)
    return warn(deletionAdvice(old.url, cluster))
  }
  writeSaved(
    readSaved(file).filter((each) => !isOld(each)),
    file,
  )
  print(`cluster ${cluster}: deleted at the old witness ${old.url}`)
}

export function deletionAdvice(url: string, cluster: string): string {
  return (
    "if the old witness runs and still has the cluster, it sends false alerts and heartbeats until you run: " +
    `quorumbeat witness delete --url ${shellWord(url)} --cluster ${cluster}`
  )
}
