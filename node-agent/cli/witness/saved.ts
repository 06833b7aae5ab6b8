/**
 * Saved witnesses, so that commands need no URL and no credential file. A user's are in the home directory,
 * and a node's are next to its `cluster.toml`. Only the owner can read either file.
 */
import { constants, existsSync, mkdirSync, rmSync } from "node:fs"
import { homedir } from "node:os"
import { dirname, join } from "node:path"
import * as v from "valibot"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { readSecret } from "../../host/files/key.ts"
import { removeQuietly, replaceFileNow } from "../../host/files/replace.ts"
import { canAccess } from "../../host/kernel/optional-files.ts"
import { orFail, usageFailure, valid } from "../../host/output.ts"
import { credentialId } from "../../host/witness/invitation.ts"
import { fetchWitnessKeys } from "../../host/witness/keys.ts"
import { noteChange } from "../command-line/outcome.ts"
import { hasText } from "../input.ts"
import { readOwnWitness } from "./own.ts"

export interface SavedWitness {
  /** The credential is never sent anywhere else. */
  readonly url: string
  /** As in `WitnessApi`. It is not saved. */
  readonly localUrl?: string | undefined
  readonly publicKey?: string | undefined
  readonly credential: string
  /** Undefined for the operator's credential, and for an invitation whose cluster is not known yet. */
  readonly cluster?: string | undefined
}

const fileName = "witness-credentials.json"

const fileSchema = v.pipe(
  v.string(),
  v.parseJson(),
  v.object({
    witnesses: v.array(
      v.object({
        url: v.string(),
        public_key: v.optional(v.string()),
        credential: v.string(),
        cluster: v.optional(v.string()),
      }),
    ),
  }),
)

export function userFile(): string {
  return join(process.env.XDG_CONFIG_HOME || join(homedir(), ".config"), "quorumbeat", fileName)
}

export function nodeFile(configFile: string = defaultPaths.config): string {
  return join(dirname(configFile), fileName)
}

/** Next to `file`, from the redemption of an invitation until its credential is saved. */
export function nonceFile({ credential }: SavedWitness, file: string): string {
  return join(dirname(file), `invitation-${credentialId(credential)}.nonce`)
}

/** The most recently saved comes first. */
export function readSaved(file: string = userFile()): readonly SavedWitness[] {
  if (!existsSync(file)) return []
  const text = valid(readSecret(file))
  const parsed = v.safeParse(fileSchema, text)
  if (!parsed.success)
    throw usageFailure(`${file}: the file is damaged; move it away and run \`quorumbeat witness login\``)
  return parsed.output.witnesses.map(({ public_key: publicKey, ...rest }) => ({ ...rest, publicKey }))
}

/** The witness on this machine, the user's, then the node's, as far as this user may read them. */
export function readAllSaved(configFile?: string): readonly SavedWitness[] {
  // `configFile` may be an edited copy in another directory.
  const files = [...new Set([nodeFile(configFile), nodeFile()])].filter((file) =>
    canAccess(file, constants.R_OK),
  )
  return [...readOwnWitness(), ...readSaved(), ...files.flatMap((file) => readSaved(file))]
}

/** The credential that this node keeps for its cluster. It is never the operator's. */
export function savedOnNode({ name, witness }: ClusterConfig, configFile: string): SavedWitness | undefined {
  const found = readSaved(nodeFile(configFile)).find(
    (each) => each.cluster === name && !isOperator(each) && isSameUrl(each.url, witness?.url ?? ""),
  )
  return found && { ...found, publicKey: witness?.publicKey }
}

export function isWritable(path: string): boolean {
  return canAccess(path, constants.W_OK)
}

/** Replaces an earlier credential for the same witness and purpose. Returns the path of the file. */
export function saveWitness(witness: SavedWitness, file: string = userFile()): string {
  const isReplaced = (other: SavedWitness): boolean =>
    isSameUrl(other.url, witness.url) &&
    (other.credential === witness.credential || purposeOf(other) === purposeOf(witness))
  writeSaved([witness, ...readSaved(file).filter((other) => !isReplaced(other))], file)
  // The user's file is read first, so an older credential there would hide this one.
  const ofUser = file === userFile() || readSecret(userFile()).kind === "error" ? [] : readSaved()
  if (ofUser.some(isReplaced))
    writeSaved(
      ofUser.filter((other) => !isReplaced(other)),
      userFile(),
    )
  for (const each of [file, userFile()]) removeQuietly(nonceFile(witness, each))
  return file
}

/** Saves the witness's next key, if the saved key vouches for it. The old key will not be there for long. */
export async function followKeyRotation(url: string): Promise<void> {
  const known = readSaved().find((each) => isSameUrl(each.url, url) && each.publicKey)?.publicKey
  const keys = known === undefined ? undefined : await fetchWitnessKeys(url, known)
  if (keys?.kind !== "ok" || keys.value.newest === known) return
  const publicKey = keys.value.newest
  writeSaved(
    readSaved().map((each) => (isSameUrl(each.url, url) ? { ...each, publicKey } : each)),
    userFile(),
  )
}

export function writeSaved(all: readonly SavedWitness[], file: string): void {
  const witnesses = all.map(({ url, publicKey, credential, cluster }) => ({
    url,
    public_key: publicKey,
    credential,
    cluster,
  }))
  orFail(`${file}: cannot be written`, () => {
    mkdirSync(dirname(file), { recursive: true })
    // A leftover file would keep its mode.
    rmSync(`${file}.new`, { force: true })
    const text = `${JSON.stringify({ witnesses }, undefined, 2)}\n`
    noteChange(!hasText(file, text))
    replaceFileNow(file, text, { mode: 0o600, survives: "replacement" })
  })
}

export function isOperator({ credential }: SavedWitness): boolean {
  return credentialId(credential) === undefined
}

export function isSameUrl(a: string, b: string): boolean {
  const normal = (url: string): string => (URL.canParse(url) ? new URL(url).href : url).replace(/\/+$/, "")
  return normal(a) === normal(b)
}

function purposeOf(witness: SavedWitness): string {
  return isOperator(witness) ? "" : (witness.cluster ?? witness.credential)
}
