/** `quorumbeat keygen`: generates keys. */

import type { Result } from "../../protocol/result.ts"
import { createCredential, createNodeKey, createReceiverKey, createRingKey } from "../host/files/key.ts"
import { CommandFailure, exitStatus, print, usageFailure } from "./command.ts"
import { command } from "./command-line/parse.ts"

export const keygen = command("keygen", {
  summary: "generate a key or credential",
  about: `Generates a key and writes it to FILE, which only its owner can read (mode 0400). An existing file is never overwritten.
By default it generates a node's Ed25519 key (JWK) and prints the public key for cluster.toml.`,
  words: ["FILE"],
  options: {
    witness: {
      about:
        "Ed25519 key of the witness (JWK), for its secret WITNESS_KEY. Prints the public key for cluster.toml",
    },
    ring: { about: "ring key shared by all nodes. Copy the file to all nodes over a secure channel" },
    credential: {
      about: "operator credential for the witness. Prints its SHA-256 for OPERATOR_CREDENTIAL_SHA256",
    },
    receivers: {
      about:
        "key that encrypts the secrets of alert receivers in the witness's storage, for its secret RECEIVER_KEY",
    },
    id: {
      value: "N",
      range: [1, 255],
      about: "id of a ring key or receiver key, 1 to 255 (default 1). A new key needs a new id",
    },
  },
  examples: ["keygen --ring --id 2 /etc/quorumbeat/ring-2.key"],
  exitStatus: "0 the key was generated; 1 failed, with the reason; 2 usage error.",
  async run({ words: [file], values }) {
    if ([values.ring, values.witness, values.credential, values.receivers].filter(Boolean).length > 1) {
      throw usageFailure("--ring, --witness, --credential and --receivers cannot be combined")
    }
    if (values.id !== undefined && !values.ring && !values.receivers) {
      throw usageFailure("--id can only be used with --ring or --receivers")
    }
    const id = values.id ?? 1
    if (values.ring) return report(createRingKey(file, id))
    if (values.receivers) return report(createReceiverKey(file, id))
    return report(values.credential ? createCredential(file) : createNodeKey(file))
  },
})

function report(made: Result<string | undefined, string>): number {
  if (made.kind === "error") throw new CommandFailure(exitStatus.failed, made.error)
  if (made.value !== undefined) print(made.value)
  return exitStatus.done
}
