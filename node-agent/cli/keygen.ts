/** `quorumbeat keygen`: generates keys. */

import { existsSync } from "node:fs"
import { ok, type Result } from "../../protocol/result.ts"
import {
  createCredential,
  createNodeKey,
  createReceiverKey,
  createRingKey,
  readNodeKey,
  readRingKey,
  readSecret,
  readSecretLine,
} from "../host/files/key.ts"
import { sha256Hex } from "../host/files/toml-file.ts"
import { exitStatus, succeeded, usageFailure } from "../host/output.ts"
import { noteChange } from "./command-line/outcome.ts"
import { command } from "./command-line/parse.ts"

export const keygen = command("keygen", {
  summary: "generate a key or credential",
  changes: true,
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
    ensure: { about: "if FILE exists, keep it and print the same as for a new key" },
    id: {
      value: "N",
      range: [1, 255],
      about: "id of a ring key or receiver key, 1 to 255 (default 1). A new key needs a new id",
    },
  },
  examples: ["keygen --ring --id 2 /etc/quorumbeat/ring-2.key"],
  exitStatus: "0 the key was generated; 1 failed, with the reason; 2 usage error.",
  async run({ words: [file], values, show }) {
    if ([values.ring, values.witness, values.credential, values.receivers].filter(Boolean).length > 1) {
      throw usageFailure("--ring, --witness, --credential and --receivers cannot be combined")
    }
    if (values.id !== undefined && !values.ring && !values.receivers) {
      throw usageFailure("--id can only be used with --ring or --receivers")
    }
    const kind = (["ring", "receivers", "credential"] as const).find((each) => values[each]) ?? "pair"
    const { create, read, field } = keyKinds[kind]
    const isKept = values.ensure && existsSync(file)
    const shown = succeeded(isKept ? read(file) : create(file, values.id ?? 1))
    noteChange(!isKept)
    show({ file, ...(field && { [field]: shown }) }, () => shown ?? [])
    return exitStatus.done
  },
})

/** Both functions return the part of the key that is no secret, which JSON has in `field`. */
interface KeyKind {
  readonly create: (file: string, id: number) => Result<string | undefined, string>
  readonly read: (file: string) => Result<string | undefined, string>
  readonly field?: string
}

const keyKinds: Readonly<Record<"pair" | "ring" | "receivers" | "credential", KeyKind>> = {
  pair: { create: createNodeKey, read: reading(readNodeKey, (key) => key.publicKey), field: "public_key" },
  ring: { create: createRingKey, read: reading(readRingKey, () => undefined) },
  receivers: { create: createReceiverKey, read: reading(readSecret, () => undefined) },
  credential: { create: createCredential, read: reading(readSecretLine, sha256Hex), field: "sha256" },
}

function reading<Key>(
  read: (file: string) => Result<Key, string>,
  shown: (key: Key) => string | undefined,
): KeyKind["read"] {
  return (file) => {
    const key = read(file)
    return key.kind === "ok" ? ok(shown(key.value)) : key
  }
}
