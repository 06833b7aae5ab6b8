/** Looks at a machine, and at plain directories on it, before they are mirrored. Changes nothing. */

import { lstat, readdir, realpath, stat, statfs } from "node:fs/promises"
import { dirname } from "node:path"
import { codeOf } from "../../../protocol/result.ts"
import { millis } from "../../../protocol/units.ts"
import { listListeners } from "../../host/programs/listeners.ts"
import { ask, outputOf } from "../../host/programs/query.ts"
import { usedMinors } from "../drbd/commands.ts"
import { mountsOf } from "../drbd/users.ts"
import { isWithin } from "../systemd/data/paths.ts"
import { imagesParent } from "./description.ts"
import { dataImage, megabyte, metadataSize } from "./image.ts"
import { hasFiles, originalsOf } from "./paths.ts"

export interface MachineSurvey {
  readonly minors: readonly number[]
  /** TCP ports with a listener. */
  readonly ports: readonly number[]
  /** The entries of the directory in which `service add` puts images. */
  readonly images: readonly string[]
}

export interface Remains {
  readonly hasFiles: boolean
  /** The directory that the agent has set aside last. */
  readonly original: string | undefined
}

export interface Owner {
  readonly database: "passwd" | "group"
  readonly id: number
  readonly name: string
}

export interface PathSurvey {
  /** Why the directory cannot be mirrored. It is then not measured. */
  readonly problem?: string
  readonly exists: boolean
  readonly megabytes: number
  /** Files and directories below it. */
  readonly entries: number
  /** The users and groups of its files, apart from those that have no name. */
  readonly owners: readonly Owner[]
}

/** In MB: DRBD's metadata, and what the rest of the machine should keep. */
const overhead = metadataSize + 100
const surveyTime = millis(600_000)
const lookupTime = millis(5_000)

function ifMissing(cause: unknown): undefined {
  if (codeOf(cause) !== "ENOENT") throw cause
}

export async function surveyMachine(): Promise<MachineSurvey> {
  const listeners = (await listListeners()).filter(({ protocol }) => protocol === "tcp")
  return {
    minors: usedMinors(),
    ports: [...new Set(listeners.map(({ port }) => port))],
    images: (await readdir(imagesParent).catch(ifMissing)) ?? [],
  }
}

export function remainsOf(path: string): Remains {
  return { hasFiles: hasFiles(path), original: originalsOf(path).last }
}

/** The path itself, or else the nearest directory above it that exists. */
async function nearestExisting(path: string): Promise<string> {
  return (await lstat(path).catch(ifMissing)) === undefined ? nearestExisting(dirname(path)) : path
}

/** Why the image cannot be created or grown to `size` MB. */
export async function roomProblem(images: string, size: number): Promise<string | undefined> {
  const present = ((await stat(dataImage(images)).catch(ifMissing))?.size ?? 0) / megabyte
  if (present >= size) return undefined
  const { bavail, bsize } = await statfs(await nearestExisting(images))
  const free = Math.floor((bavail * bsize) / megabyte)
  const needed = Math.ceil(size - present) + overhead
  return free < needed ? `${images} needs ${needed} MB of free space, but its disk has ${free} MB` : undefined
}

export function mountPoints(): readonly string[] {
  return mountsOf("self").map(({ target }) => target)
}

/** Why this directory, which is not mirrored yet, could not be copied and renamed. */
export async function placeProblem(path: string, mounts: readonly string[]): Promise<string | undefined> {
  if (ofDynamicUser.test(path)) return dynamicUserProblem(path)
  const mount = mounts.find((point) => isWithin(point, path))
  if (mount === path) return `${path} is a mount point, so it cannot be renamed; mirror a directory in it`
  if (mount !== undefined) return `${path} contains the mount point ${mount}`
  const existing = await nearestExisting(path)
  const real = await realpath(existing).catch(ifMissing)
  if (real === undefined) return `${existing} is a symbolic link that leads nowhere`
  if (ofDynamicUser.test(real)) return dynamicUserProblem(path)
  if (real !== existing)
    return `${path} is reached through a symbolic link; name ${real}${path.slice(existing.length)} instead`
  return (await stat(existing)).isDirectory() ? undefined : `${existing} is not a directory`
}

const ofDynamicUser = /^\/var\/(lib|cache|log)\/private(\/|$)/

function dynamicUserProblem(path: string): string {
  return `${path} belongs to a unit with DynamicUser, whose number may differ between nodes; give the unit a fixed User`
}

/** Prints the kilobytes and the number of entries, and then each owner once. */
const measure = `find "$1" -xdev -ignore_readdir_race -printf '%k\\t%U\\t%u\\t%G\\t%g\\n' | awk -F '\\t' '
  { size += $1; owners["passwd\\t" $2 "\\t" $3]; owners["group\\t" $4 "\\t" $5] }
  END { printf "%.0f\\t%.0f\\n", size, NR - 1; for (owner in owners) print owner }'`

export async function surveyPath(path: string): Promise<PathSurvey> {
  const nothing = { exists: false, megabytes: 0, entries: 0, owners: [] }
  const problem = await placeProblem(path, mountPoints())
  if (problem !== undefined) return { ...nothing, problem }
  if ((await nearestExisting(path)) !== path) return nothing
  const answer = await ask({ program: ["sh", "-c", measure, "sh", path], timeLimit: surveyTime })
  // The status of the pipeline is not that of `find`.
  if (answer.stderr !== "") throw new Error(answer.stderr.split("\n")[0])
  const [[kilobytes, entries] = [], ...rows] = outputOf(answer)
    .trim()
    .split("\n")
    .map((line) => line.split("\t"))
  const owners = rows.flatMap(([database, id, name = ""]): Owner[] =>
    name === id ? [] : [{ database: database === "group" ? "group" : "passwd", id: Number(id), name }],
  )
  return { exists: true, megabytes: Math.ceil(Number(kilobytes) / 1024), entries: Number(entries), owners }
}

/** The number of a user or group on this machine. Undefined if the machine does not know the name. */
export async function idOf({ database, name }: Omit<Owner, "id">): Promise<number | undefined> {
  const answer = await ask({ program: ["getent", "--", database, name], timeLimit: lookupTime })
  const notFound = 2
  return answer.status === notFound ? undefined : Number(outputOf(answer).split(":")[2])
}
