/** `quorumbeat witness add`: gives a running cluster the witness of an invitation (SPEC LC14). */
import { readEditedText } from "../../host/files/toml-file.ts"
import { fetchWitnessKeys } from "../../host/witness/keys.ts"
import { registerCluster } from "../../host/witness/registration.ts"
import { agentOption } from "../agent-client.ts"
import { CommandFailure, exitStatus, print, succeeded } from "../command.ts"
import { action } from "../command-line/description.ts"
import { noteChange } from "../command-line/outcome.ts"
import { applyText, noteConfiguration } from "../config/apply.ts"
import { withWitness } from "../config/text/cluster-text.ts"
import { currentFile, refuseUnfinished } from "../operator/services.ts"
import { configOption } from "../paths.ts"
import { authorityOption, trustAuthority } from "./authority.ts"
import { invitationNote, readInvitation } from "./invitation-input.ts"
import { locationOption, warnOfPlace } from "./place.ts"
import { isSameUrl, nodeFile, saveWitness } from "./saved.ts"

export const add = action({
  summary: "add the witness of an invitation to this running cluster",
  changes: true,
  about: `Shows the change that adds the witness and removes the tie-breakers. With --yes, registers the cluster, saves its
credential on this node and applies the change. Services keep running.`,
  words: ["INVITATION"],
  options: {
    yes: { about: "make the change" },
    ...locationOption,
    ...configOption,
    ...authorityOption,
    ...agentOption,
  },
  notes: invitationNote,
  async run({ words: [word], values }) {
    const { config: file, "runtime-dir": runtimeDirectory, yes, location } = values
    const invitation = await readInvitation(word)
    const { url } = invitation
    const { text: previous, active } = await currentFile(runtimeDirectory, file)
    refuseUnfinished(active)
    if (active.witness !== undefined) {
      if (!isSameUrl(active.witness.url, url))
        throw new CommandFailure(
          exitStatus.failed,
          `cluster ${active.name} has another witness, ${active.witness.url}; first apply a file without [witness]`,
        )
      noteChange(false)
      noteConfiguration(active)
      print(
        `cluster ${active.name} already has this witness; \`quorumbeat witness login INVITATION\` saves a credential`,
      )
      return exitStatus.done
    }
    trustAuthority(values["witness-ca"])
    const { newest: publicKey } = succeeded(await fetchWitnessKeys(url, invitation.publicKey))
    const text = withWitness(previous, active, { url, publicKey })
    const register = async (): Promise<void> => {
      const witness = { ...invitation, publicKey, cluster: active.name }
      const config = succeeded(readEditedText(text))
      warnOfPlace(succeeded(await registerCluster(witness, config, { location })), { location })
      print(`${saveWitness(witness, nodeFile(file))}: written`)
    }
    return applyText({ text, file, runtimeDirectory }, { yes, confirm: register })
  },
})
