/** `quorumbeat witness add`: gives a running cluster the witness of an invitation (SPEC LC14, LC26). */

import { setTimeout as sleep } from "node:timers/promises"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { firstContact } from "../../core/quorum/pin.ts"
import { readEditedText } from "../../host/files/toml-file.ts"
import { waitingFor } from "../../host/kernel/waiting/progress.ts"
import { exitStatus, failure, print, succeeded, warn, withNextStep } from "../../host/output.ts"
import { fetchWitnessKeys } from "../../host/witness/keys.ts"
import { registerCluster } from "../../host/witness/registration.ts"
import { agentOption, askCore, fetchConfiguration } from "../agent-client.ts"
import { action } from "../command-line/description.ts"
import { noteChange } from "../command-line/outcome.ts"
import { applyText, noteConfiguration, resumeChange } from "../config/apply.ts"
import { awaitQuorum, freshStatus } from "../config/ordering.ts"
import { stepsLeft } from "../config/steps.ts"
import { withOtherWitness, withWitness } from "../config/text/cluster-text.ts"
import { refuseMinorities } from "../config/witness-steps.ts"
import { currentFile, refuseUnfinished } from "../operator/services.ts"
import { configOption } from "../paths.ts"
import { authorityOption, trustAuthority } from "./authority.ts"
import { invitationNote, readInvitation } from "./invitation-input.ts"
import { deletionAdvice, leaveOldWitness } from "./leave.ts"
import { locationOption, warnOfPlace } from "./place.ts"
import { copyReceivers } from "./receivers.ts"
import { redeemed } from "./redemption.ts"
import { isSameUrl, nodeFile, readSaved, savedOnNode, saveWitness } from "./saved.ts"

export const add = action({
  summary: "add the witness of an invitation to this running cluster, or replace its witness",
  changes: true,
  about: `Shows the change that adds the witness and removes the tie-breakers. With --yes, registers the cluster, saves its
credential on this node, applies the change and makes the nodes trust the witness. Services keep running.
A witness without alert receivers gets those that \`alerts add\` has stored on the nodes.
  With --replace, every site needs a majority without the witness, and the cluster is then deleted at the old witness.
The old witness need not answer if the cluster has one site and all its nodes are up.`,
  words: ["INVITATION"],
  options: {
    yes: { about: "make the change" },
    replace: { about: "remove the cluster's witness first, if its URL or its key differs" },
    ...locationOption,
    ...configOption,
    ...authorityOption,
    ...agentOption,
  },
  notes: invitationNote,
  async run({ words: [word], values }) {
    const { config: file, "runtime-dir": runtimeDirectory, yes, replace, location } = values
    const invitation = await readInvitation(word)
    const { url } = invitation
    if (yes) await finishInterrupted(url, runtimeDirectory)
    const { text: previous, active } = await currentFile(runtimeDirectory, file)
    refuseUnfinished(active)
    trustAuthority(values["witness-ca"])
    const { all, newest: publicKey } = succeeded(await fetchWitnessKeys(url, invitation.publicKey))
    let witness = { ...invitation, publicKey, cluster: active.name }
    const old = active.witness
    const isSame = old !== undefined && isSameUrl(old.url, url) && all.includes(old.publicKey)
    if (old !== undefined && !isSame && !replace)
      throw failure(
        `cluster ${active.name} has another witness: ${old.url} with the key ${old.publicKey}, ` +
          `not ${url} with the key ${publicKey}. To replace it, add --replace`,
      )
    const register = async (config: ClusterConfig): Promise<void> => {
      // Not earlier, because a preview must not use the invitation up.
      witness = { ...witness, credential: (await redeemed(invitation, file)).credential }
      warnOfPlace(succeeded(await registerCluster(witness, config, { location })), { location })
      print(`${saveWitness(witness, nodeFile(file))}: written`)
    }
    if (isSame) {
      noteChange(false)
      noteConfiguration(active)
      print(
        `cluster ${active.name} already has this witness; \`quorumbeat witness login INVITATION\` saves a credential`,
      )
      // An interrupted command may have left the rest undone.
      if (!(replace && yes)) {
        const saved = yes ? savedOnNode(active, file) : undefined
        if (saved !== undefined) await copyReceivers({ ...witness, credential: saved.credential }, values)
        return exitStatus.done
      }
      // This node's configuration may be outdated, and the next steps would make the witness vote for it.
      refuseMinorities(active, await freshStatus(runtimeDirectory))
      await register(active)
      for (const each of readSaved(nodeFile(file)))
        if (each.cluster === active.name && !isSameUrl(each.url, url) && !all.includes(each.publicKey ?? ""))
          warn(deletionAdvice(each.url, active.name))
    } else {
      const text = (old === undefined ? withWitness : withOtherWitness)(previous, active, { url, publicKey })
      // A new URL may lead to the old object, which must not know a version that the nodes have not ordered.
      const confirm = () => register(old === undefined ? succeeded(readEditedText(text)) : active)
      const consent = { yes, confirm, replacesWitness: old !== undefined }
      const outcome = await applyText({ text, file, runtimeDirectory }, consent).catch((cause) =>
        withRepeatAdvice(cause, runtimeDirectory),
      )
      if (!yes) return outcome
      if (old !== undefined)
        succeeded(await registerCluster(witness, await fetchConfiguration(runtimeDirectory)))
    }
    if ((await copyReceivers(witness, values)) && old !== undefined)
      print("if the old witness had routes or other alert rules, run again: quorumbeat alerts apply FILE")
    await waitingFor("the nodes to trust the witness", () => trust(runtimeDirectory))
    if (active.sites.length > 1)
      print("at each other site whose status shows a quarantine, run: quorumbeat witness accept")
    if (old !== undefined && !isSame) await leaveOldWitness(old, witness, { keys: all, configFile: file })
    return exitStatus.done
  },
})

/** Applies the remaining steps of a change that ends with this witness. */
async function finishInterrupted(url: string, runtimeDirectory: string): Promise<void> {
  const goal = stepsLeft(await fetchConfiguration(runtimeDirectory)).at(-1)?.to.witness
  if (goal !== undefined && isSameUrl(goal.url, url)) await resumeChange(runtimeDirectory)
}

async function withRepeatAdvice(cause: unknown, runtimeDirectory: string): Promise<never> {
  const active = await fetchConfiguration(runtimeDirectory).catch(() => undefined)

  const advice = "repeat this command in any case: until then, the nodes do not trust the new witness"
  throw active?.nextStep === undefined ? cause : withNextStep(cause, advice)
}

/** In ms. A member of an earlier release first posts 20 s after a change. */
const trustTimeout = 40_000

/** Accepts the object if the nodes have pinned an earlier one (SPEC W6). Resolves after a trusted reply. */
async function trust(runtimeDirectory: string): Promise<void> {
  const from = performance.now()
  await awaitQuorum(runtimeDirectory, trustTimeout)
  for (;;) {
    const { state, reason, last_reply_ms: age } = (await freshStatus(runtimeDirectory)).witness
    const waited = performance.now() - from
    if (state !== "quarantined" && reason === undefined && (age ?? Number.POSITIVE_INFINITY) <= waited) return
    if (waited > trustTimeout)
      throw failure(
        `the cluster has the witness, but this node has no valid reply from it (${reason ?? state}): see quorumbeat status`,
      )
    // With nothing to accept, the command makes the node post.
    const result =
      reason === firstContact ? undefined : await askCore(runtimeDirectory, { kind: "witness-accept" })
    if (result?.kind === "done") {
      noteChange()
      print(
        "the nodes have accepted the witness, and ask for its vote once the old one's leases have expired",
      )
    }
    await sleep(500)
  }
}
