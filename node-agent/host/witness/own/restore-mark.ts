/**
 * Notices that the witness's data was restored or copied (SPEC W23).
 *
 * The data includes an empty file, the anchor, and a note of its ctime. No program can set a ctime, so a copy
 * of the anchor does not match the note. Each start and stop creates another anchor, because rsync would skip
 * a file that has not changed since the backup.
 */
import { randomUUID } from "node:crypto"
import { readdirSync, readFileSync, rmSync, statSync } from "node:fs"
import { join } from "node:path"
import * as v from "valibot"
import { createFileNow, replaceFileNow } from "../../files/replace.ts"

const markName = "restore.json"
const anchorPrefix = "anchor-"

const markSchema = v.pipe(
  v.string(),
  v.parseJson(),
  v.object({ anchor: v.string(), ctime_ns: v.string(), restore: v.optional(v.string()) }),
)

export interface RestoreMark {
  /** The id of the last restore. Undefined if there has been none. */
  readonly restore: string | undefined
  /** Whether this call has noticed it. */
  readonly isNew: boolean
}

/** Checks the mark in `folder` and renews it. Throws if the folder cannot be read or written. */
export function renewRestoreMark(folder: string): RestoreMark {
  const names = readdirSync(folder)
  const anchors = names.filter((name) => name.startsWith(anchorPrefix))
  // Data from before 0.3.0 has no mark.
  const found = names.includes(markName) ? checked(folder) : { restore: undefined, isNew: false }
  const anchor = `${anchorPrefix}${randomUUID()}`
  createFileNow(join(folder, anchor), "", 0o600)
  const mark = { anchor, ctime_ns: ctimeOf(join(folder, anchor)), restore: found.restore }
  replaceFileNow(join(folder, markName), JSON.stringify(mark), { mode: 0o600, survives: "replacement" })
  for (const old of anchors) rmSync(join(folder, old), { force: true })
  return found
}

function checked(folder: string): RestoreMark {
  const mark = v.safeParse(markSchema, readFileSync(join(folder, markName), "utf8"))
  return mark.success && ctimeOf(join(folder, mark.output.anchor)) === mark.output.ctime_ns
    ? { restore: mark.output.restore, isNew: false }
    : { restore: randomUUID(), isNew: true }
}

function ctimeOf(file: string): string | undefined {
  return statSync(file, { bigint: true, throwIfNoEntry: false })?.ctimeNs.toString()
}
