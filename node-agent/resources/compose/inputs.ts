/** The paths of the host that a stack uses, and a checksum of what must be equal on all nodes (SPEC CT8). */
import { readdir, readFile, realpath, stat } from "node:fs/promises"
import { basename, dirname, join } from "node:path"
import * as v from "valibot"
import { canonicalJson } from "../../../protocol/canonical.ts"
import type { ResourceConfig } from "../../../protocol/configuration/cluster.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { sha256Hex } from "../../host/files/toml-file.ts"
import { mirrorsIn } from "../directory/mirror-of.ts"
import { isWithin, outermost, sharedMounts } from "../systemd/data/paths.ts"
import type { Reading } from "./reading.ts"
import { pathOf } from "./stack.ts"
import { documentsIn } from "./yaml.ts"

export interface Inputs {
  /** The writable bind mounts that are no files, and the named volumes. Some may not exist yet. */
  readonly directories: readonly string[]
  /** Writable mounts of single files outside `directories`. */
  readonly writableFiles: readonly string[]
  /** Writable mounts on network file systems. */
  readonly shared: readonly string[]
  /** What Compose itself reads. */
  readonly definitions: readonly string[]
  /** Sentences about files that Compose reads too, but that are missing from `definitions`. */
  readonly uncompared: readonly string[]
  /** The state of each path that is not mirrored: `missing`, `directory` or a checksum. */
  readonly contents: Readonly<Record<string, string>>
  /** Of `contents`, the images, and the resolved mounts and ports. */
  readonly digest: string
}

/** Each node has its own, and no container keeps data there. */
const ofNode =
  /^\/($|(dev|proc|sys|run|var\/run|lib\/modules)(\/|$)|tmp$|etc\/(localtime|timezone|machine-id|hostname|hosts|resolv\.conf|passwd|group|os-release)$)/

/** The mirrors among `resources` are not touched, because their disks may be suspended. */
export async function inputsOf(
  { tool, stack, images, volumes }: Reading,
  resources: readonly ResourceConfig[],
): Promise<Inputs> {
  const mirrored = mirrorsIn(resources).flatMap(({ paths }) => paths)
  const isInMirror = (path: string): boolean => mirrored.some((top) => isWithin(path, top))
  const realOf = async (path: string): Promise<string> => (isInMirror(path) ? path : await resolveLinks(path))
  const mounts = stack.services.flatMap((service) => service.mounts)
  const binds = mounts.filter(({ type, source }) => type === "bind" && !ofNode.test(source))
  const network = await sharedMounts()
  const isShared = (path: string): boolean => network.some((top) => isWithin(path, top))
  const writable = [...volumes.values()].flatMap((volume) => volume?.path ?? [])
  const files: string[] = []
  const shared: string[] = []
  const readOnly: string[] = []
  for (const { source, isWritable } of binds) {
    const path = await realOf(source)
    if (!isWritable) readOnly.push(source)
    else if (isInMirror(path)) writable.push(path)
    else if (isShared(path)) shared.push(path)
    else if ((await stat(path).catch(() => undefined))?.isDirectory() === false) files.push(source)
    else writable.push(path)
  }
  const directories = outermost(writable)
  const isMirrored = (path: string): boolean => directories.some((top) => isWithin(path, top))
  const named = await Promise.all(tool.files.map(filesNamedIn))
  const definitions = [...tool.files, join(tool.directory, ".env"), ...named.flatMap(({ paths }) => paths)]
  const contents: Record<string, string> = {}
  for (const path of [...definitions, ...stack.files, ...readOnly, ...files]) {
    const real = await realOf(path)
    const isChanging =
      isWithin(real, "/var/log") || isShared(real) || directories.some((each) => isWithin(each, real))
    if (!isMirrored(real))
      contents[path] = isChanging ? "directory" : await contentOf(path, { left: entriesMax })
  }
  const services = stack.services
    .filter(({ isOptional }) => !isOptional)
    .map(({ name, image = "", mounts, ports }) => [
      name,
      { image: images.get(image)?.content ?? "", mounts, ports: ports.map(({ port = 0 }) => port) },
    ])
  return {
    directories,
    writableFiles: [...new Set(files)].filter((path) => path in contents),
    shared: outermost(shared),
    definitions,
    uncompared: named.flatMap(({ uncompared }) => uncompared),
    contents,
    digest: sha256Hex(canonicalJson([contents, Object.fromEntries(services)])).slice(0, 16),
  }
}

/** Also for a path whose end does not exist. */
export function resolveLinks(path: string): Promise<string> {
  return realpath(path).catch(async () => join(await resolveLinks(dirname(path)), basename(path)))
}

/** In bytes. Of a larger file, only the size is compared. */
const comparedMax = 1 << 20
/** A directory with more entries is no configuration, and only has to exist. */
const entriesMax = 256

/** An empty directory counts as missing, because the engine creates one for a missing path. */
async function contentOf(path: string, entries: { left: number }): Promise<string> {
  const found = await stat(path).catch(() => undefined)
  if (found === undefined) return "missing"
  if (found.isFile() && found.size <= comparedMax) return sha256Hex(await readFile(path, "latin1"))
  if (!found.isDirectory()) return `${found.size} bytes`
  const names = (await readdir(path)).sort()
  if (names.length === 0) return "missing"
  entries.left -= names.length
  const parts: string[] = []
  for (const name of names)
    if (entries.left >= 0) parts.push(name, await contentOf(join(path, name), entries))
  return entries.left < 0 ? "directory" : sha256Hex(parts.join("/"))
}

const reference = v.union([v.string(), v.object({ path: v.union([v.string(), v.array(v.string())]) })])
const references = v.nullish(v.union([v.array(reference), reference]), [])
const referringSchema = v.object({
  include: references,
  services: v.optional(
    v.record(
      v.string(),
      v.nullable(
        v.object({
          env_file: references,
          extends: v.optional(v.union([v.string(), v.object({ file: v.optional(v.string()) })])),
        }),
        {},
      ),
    ),
    {},
  ),
})

interface NamedFiles {
  readonly paths: readonly string[]
  readonly uncompared: readonly string[]
}

/** Resolving removes the names of these files, so they are read from the file as it was written. */
async function filesNamedIn(file: string): Promise<NamedFiles> {
  // Compose's own tags, such as `!reset`, do not change which files are read.
  const text = (await readFile(file, "utf8")).replaceAll(/(?<=\s)!(reset|override)\b/g, "")
  let names: readonly string[]
  try {
    names = namesIn(text)
  } catch (cause) {
    const [reason] = reasonOf(cause).split("\n")
    const sentence = `Quorumbeat cannot tell which other files ${file} names (${reason}). Check that each env_file, include and extends file is the same on all nodes`
    return { paths: [], uncompared: [sentence] }
  }
  const hasVariable = (name: string): boolean => name.includes("$")
  return {
    paths: names.filter((name) => !hasVariable(name)).map((name) => pathOf(name, dirname(file))),
    uncompared: [...new Set(names.filter(hasVariable))].map(
      (name) =>
        `${file} names the file ${name} with a variable, so that file is not compared. Check that it is the same on all nodes`,
    ),
  }
}

function namesIn(text: string): readonly string[] {
  const documents = v.parse(v.array(v.nullable(referringSchema, {})), documentsIn(text))
  const services = documents.flatMap((document) => Object.values(document.services))
  return [
    ...documents.flatMap(({ include }) => include),
    ...services.flatMap(({ env_file }) => env_file),
    ...services.flatMap((service) => (typeof service.extends === "object" && service.extends.file) || []),
  ].flatMap((each) => (typeof each === "string" ? each : each.path))
}
