/** What `service add --compose` needs to know of each node. Changes nothing. */
import { basename, dirname } from "node:path"
import type { ResourceConfig } from "../../../protocol/configuration/cluster.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { databaseFile } from "../systemd/data/files.ts"
import { isWithin } from "../systemd/data/paths.ts"
import { type EngineName, engineNames } from "./description.ts"
import { type Container, Engine, type Image, isInstalled } from "./engine.ts"
import { type Inputs, inputsOf, resolveLinks } from "./inputs.ts"
import { hasRootlessContainers } from "./processes.ts"
import { missingImages, type Reading, readStack } from "./reading.ts"
import { type PublishedPort, stopOrder } from "./stack.ts"

export interface EngineSurvey {
  readonly engine: EngineName
  /** Why the cluster cannot use it. */
  readonly problem?: string | undefined
  /** The projects whose containers were made from the file. */
  readonly projects: readonly string[]
}

export interface StackSurvey extends Inputs {
  readonly project: string
  readonly isRunning: boolean
  readonly refusals: readonly string[]
  readonly bypasses: readonly string[]
  /** Refusals that `--force` overrides. */
  readonly dangers: readonly string[]
  readonly warnings: readonly string[]
  /** Those that it has, by name. */
  readonly images: Readonly<Record<string, Image>>
  readonly missingImages: readonly string[]
  readonly missingVolumes: readonly { readonly key: string; readonly name: string }[]
  readonly ports: readonly PublishedPort[]
  /** In ms: how long its containers may take to stop. */
  readonly grace: number
}

export async function surveyEngines(file: string): Promise<readonly EngineSurvey[]> {
  const found: EngineSurvey[] = []
  for (const name of engineNames.filter(isInstalled)) {
    const engine = new Engine(name)
    // The package podman-docker installs podman under this name.
    if (name === "docker" && /podman/i.test(await engine.output("--version"))) continue
    try {
      const own = await madeFrom(file, await engine.containers())
      const projects = [...new Set(own.map(({ project }) => project))]
      found.push({ engine: name, projects, problem: await engineProblem(engine) })
    } catch (cause) {
      const problem = `${name} does not answer as root (${reasonOf(cause)}). Start it; a rootless engine is not supported`
      found.push({ engine: name, projects: [], problem })
    }
  }
  return found
}

async function engineProblem(engine: Engine): Promise<string | undefined> {
  if (engine.name === "podman") {
    const major = Number(/\d+/.exec(await engine.output("--version")))
    return major >= 4 ? undefined : `podman ${major} is not supported. Install version 4 or later`
  }
  const options = await engine.output("info", "--format", "{{json .SecurityOptions}}")
  const [mode] = /rootless|userns/.exec(options) ?? []
  return (
    mode && `Docker runs in the mode ${mode}, in which files have other owners. Use Docker's default mode`
  )
}

async function madeFrom(file: string, containers: readonly Container[]): Promise<readonly Container[]> {
  const directory = await resolveLinks(dirname(file))
  const own: Container[] = []
  for (const each of containers)
    if (each.files.some((path) => basename(path) === basename(file)))
      if ((await resolveLinks(each.directory)) === directory) own.push(each)
  return own
}

/** `managed` are the resources of the active configuration. */
export async function surveyStack(
  {
    engine: name,
    file,
    project,
  }: { readonly engine: EngineName; readonly file: string; readonly project?: string | undefined },
  managed: readonly ResourceConfig[],
): Promise<StackSurvey> {
  const engine = new Engine(name)
  const reading = await readStack(engine, file, project)
  const { stack, images, volumes, bypasses } = reading
  const inputs = await inputsOf(reading, managed)
  const containers = (await engine.containers(stack.project)).filter(({ isOneOff }) => !isOneOff)
  const missing = stack.volumes.filter((volume) => volumes.get(volume.name) === undefined)
  const active = stack.services.filter(({ isOptional }) => !isOptional)
  return {
    ...inputs,
    project: stack.project,
    isRunning: containers.some(({ status }) => status === "running"),
    refusals: [
      ...reading.refusals,
      ...(await pathRefusals(inputs)),
      ...(await takeoverRefusals(file, containers, reading, inputs)),
    ],
    bypasses: [
      ...bypasses,
      ...inputs.shared.map(
        (path) =>
          `it writes to ${path}, which other nodes share. Mount that read-only, or use --shared-data yes`,
      ),
    ],
    dangers: dangersOf(reading, containers),
    warnings: [
      ...inputs.uncompared,
      ...inputs.writableFiles.map(
        (path) =>
          `${path} is a single file, which is not mirrored. If the container changes it, mount its directory`,
      ),
      ...containers.flatMap(({ name, service, image }) => {
        const wanted = stack.services.find((each) => each.name === service)?.image ?? ""
        const isStale = (images.get(wanted)?.id ?? image) !== image
        return isStale ? `${name} was made from an earlier ${wanted}, and will get the present one` : []
      }),
    ],
    images: Object.fromEntries([...images].flatMap(([name, image]) => (image ? [[name, image]] : []))),
    missingImages: missingImages(reading),
    missingVolumes: missing.map(({ key, name }) => ({ key, name })),
    ports: active.flatMap(({ ports }) => ports),
    grace: stopOrder(active).reduce((sum, turn) => sum + Math.max(...turn.map(({ grace }) => grace)), 0),
  }
}

async function pathRefusals({ definitions, directories, writableFiles }: Inputs): Promise<readonly string[]> {
  const real = await Promise.all(definitions.map(resolveLinks))
  const covering = directories.flatMap((directory) => {
    const file = real.find((path) => isWithin(path, directory))
    return file === undefined
      ? []
      : `the writable mount ${directory} contains ${file}, which the standby needs too. Mount a subdirectory, or mount it read-only`
  })
  const databases = writableFiles
    .filter((path) => databaseFile.test(path))
    .map(
      (path) =>
        `${path} is mounted as a single file, which cannot be mirrored. Mount a directory that contains it`,
    )
  return [...covering, ...databases]
}

/** The agent removes the containers of the project, so the file must make the same ones again. */
async function takeoverRefusals(
  file: string,
  containers: readonly Container[],
  { tool, stack }: Reading,
  { directories }: Inputs,
): Promise<readonly string[]> {
  const own = await madeFrom(file, containers)
  const known = tool.files.map((path) => basename(path))
  const refusals: string[] = []
  for (const container of containers) {
    const { name, directory, files, writable } = container
    const service = stack.services.find((each) => each.name === container.service)
    const other = files.find((path) => !known.includes(basename(path)) && !path.endsWith(".override.json"))
    const sources = (service?.mounts ?? []).map(({ source }) => source)
    const paths = await Promise.all(
      [...sources.filter((path) => path.startsWith("/")), ...stack.files].map(resolveLinks),
    )
    const dropped = (await Promise.all(writable.map(resolveLinks))).find(
      (path) => ![...directories, ...paths].some((top) => isWithin(path, top)),
    )
    if (!own.includes(container))
      refusals.push(
        `the project ${stack.project} already has containers from ${directory}. Remove them, or give this project another name`,
      )
    else if (other !== undefined)
      refusals.push(`${name} was also made from ${other}, which the cluster would not read. Merge the files`)
    else if (service === undefined || service.isOptional)
      refusals.push(
        `the cluster would not start ${name}, because it has a profile or is not in the file. Change the file, or remove the container`,
      )
    else if (dropped !== undefined)
      refusals.push(
        `${name} keeps data in ${dropped}, which the file does not mount. Copy the data into a volume of the file, and recreate the container`,
      )
  }
  return [...new Set(refusals)]
}

function dangersOf({ stack }: Reading, containers: readonly Container[]): readonly string[] {
  const controlling = stack.services
    .filter(({ mounts }) => mounts.some(({ source }) => /\/(docker|podman)\.sock$/.test(source)))
    .map(
      ({ name }) =>
        `${name} has the engine's socket, and could start containers that the cluster does not stop`,
    )
  const rootless =
    "a user runs rootless containers there. If this stack is among them, its named volumes would start empty: move it to root's engine first"
  return [...controlling, ...(containers.length === 0 && hasRootlessContainers() ? [rootless] : [])]
}
