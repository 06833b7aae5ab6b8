/**
 * Finds the processes and mounts that use a DRBD device. It reads only /proc and /sys, because any access to
 * the file system on a suspended device may hang.
 */

import { readlinkSync, realpathSync } from "node:fs"
import { join, relative } from "node:path"
import { setImmediate as yieldTurn } from "node:timers/promises"
import { tryOr } from "../../../protocol/result.ts"
import { millis } from "../../../protocol/units.ts"
import { listOptional, readOptional } from "../../host/kernel/optional-files.ts"
import { realtimePid, sendSignal } from "../../host/programs/processes.ts"
import { ask } from "../../host/programs/query.ts"

export interface Mount {
  readonly id: string
  /** `MAJOR:MINOR`. */
  readonly device: string
  /** The directory of that file system which is mounted. */
  readonly root: string
  readonly target: string
  readonly type: string
  readonly source: string
  /** Those of the file system, not of this mount. */
  readonly options: readonly string[]
}

export const deviceNumber = (minor: number): string => `147:${minor}`

/** The mounts that a process sees. */
export function mountsOf(pid: number | "self"): readonly Mount[] {
  const plain = (text = ""): string =>
    text.replace(/\\([0-7]{3})/g, (_, code) => String.fromCharCode(Number.parseInt(code, 8)))
  return (readOptional(`/proc/${pid}/mountinfo`) ?? "").split("\n").flatMap((line) => {
    const [before = "", after] = line.split(" - ")
    const [id = "", , device = "", root, target] = before.split(" ")
    const [type = "", source, options = ""] = after?.split(" ") ?? []
    if (after === undefined) return []
    return {
      id,
      device,
      root: plain(root),
      target: plain(target),
      type,
      source: plain(source),
      options: options.split(","),
    }
  })
}

/** One process of each mount namespace, with the mounts there that `matches` selects. */
export function mountsEverywhere(
  matches: (mount: Mount) => boolean,
): readonly { readonly pid: number; readonly mounts: readonly Mount[] }[] {
  const byNamespace = new Map(processes().map((pid) => [linkOf(`/proc/${pid}/ns/mnt`), pid]))
  return [...byNamespace.values()].map((pid) => ({ pid, mounts: mountsOf(pid).filter(matches) }))
}

/**
 * Sends SIGKILL to every process that uses one of the devices, or a volume on top of them. Such a process may
 * stay in the kernel for a while, but never runs its own code again. Returns each as `NAME (PID)`.
 */
export async function killUsers(minors: readonly number[]): Promise<readonly string[]> {
  const killed = new Map<number, string>()
  // A process may have started another one during the search.
  for (;;) {
    const found = (await usersOf(minors)).filter((pid) => !killed.has(pid))
    if (found.length === 0) return [...killed.values()]
    for (const pid of found) {
      killed.set(pid, `${readOptional(`/proc/${pid}/comm`)?.trim() ?? "unknown"} (${pid})`)
      sendSignal(pid, "SIGKILL")
    }
  }
}

/** A process that has a file open in this directory, or has a part of it mounted, as a container would. */
export function userOf(path: string): number | undefined {
  const real = tryOr(() => realpathSync(path), path)
  const holder = mountsOf("self").findLast(({ target }) => isBelow(real, [target.replace(/\/$/, "")]))
  const inside = join(holder?.root ?? "/", relative(holder?.target ?? "/", real))
  const isPart = ({ device, root }: Mount): boolean => device === holder?.device && isBelow(root, [inside])
  const hasOpen = (pid: number): boolean =>
    listOptional(`/proc/${pid}/fd`).some((fd) => isBelow(linkOf(`/proc/${pid}/fd/${fd}`), [real]))
  return processes().find(hasOpen) ?? mountsEverywhere(isPart).find(({ mounts }) => mounts.length > 0)?.pid
}

/** Whether a server in the kernel may use a disk. No signal ends it. */
export function hasKernelServer(): boolean {
  const isServing = Number(readOptional("/proc/fs/nfsd/threads") ?? 0) > 0
  return isServing || /^(ksmbd|target_core_mod|nvmet|scst) /m.test(readOptional("/proc/modules") ?? "")
}

async function usersOf(minors: readonly number[]): Promise<readonly number[]> {
  const names = minors.flatMap((minor) => withHolders(`drbd${minor}`))
  const attribute = (name: string, file: string) => readOptional(`/sys/class/block/${name}/${file}`)?.trim()
  const numbers = names.flatMap((name) => attribute(name, "dev") ?? [])
  const nodes = names.flatMap((name) => [`/dev/${name}`, `/dev/mapper/${attribute(name, "dm/name") ?? name}`])
  // Btrfs has device numbers of its own.
  const isOnDevice = ({ device, source }: Mount): boolean =>
    numbers.includes(device) || nodes.includes(source)
  const ids = new Set(mountsEverywhere(isOnDevice).flatMap(({ mounts }) => mounts.map(({ id }) => id)))
  const targets = mountsOf("self").flatMap((mount) => (isOnDevice(mount) ? mount.target : []))
  const found = new Set(await mappersOf(numbers))
  for (const pid of processes()) {
    const isOpen = (fd: string): boolean => {
      const file = linkOf(`/proc/${pid}/fd/${fd}`)
      if (!file.startsWith("/")) return false
      const mount = /^mnt_id:\s+(\d+)/m.exec(readOptional(`/proc/${pid}/fdinfo/${fd}`) ?? "")?.[1]
      return nodes.includes(file) || ids.has(mount ?? "")
    }
    if (isBelow(linkOf(`/proc/${pid}/cwd`), targets) || listOptional(`/proc/${pid}/fd`).some(isOpen))
      found.add(pid)
    await yieldTurn()
  }
  const spared = [1, process.pid, process.ppid, realtimePid()]
  return [...found].filter((pid) => !spared.includes(pid))
}

/** The processes that have mapped a file. Reading `maps` can hang behind a page fault, so a child does it. */
async function mappersOf(numbers: readonly string[]): Promise<readonly number[]> {
  const hex = (part: string): string => Number(part).toString(16).padStart(2, "0")
  const devices = numbers.map((each) => each.split(":").map(hex).join(":"))
  const files = processes().map((pid) => `/proc/${pid}/maps`)
  const program = ["grep", "-lsE", `^[^ ]+ [^ ]+ [^ ]+ (${devices.join("|")}) `, ...files]
  const { stdout } = await ask({ program, timeLimit: millis(30_000) })
  return [...stdout.matchAll(/\d+/g)].map(([pid]) => Number(pid))
}

/** The names of the mapped devices on top of these disks, the topmost first. */
export function mappedOn(minors: readonly number[]): readonly string[] {
  const names = new Set(minors.flatMap((minor) => withHolders(`drbd${minor}`)).reverse())
  return [...names].flatMap((name) => readOptional(`/sys/class/block/${name}/dm/name`)?.trim() ?? [])
}

/** The device, and those that LVM or dm-crypt have put on top of it. */
function withHolders(name: string): readonly string[] {
  return [name, ...listOptional(`/sys/class/block/${name}/holders`).flatMap(withHolders)]
}

function processes(): readonly number[] {
  return listOptional("/proc").flatMap((name) => (/^\d+$/.test(name) ? Number(name) : []))
}

function linkOf(path: string): string {
  return tryOr(() => readlinkSync(path), "")
}

function isBelow(file: string, directories: readonly string[]): boolean {
  return directories.some((directory) => `${file}/`.startsWith(`${directory}/`))
}
