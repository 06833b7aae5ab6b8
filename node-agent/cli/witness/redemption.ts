/** Uses an invitation up, in a way that this machine alone can repeat (SPEC W22.4). */
import { randomBytes } from "node:crypto"
import { existsSync, mkdirSync } from "node:fs"
import { dirname } from "node:path"
import { replaceFileNow } from "../../host/files/replace.ts"
import { orFail, succeeded, warn } from "../../host/output.ts"
import { credentialId, type Invitation, redeemInvitation } from "../../host/witness/invitation.ts"
import { readSecretInput } from "../input.ts"
import { isSameUrl, nonceFile, readAllSaved } from "./saved.ts"

/**
 * Returns the invitation with this machine's credential in place of its secret. `file` is any file in the
 * directory where that credential will be saved.
 */
export async function redeemed(invitation: Invitation, file: string, configFile = file): Promise<Invitation> {
  const id = credentialId(invitation.credential)
  const saved = readAllSaved(configFile).find(
    ({ url, credential }) => isSameUrl(url, invitation.url) && credentialId(credential) === id,
  )
  if (saved !== undefined) return { ...invitation, credential: saved.credential }
  const credential = succeeded(await redeemInvitation(invitation, nonceIn(nonceFile(invitation, file))))
  if (credential === invitation.credential)
    warn(
      "the witness did not exchange this invitation for a new credential. Keep it secret after this command too",
    )
  return { ...invitation, credential }
}

/** The nonce is on the disk before the witness sees it, because the answer may be lost. */
function nonceIn(path: string): string {
  if (existsSync(path)) return readSecretInput(path)
  const nonce = randomBytes(32).toString("hex")
  orFail(`${path}: cannot be written`, () => {
    mkdirSync(dirname(path), { recursive: true })
    replaceFileNow(path, `${nonce}\n`, { mode: 0o600, survives: "replacement" })
  })
  return nonce
}
