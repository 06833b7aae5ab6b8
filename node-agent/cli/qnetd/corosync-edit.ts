/** Changes Corosync's configuration file by Corosync's and Proxmox's rules, and reloads it. */

import { spawnSync } from "node:child_process"
import {
  mkdirSync,
  mkdtempSync,
  realpathSync,
  rmdirSync,
  rmSync,
  statSync,
  utimesSync,
  writeFileSync,
} from "node:fs"
import { tmpdir } from "node:os"
import { dirname, join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { attempt, codeOf, type Result, reasonOf } from "../../../protocol/result.ts"
import { replaceFileNow } from "../../host/files/replace.ts"
import { waitingFor } from "../../host/kernel/waiting/progress.ts"
import { failure, orFail, succeeded } from "../../host/output.ts"
import { type CorosyncConfiguration, readCorosyncConf } from "../../qnetd/host/corosync-conf.ts"
import { noteChange } from "../command-line/outcome.ts"
import { readInput } from "../input.ts"
import { absentNodes, type CorosyncFile, quorumFlags, runningValues } from "./corosync-file.ts"

/** `pvecm` holds this directory while it changes the file. Proxmox removes it after two minutes. */
const proxmoxLock = "/etc/pve/priv/lock/file-corosync_conf"
/** One per second. */
const lockAttempts = 10
const toolOptions = { encoding: "utf8", timeout: 60_000 } as const

export function readCorosync(path: string): CorosyncConfiguration {
  return succeeded(readCorosyncConf(readInput(path)), path)
}

/** Returns whether the file has changed. After an error it has not. */
export async function editCorosync(
  { path, isProxmox }: CorosyncFile,
  change: (text: string) => Result<string, string>,
): Promise<boolean> {
  if (isProxmox) await lockProxmox()
  try {
    const before = readInput(path)
    const changed = succeeded(change(before), path)
    if (changed !== before) {
      checkAccepted(path, changed)
      write(path, changed)
    }
    noteChange(changed !== before)
    return changed !== before
  } finally {
    if (isProxmox) rmdirSync(proxmoxLock)
  }
}

/**
 * Has Corosync test `text`, the future content of `path`. Corosync accepts a file only on one of its nodes,
 * so a file that is being prepared elsewhere is not tested.
 */
export function checkAccepted(path: string, text: string): void {
  const read = succeeded(readCorosyncConf(text), path)
  if (runningValues(read.cluster).size === 0) return
  // Only the owner can enter the directory, which matters if the file contains Corosync's key.
  const directory = mkdtempSync(join(tmpdir(), "quorumbeat-"))
  const copy = join(directory, "corosync.conf")
  try {
    writeFileSync(copy, text)
    const { status, stderr, error } = spawnSync("corosync", ["-t", "-c", copy], toolOptions)
    if (error !== undefined) throw failure(`${path} cannot be tested with \`corosync -t\`: ${error.message}`)
    if (status === 0) return
    const lines = stderr.replaceAll(copy, path).trim().split("\n")
    const reason = lines.find((line) => /error/i.test(line)) ?? (lines.at(-1) || "see its log")
    throw failure(`Corosync rejects ${path} (${reason}); correct the file until \`corosync -t\` accepts it`)
  } finally {
    rmSync(directory, { recursive: true })
  }
}

function write(path: string, text: string): void {
  orFail(`${path}: cannot be written`, () => {
    // The file may contain Corosync's key, so its mode stays.
    replaceFileNow(realpathSync(path), text, { mode: statSync(path).mode & 0o777, survives: "content" })
  })
}

async function lockProxmox(): Promise<void> {
  return waitingFor("another command to release the lock on corosync.conf", async () => {
    for (let tries = 0; tries < lockAttempts; tries++) {
      try {
        mkdirSync(dirname(proxmoxLock), { recursive: true })
        mkdirSync(proxmoxLock)
        return
      } catch (cause) {
        if (codeOf(cause) !== "EEXIST")
          throw failure(
            `${proxmoxLock}: ${reasonOf(cause)}; /etc/pve is writable only for root, and with quorum`,
          )
      }
      // Proxmox takes this as a request to remove an expired lock. It fails for a valid or released one.
      attempt(() => utimesSync(proxmoxLock, 0, 0))
      await sleep(1_000)
    }
    throw failure(`another command is changing corosync.conf (${proxmoxLock}); try again in two minutes`)
  })
}

/** With a node missing, a change of the votes can take the quorum of the others. */
export function checkOnline(corosync: CorosyncConfiguration, purpose: string): void {
  const absent = absentNodes(corosync)
  if (absent.length > 0)
    throw failure(
      `all nodes must be online to ${purpose}, but Corosync does not report ${absent.join(", ")}. Start ` +
        "Corosync there, or delete a node that is gone permanently. Nothing was changed",
    )
}

const optionsByFlag: Readonly<Record<string, string>> = {
  AutoTieBreaker: "auto_tie_breaker",
  LastManStanding: "last_man_standing",
  AllowDownscale: "allow_downscale",
}

/** Corosync reads these options only when it starts, so the file does not tell. */
export function checkRunningOptions(): void {
  const [option] = quorumFlags().flatMap((flag) => optionsByFlag[flag] ?? [])
  if (option !== undefined)
    throw failure(
      `Corosync runs with ${option}, and then ignores a quorum device; remove the option from corosync.conf ` +
        "and restart Corosync on all nodes",
    )
}

/** Asks all nodes to reread their files. Returns only this node's error, if any. */
export function reloadCorosync(): string | undefined {
  const { status, stdout, stderr, error } = spawnSync("corosync-cfgtool", ["-R"], toolOptions)
  return status === 0 ? undefined : `corosync-cfgtool -R: ${error?.message ?? (stderr || stdout).trim()}`
}
