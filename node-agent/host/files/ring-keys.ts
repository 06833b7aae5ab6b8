/**
 * A node's ring keys on disk (SPEC KR7). `ring.key` holds the key for sending. During a rotation,
 * `ring.key.next` or `ring.key.previous` in the same directory holds the other key.
 *
 * Each change ends with a single rename or removal, so the files are consistent after a crash at any point.
 */
import { existsSync, realpathSync } from "node:fs"
import { chown, link, rename, rm, stat } from "node:fs/promises"
import { err, ok, type Result } from "../../../protocol/result.ts"
import type { RingKeys } from "../../core/step/ring-keys.ts"
import { formatRingKey, type RingKey, ringKeyName } from "./cryptography.ts"
import { readRingKey } from "./key.ts"
import { replaceFile, syncDirectory } from "./replace.ts"

export interface StoredRingKeys {
  /** The key for sending comes first. */
  readonly keys: readonly RingKey[]
  /** The rotation state of `keys`, and their file. Undefined if the operator specified several files (K7). */
  readonly rotating: { readonly file: string; readonly keys: RingKeys } | undefined
}

/** An error is one line for the operator. */
export function readRingKeys(files: readonly string[]): Result<StoredRingKeys, string> {
  const [file = "", ...others] = files
  if (others.length === 0) return readRotating(file)
  const keys: RingKey[] = []
  for (const each of files) {
    const key = readRingKey(each)
    if (key.kind === "error") return key
    if (keys.some(({ id }) => id === key.value.id))
      return err(`${each}: has the same id as another ring key (${key.value.id}); each key needs its own`)
    keys.push(key.value)
  }
  return ok({ keys, rotating: undefined })
}

function readRotating(named: string): Result<StoredRingKeys, string> {
  const current = readRingKey(named)
  if (current.kind === "error") return current
  const file = realpathSync(named)
  const key = ringKeyName(current.value)
  for (const companion of ringKeyCompanions) {
    const path = `${file}.${companion}`
    if (!existsSync(path)) continue
    const other = readRingKey(path)
    if (other.kind === "error") return other
    const name = ringKeyName(other.value)
    // An interrupted step left a second link to the current key.
    if (name === key) continue
    const keys =
      companion === "next"
        ? ({ kind: "accepting", key: name, former: key } as const)
        : ({ kind: "sending", key, former: name } as const)
    return ok({ keys: [current.value, other.value], rotating: { file, keys } })
  }
  return ok({ keys: [current.value], rotating: { file, keys: { kind: "settled", key } } })
}

/** Suffixes of the files next to `ring.key`. */
export const ringKeyCompanions = ["next", "previous"] as const

const nextOf = (file: string): string => `${file}.next`
const previousOf = (file: string): string => `${file}.previous`

/** Adds a key that is accepted but not yet used for sending. It gets the current key file's owner. */
export async function writeNextKey(file: string, key: RingKey): Promise<void> {
  const { mode, uid, gid } = await stat(file)
  const next = nextOf(file)
  await rm(`${next}.new`, { force: true })
  await replaceFile(next, formatRingKey(key), { mode: mode & 0o700, survives: "replacement" })
  const own = await stat(next)
  if (own.uid !== uid || own.gid !== gid) await chown(next, uid, gid)
}

/** Starts sending with the key that was only accepted so far. Needs no free disk space. */
export async function useNextKey(file: string): Promise<void> {
  await rm(previousOf(file), { force: true })
  await link(file, previousOf(file))
  await rename(nextOf(file), file)
  await syncDirectory(file)
}

export async function removePreviousKey(file: string): Promise<void> {
  await rm(previousOf(file), { force: true })
  await syncDirectory(file)
}
