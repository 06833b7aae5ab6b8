/**
 * Saved witnesses, so that commands need no URL and no credential file. A user's are in the home directory,
 * and a node's are next to its `cluster.toml`. Only the owner can read either file.
 */
import { existsSync, mkdirSync, rmSync } from "node:fs"
import { homedir } from "node:os"
import { dirname, join } from "node:path"
import * as v from "valibot"
import { reasonOf } from "../../../protocol/result.ts"
import { readSecret } from "../../host/files/key.ts"
import { replaceFileNow } from "../../host/files/replace.ts"
import { credentialId } from "../../host/witness/invitation.ts"
import { CommandFailure, exitStatus, usageFailure } from "../command.ts"
import { defaultPaths } from "../paths.ts"

export interface SavedWitness {
  /** The credential is never sent anywhere else. */
  readonly url: string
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

/** The most recently saved comes first. */
export function readSaved(file: string = userFile()): readonly SavedWitness[] {
  if (!existsSync(file)) return []
  const text = readSecret(file)
  if (text.kind === "error") throw usageFailure(text.error)
  const parsed = v.safeParse(fileSchema, text.value)
  if (!parsed.success)
    throw usageFailure(`${file}: the file is damaged; move it away and run \`quorumbeat witness login\``)
  return parsed.output.witnesses.map(({ public_key: publicKey, ...rest }) => ({ ...rest, publicKey }))
}

/** Replaces an earlier credential for the same witness and purpose. Returns the path of the file. */
export function saveWitness(witness: SavedWitness, file: string = userFile()): string {
  const isReplaced = (other: SavedWitness): boolean =>
    isSameUrl(other.url, witness.url) &&
    (other.credential === witness.credential || purposeOf(other) === purposeOf(witness))
  writeSaved([witness, ...readSaved(file).filter((other) => !isReplaced(other))], file)
  return file
}

export function writeSaved(all: readonly SavedWitness[], file: string): void {
  const witnesses = all.map(({ url, publicKey, credential, cluster }) => ({
    ...{ url, public_key: publicKey },
    ...{ credential, cluster },
  }))
  try {
    mkdirSync(dirname(file), { recursive: true })
    // A leftover file would keep its mode.
    rmSync(`${file}.new`, { force: true })
    const text = `${JSON.stringify({ witnesses }, undefined, 2)}\n`
    replaceFileNow(file, text, { mode: 0o600, survives: "replacement" })
  } catch (cause) {
    throw new CommandFailure(exitStatus.failed, `${file}: cannot be written: ${reasonOf(cause)}`)
  }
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
