/**
 * Finds the data that a unit keeps on this node's own disks, and that a failover leaves behind (SPEC SU11).
 * Changes nothing. A unit that is running reveals more than one that is stopped.
 */

import { readFile, realpath, stat } from "node:fs/promises"
import type { ClusterConfig, ResourceConfig } from "../../../../protocol/configuration/cluster.ts"
import { reasonOf } from "../../../../protocol/result.ts"
import { mirrorsIn } from "../../directory/mirror-of.ts"
import { kindOf } from "../../kinds.ts"
import { controlGroups, processesOf } from "../control-group.ts"
import { readGroup, unitNames, unitsOf } from "../group.ts"
import { systemctl, type Unit } from "../systemctl.ts"
import {
  databaseFile,
  filesBelow,
  holdsData,
  missing,
  type PathFilter,
  placeOf,
  writtenFiles,
} from "./files.ts"
import { isWithin, mayBeData, mountPointOf, outermost, sharedMounts } from "./paths.ts"
import { type UnitTraces, volumesOf } from "./volumes.ts"

export interface FoundData {
  readonly paths: readonly string[]
  /** Why there may be more. */
  readonly error?: string | undefined
}

/** Further processes are workers like these. */
const processesMax = 16

/** Never rejects. */
export async function localDataOf(
  name: string,
  { services, clones = [] }: Pick<ClusterConfig, "services" | "clones">,
): Promise<FoundData> {
  const resources = [...services, ...clones].flatMap((service) => service.resources)
  const paths: string[] = []
  try {
    const units = unitsOf(await readGroup(systemctl, name, resources))
    const moving = [...(await sharedMounts()), ...managedPaths(resources, units)]
    const isWanted: PathFilter = (path) => mayBeData(path) && !moving.some((top) => isWithin(path, top))
    for (const unit of units.filter(({ Id, LoadState }) => Id.endsWith(".service") && LoadState === "loaded"))
      for await (const path of placesOf(unit, isWanted))
        if (isWanted(path) && isWanted(await realpath(path).catch(() => path)))
          // With DynamicUser, the state directory is a link to this place.
          paths.push(path.replace(/^\/var\/lib\/private\//, "/var/lib/"))
    return { paths: outermost(paths) }
  } catch (cause) {
    return { paths: outermost(paths), error: reasonOf(cause) }
  }
}

/** The paths that the service's `local_data` does not cover. */
export function unaccepted(paths: readonly string[], accepted: readonly string[] = []): readonly string[] {
  return paths.filter((path) => !accepted.some((directory) => isWithin(path, directory)))
}

/** What the cluster mounts or replicates. Each kind and OCF agent has its own key for the mount point. */
export function managedPaths(
  resources: readonly ResourceConfig[],
  units: readonly Unit[],
): readonly string[] {
  const pathsIn = (value: unknown): readonly string[] => {
    if (typeof value === "string") return /^\/./.test(value) ? [value] : []
    return typeof value === "object" && value !== null ? Object.values(value).flatMap(pathsIn) : []
  }
  return [
    ...pathsIn(resources.filter((resource) => kindOf(resource).storage(resource) !== "none")),
    ...mirrorsIn(resources).flatMap(({ paths }) => paths),
    ...[...unitNames(resources), ...units.map(({ Id }) => Id)]
      .filter((id) => /\.(auto)?mount$/.test(id))
      .map(mountPointOf),
  ]
}

async function* placesOf(unit: Unit, isWanted: PathFilter): AsyncGenerator<string> {
  const settings = await settingsOf(unit.Id)
  const pids = processesOf(unit, controlGroups).filter(Boolean).slice(0, processesMax)
  const processes = (await Promise.all(pids.map(describeProcess))).flat()
  yield* settings.stateDirectories
  for (const { pid, name } of processes)
    if (!engineProcess.test(name)) yield* (await writtenFiles(pid, isWanted)).map(placeOf)
  const users = [settings.user, ...processes.map(({ user }) => user)]
  for (const directory of new Set([...(await usualDirectories(unit.Id, users)), ...settings.writable]))
    if (isWanted(directory) && (await holdsData(directory, isWanted))) yield directory
  const { directory } = settings
  // Many applications open their SQLite file only for a request.
  if (directory !== "/" && isWanted(directory))
    for await (const file of filesBelow(directory, isWanted)) if (databaseFile.test(file)) yield placeOf(file)
  // A question could start the engine of a stopped unit through its socket.
  if (unit.ActiveState !== "active") return
  const words = [...settings.words, ...processes.map(({ name }) => name)]
  yield* dataVolumes({ unit: unit.Id, words, directory, pids }, isWanted)
}

/** These write the engine's own records. */
const engineProcess = /^(conmon|podman|fuse-overlayfs)$/

/** A single file in a container is usually its configuration, or a socket. */
async function* dataVolumes(traces: UnitTraces, isWanted: PathFilter): AsyncGenerator<string> {
  for (const path of (await volumesOf(traces)).filter(isWanted))
    if (databaseFile.test(path) || (await stat(path).catch(missing))?.isDirectory()) yield path
}

/** These properties are not in `Unit`, which each monitor reads. */
export async function settingsOf(unit: string) {
  const properties = "StateDirectory,ReadWritePaths,WorkingDirectory,User,ExecStart"
  const lines = (await systemctl("show", `--property=${properties}`, "--", unit)).split("\n")
  const read = (key: string): string =>
    lines.flatMap((line) => (line.startsWith(`${key}=`) ? line.slice(key.length + 1) : [])).join(" ")
  const list = (key: string): readonly string[] =>
    [...read(key).matchAll(/"([^"]*)"|\S+/g)].map(([word, quoted]) => quoted ?? word)
  const plain = (path: string): string => path.replace(/^[-+!]+/, "").replace(/(?<=.)\/$/, "")
  return {
    stateDirectories: list("StateDirectory").map((name) => `/var/lib/${name}`),
    writable: list("ReadWritePaths")
      .map(plain)
      .filter((path) => !/^\/(etc(\/.*)?|var(\/lib)?)?$/.test(path)),
    directory: plain(read("WorkingDirectory")),
    user: read("User"),
    words: read("ExecStart").match(/[^\s="';]+/g) ?? [],
  }
}

/** Empty if the process has exited. */
async function describeProcess(pid: number): Promise<{ pid: number; name: string; user: string }[]> {
  const status = await readFile(`/proc/${pid}/status`, "utf8").catch(() => "")
  const [, name, user] = /^Name:\t([^\n]*).*?\nUid:\t\d+\t(\d+)/s.exec(status) ?? []
  return name === undefined || user === undefined ? [] : [{ pid, name, user }]
}

/** Where a package would put the data of this unit. `users` are names or ids. */
async function usualDirectories(unit: string, users: readonly string[]): Promise<readonly string[]> {
  const accounts = (await readFile("/etc/passwd", "utf8"))
    .split("\n")
    .map((line) => line.split(":"))
    .filter(([name = "", , id = "0"]) => id !== "0" && (users.includes(name) || users.includes(id)))
  const names = [unit.replace(/(-server)?(@.*)?\.service$/, ""), ...accounts.map(([name]) => name)]
  const homes = accounts.map(([, , , , , home = ""]) => home.replace(/\/$/, ""))
  return [
    ...names.flatMap((name) => [`/var/lib/${name}`, `/var/spool/${name}`]),
    ...homes.filter((home) => /^\/var\/(lib|spool)\/(?!misc$)/.test(home)),
  ]
}
