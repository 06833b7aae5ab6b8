/** Reads a stack, and asks the engine about its images, volumes and networks. Changes nothing. */
import { type Engine, type Image, isInstalled, type Volume } from "./engine.ts"
import { bypassesOf, refusalsOf, volumeRefusal } from "./refusals.ts"
import { type Stack, stackOf } from "./stack.ts"
import { resolvedBy, type Tool, toolFor } from "./tool.ts"

export interface Reading {
  readonly tool: Tool
  readonly stack: Stack
  /** By name. Undefined if the engine does not have it. */
  readonly images: ReadonlyMap<string, Image | undefined>
  readonly volumes: ReadonlyMap<string, Volume | undefined>
  /** Why it must not run. */
  readonly refusals: readonly string[]
  /** Why it must not run with `proof = "gate"`. */
  readonly bypasses: readonly string[]
}

/** Rejects with a reason for operators. Without `project`, the name is that of the file. */
export async function readStack(engine: Engine, file: string, project?: string): Promise<Reading> {
  if (!isInstalled(engine.name)) throw new Error(`${engine.name} is not installed`)
  const tool = await toolFor(engine, file)
  const resolved = await resolvedBy(tool, engine, project)
  const stack = stackOf(resolved, tool.directory, project)
  // Only docker-compose 1 prints no name. It also prints the services whose profiles it would not start.
  const isVersion1 = engine.name === "docker" && !Object.hasOwn(Object(resolved), "name")
  const unclear = stack.services.filter(({ keys }) => isVersion1 && keys.profiles !== undefined)
  const external = stack.networks.filter(({ isExternal }) => isExternal).map(({ name }) => name)
  const [images, volumes, drivers] = await Promise.all([
    lookUp(
      stack.services.flatMap(({ image }) => image ?? []),
      (name) => engine.image(name),
    ),
    lookUp(
      stack.volumes.map(({ name }) => name),
      (name) => engine.volume(name),
    ),
    lookUp(external, (name) => engine.networkDriver(name)),
  ])
  const refusals = [
    ...refusalsOf(stack, images),
    ...unclear.map(
      ({ name }) =>
        `${name} has a profile, and docker-compose 1 does not say whether that is active. Remove the profile or the service`,
    ),
    ...[...volumes].flatMap(([name, volume]) => (volume?.isPlain === false ? volumeRefusal(name) : [])),
    ...external
      .filter((name) => drivers.get(name) === undefined)
      .map(
        (name) => `the external network ${name} does not exist. Run ${engine.name} network create ${name}`,
      ),
  ]
  const bypasses = bypassesOf(stack, drivers)
  return { tool, stack, images, volumes, refusals: [...new Set(refusals)], bypasses }
}

/** The images that a start needs, and that the engine does not have. */
export function missingImages({ stack, images }: Reading): readonly string[] {
  const needed = stack.services.flatMap(({ image, isOptional }) => (isOptional ? [] : (image ?? [])))
  return [...new Set(needed)].filter((name) => images.get(name) === undefined)
}

async function lookUp<T>(
  names: readonly string[],
  find: (name: string) => Promise<T>,
): Promise<Map<string, T>> {
  const found = new Map<string, T>()
  for (const name of new Set(names)) found.set(name, await find(name))
  return found
}
