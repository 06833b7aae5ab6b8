/** Lets commands find the witness that `quorumbeat witness serve` runs on this machine. */
import * as v from "valibot"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { parseJsonAs } from "../../../protocol/json.ts"
import { readSecretLine } from "../../host/files/key.ts"
import { replaceFileNow } from "../../host/files/replace.ts"
import { readOptional } from "../../host/kernel/optional-files.ts"
import { orFail, usageFailure, valid } from "../../host/output.ts"
import type { WitnessAccess } from "../../host/witness/api.ts"
import { parsePublicUrl } from "../../host/witness/own/address.ts"
import { filesIn } from "../../host/witness/own/directory.ts"
import { tryWorkerd } from "../../host/witness/workerd.ts"
import type { SavedWitness } from "./saved.ts"

const addressSchema = v.object({
  url: v.string(),
  local_url: v.string(),
  public_key: v.string(),
})

/** The operator's access. Empty if no witness has been started here, or this user may not read its files. */
export function readOwnWitness(): readonly SavedWitness[] {
  const files = filesIn(defaultPaths.ownWitness)
  const credential = readSecretLine(files.credential)
  if (credential.kind === "error") return []
  const address = parseJsonAs(addressSchema, readOptional(files.address))
  // Each start writes the file again.
  if (address === undefined) return []
  const { url, local_url: localUrl, public_key: publicKey } = address
  return [{ url, localUrl, publicKey, credential: credential.value }]
}

/** Throws with the exit status after which systemd does not start the witness again. */
export function requireSupportedMachine(workerd: string | undefined): void {
  const trial = tryWorkerd(workerd)
  if (trial.kind === "unsupported")
    throw usageFailure(`the witness cannot run on this machine: ${trial.reason}; ${trial.remedy}`)
}

/** Applies `--public-url`, which changes only the URL that an invitation carries. */
export function withPublicUrl(access: WitnessAccess, text: string | undefined): WitnessAccess {
  if (text === undefined) return access
  if (access.localUrl === undefined)
    throw usageFailure("--public-url is for a witness on this machine; for another one, use --url")
  const url = valid(parsePublicUrl(text), `--public-url ${text}`)
  return { ...access, url }
}

export function storeAddress(directory: string, address: v.InferOutput<typeof addressSchema>): void {
  const path = filesIn(directory).address
  orFail(`${path}: cannot be written`, () =>
    replaceFileNow(path, `${JSON.stringify(address)}\n`, { mode: 0o600, survives: "content" }),
  )
}
