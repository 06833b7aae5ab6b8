/**
 * Checks that a resync has made the copies equal (SPEC MD6).
 *
 * DRBD sends only the blocks that have changed since the copies parted. If one of them was reverted to a
 * snapshot meanwhile, that leaves a mixture which DRBD calls up to date. So the stamp that a copy had before
 * its resync is saved, and compared with the point at which the primary says they parted. The kernel may
 * begin a resync without the agent, so its helper program does the saving.
 */
import { readFileSync, readlinkSync, writeFileSync } from "node:fs"
import { mkdir, rm, symlink } from "node:fs/promises"
import { join } from "node:path"
import { tryOr } from "../../../protocol/result.ts"
import { replaceFile } from "../../host/files/replace.ts"
import { readOptional } from "../../host/kernel/optional-files.ts"
import type { Tools } from "../drbd/tools.ts"
import { parseStamp, type Stamp, stampLine, stampReader } from "./stamp.ts"

/** Its first line is one of `resyncStates`, or the stamp from before a resync that is not checked yet. */
export const resyncFile = (images: string): string => join(images, "before-resync")

export const resyncStates = {
  checked: "checked",
  /** The next resync compares every block. */
  complete: "complete",
}

/** `pending`: no stamp has come from the primary since. The copy's own stamp still shows its age. */
export type ResyncVerdict = "equal" | "pending" | "mixed"

/** `saved` is the first line of `resyncFile`, and `stamp` is what the resynchronized copy has now. */
export function resyncVerdict(saved: string, stamp: Stamp): ResyncVerdict {
  if (saved === resyncStates.checked || saved === resyncStates.complete) return "equal"
  if (saved === stampLine(stamp)) return "pending"
  const before = parseStamp(saved)
  // A stamp may have been in flight when they parted.
  return before !== undefined && Math.abs(before.count - stamp.parted) <= 1 ? "equal" : "mixed"
}

const helperParameter = "/sys/module/drbd/parameters/usermode_helper"
const helper = "/etc/drbd.d/quorumbeat-helper"

/** Has a link to the images of each mirror that is up, under both names by which the kernel calls it. */
const links = "/run/quorumbeat-mirrors"

export function helperScript(directory = links): string {
  const reader = stampReader.map((word) => `'${word}'`).join(" ")
  return `#!/bin/sh
# Written by Quorumbeat. DRBD calls this for its handlers. Other resources get the program that it replaced.
PATH=/usr/sbin:/usr/bin:/sbin:/bin
images=${directory}/$2
[ -n "$2" ] && [ -e "$images" ] || exec "$(cat ${directory}/helper)" "$@"
[ "$1" = before-resync-target ] || exit 0
read -r saved < "${resyncFile("$images")}"
[ "$saved" = ${resyncStates.checked} ] || exit 0
stamp=$(${reader} "$images/data.img" 2> /dev/null | head -n 1)
echo "\${stamp:-unreadable}" | dd of="${resyncFile("$images")}" conv=notrunc,fsync status=none
`
}

/** Makes the kernel call the helper for this mirror. The module must be loaded. */
export async function installHelper(names: readonly string[], images: string, tools: Tools): Promise<void> {
  await mkdir(links, { recursive: true, mode: 0o700 })
  await removeLinks(names)
  for (const name of names) await symlink(images, join(links, name))
  if (readOptional(helper) !== helperScript()) {
    await mkdir(join(helper, ".."), { recursive: true })
    await replaceFile(helper, helperScript(), { mode: 0o755, survives: "replacement" })
  }
  const current = readFileSync(helperParameter, "utf8").trim()
  if (current === helper) return
  // Fails if the file may not be executed.
  await tools.read([helper, "test", names[0] ?? ""])
  writeFileSync(join(links, "helper"), current)
  writeFileSync(helperParameter, helper)
}

export async function removeLinks(names: readonly string[]): Promise<void> {
  for (const name of names) await rm(join(links, name), { force: true })
}

export function isLinked(name: string, images: string): boolean {
  return tryOr(() => readlinkSync(join(links, name)), "") === images
}
