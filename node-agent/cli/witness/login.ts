/** `quorumbeat witness login` and `logout`: save a credential for later commands, and delete it. */

import { dirname } from "node:path"
import { exitStatus, print, succeeded, usageFailure, warn } from "../../host/output.ts"
import { callWitness } from "../../host/witness/api.ts"
import { acceptInvitation, type Invitation } from "../../host/witness/invitation.ts"
import { otherKeyAt } from "../../host/witness/keys.ts"
import { action, type Options, type Values } from "../command-line/description.ts"
import { noteFields } from "../command-line/outcome.ts"
import { configOption } from "../paths.ts"
import { authorityOption, trustAuthority } from "./authority.ts"
import { clusterHere, readCredential } from "./client.ts"
import { invitationNote, readInvitation } from "./invitation-input.ts"
import { redeemed } from "./redemption.ts"
import {
  isOperator,
  isSameUrl,
  isWritable,
  nodeFile,
  readSaved,
  type SavedWitness,
  saveWitness,
  userFile,
  writeSaved,
} from "./saved.ts"

const options = {
  url: { value: "URL", about: "without INVITATION: address of the witness" },
  "credential-file": { value: "FILE", about: "without INVITATION: the operator's or a cluster's credential" },
  "public-key": {
    value: "KEY",
    about: "without INVITATION: key of a witness with a self-signed certificate",
  },
  cluster: { value: "NAME", about: "the cluster that a cluster's credential belongs to" },
  ...configOption,
  ...authorityOption,
} as const satisfies Options

export const loginActions = {
  login: action({
    summary: "save an invitation or a credential, so that commands on this computer need no options",
    changes: true,
    about: `Checks an invitation or a credential with its witness, and saves it in ~/.config/quorumbeat. On a node, the credential of
its own cluster is saved next to cluster.toml instead, and \`quorumbeat join\` passes it on to new nodes.`,
    words: ["[INVITATION]"],
    options,
    notes: invitationNote,
    examples: [
      "witness login -",
      "witness login --url https://witness.example --credential-file operator.credential",
    ],
    async run({ words: [word], values }) {
      if (
        word !== undefined &&
        (values.url ?? values["credential-file"] ?? values["public-key"]) !== undefined
      )
        throw usageFailure("an invitation cannot be combined with --url, --credential-file or --public-key")
      trustAuthority(values["witness-ca"])
      const witness =
        word === undefined
          ? await checked(fromOptions(values))
          : await accepted(
              await redeemed(await readInvitation(word), userFile(), values.config),
              values.cluster,
            )
      const opens =
        witness.cluster === undefined
          ? "the cluster that this invitation will create"
          : `cluster ${witness.cluster}`
      const isOther = await warnOfOtherWitness(witness, values.config)
      const file = saveWitness(witness, isOther ? userFile() : fileFor(witness, values.config))
      noteFields({ file, url: witness.url, cluster: witness.cluster })
      print(
        `${file}: saved the credential for ${isOperator(witness) ? "all clusters" : opens} at ${witness.url}`,
      )
      return exitStatus.done
    },
  }),
  logout: action({
    summary: "delete this user's saved credentials for a witness. They stay valid",
    changes: true,
    words: ["URL"],
    options: { cluster: { value: "NAME", about: "only the credential of this cluster" } },
    run({ words: [url], values: { cluster } }) {
      const all = readSaved()
      const kept = all.filter(
        (each) => !isSameUrl(each.url, url) || (cluster !== undefined && each.cluster !== cluster),
      )
      if (kept.length === all.length) {
        const saved = all.map(
          (each) => `\n  ${each.url}${each.cluster === undefined ? "" : ` --cluster ${each.cluster}`}`,
        )
        throw usageFailure(
          `${userFile()} has no such credential${saved.length === 0 ? "" : ", only:"}${saved.join("")}`,
        )
      }
      writeSaved(kept, userFile())
      print(`${userFile()}: deleted ${all.length - kept.length} of ${all.length} credentials`)
      return exitStatus.done
    },
  }),
}

function fromOptions(values: Values<typeof options>): SavedWitness {
  const { url, "credential-file": file, "public-key": publicKey, cluster } = values
  if (url === undefined || file === undefined)
    throw usageFailure("expected INVITATION, or both --url URL and --credential-file FILE")
  if (!URL.canParse(url)) throw usageFailure(`--url ${url}: expected a URL that begins with https://`)
  const witness = { url, publicKey, credential: readCredential({ ...values, "credential-file": file }) }
  if (isOperator(witness)) return witness
  if (cluster === undefined)
    throw usageFailure(`${file} is the credential of one cluster; name it with --cluster`)
  return { ...witness, cluster }
}

async function checked(witness: SavedWitness): Promise<SavedWitness> {
  const path = isOperator(witness) ? "/v1/witness/clusters?limit=1" : "/changes?limit=1"
  succeeded(await callWitness(witness, { method: "GET", path }))
  return witness
}

/** With `cluster`, it also works for an invitation that was used before a rotation of the witness key. */
async function accepted(invitation: Invitation, cluster: string | undefined): Promise<SavedWitness> {
  const reach = await acceptInvitation(invitation)
  if (cluster !== undefined) return checked({ ...invitation, cluster })
  return { ...invitation, cluster: succeeded(reach).clusters[0] ?? invitation.cluster }
}

/** True if the credential is for this node's cluster, but its witness lacks the cluster's key. */
async function warnOfOtherWitness({ url, publicKey, cluster }: SavedWitness, file: string): Promise<boolean> {
  const here = isWritable(file) ? clusterHere(file) : undefined
  const wanted = here?.witness?.publicKey
  if (here === undefined || wanted === undefined || wanted === publicKey) return false
  if (cluster === undefined ? !isSameUrl(here.witness?.url ?? "", url) : cluster !== here.name) return false
  const other = await otherKeyAt(url, wanted, publicKey ?? wanted)
  if (other === undefined) return false
  warn(
    `this witness has the key ${other}, but cluster ${here.name} uses ${wanted}. ` +
      "To replace the cluster's witness, run `quorumbeat witness add INVITATION --replace`",
  )
  return true
}

function fileFor({ url, cluster }: SavedWitness, configFile: string): string {
  if (cluster === undefined || !isWritable(dirname(configFile))) return userFile()
  const here = clusterHere(configFile)
  return here?.name === cluster && isSameUrl(here.witness?.url ?? "", url) ? nodeFile(configFile) : userFile()
}
