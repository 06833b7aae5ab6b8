/**
 * The state directory of `quorumbeat witness serve`. It holds the witness's keys beside its data, so one
 * backup has both.
 *
 * Keys are created only while there is no data. With a new key, the witness would look healthy although no
 * cluster trusts it.
 */
import { existsSync } from "node:fs"
import { join } from "node:path"
import { err, ok, type Result } from "../../../../protocol/result.ts"
import { createCredential, createNodeKey, createReceiverKey } from "../../files/key.ts"
import { objectsFolder } from "../embedded.ts"

export function filesIn(directory: string) {
  return {
    key: join(directory, "witness.key"),
    /** Exists only during a key rotation. */
    nextKey: join(directory, "witness-next.key"),
    credential: join(directory, "operator.credential"),
    receiverKey: join(directory, "receivers.key"),
    certificate: join(directory, "tls.crt"),
    certificateKey: join(directory, "tls.key"),
    /** How to reach the witness, for commands on this machine. */
    address: join(directory, "address.json"),
  } as const
}

/** Creates the secrets that are missing. Returns warnings for the operator. */
export function createSecrets(directory: string): Result<readonly string[], string> {
  const { key, credential, receiverKey } = filesIn(directory)
  const hasData = existsSync(join(directory, objectsFolder))
  if (hasData && !existsSync(key))
    return err(
      `${key} is missing, but the directory has the data of a witness. Restore the key from a backup, or ` +
        `empty ${directory} to start a new witness, which no cluster trusts`,
    )
  // The clusters need the vote, so the loss of another secret does not stop the witness.
  const warnings = []
  if (hasData && !existsSync(credential))
    warnings.push(`${credential} was missing and has been replaced; the old credential is no longer valid`)
  if (hasData && !existsSync(receiverKey))
    warnings.push(
      `${receiverKey} is missing, so no alerts reach the receivers whose secrets it encrypted. Restore it, ` +
        "or create it with `quorumbeat keygen --receivers FILE` and apply the alert rules again",
    )
  const results = [
    existsSync(credential) ? undefined : createCredential(credential),
    hasData || existsSync(receiverKey) ? undefined : createReceiverKey(receiverKey, 1),
    existsSync(key) ? undefined : createNodeKey(key),
  ]
  return results.find((result) => result?.kind === "error") ?? ok(warnings)
}
