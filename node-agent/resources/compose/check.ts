/** Whether this machine can run a stack, and which of its data would stay behind in a failover. */
import type { CloneConfig, ClusterConfig, ResourceConfig } from "../../../protocol/configuration/cluster.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { millis } from "../../../protocol/units.ts"
import type { MachineCheck } from "../resource.ts"
import { databaseFile } from "../systemd/data/files.ts"
import { type FoundData, managedPaths, unaccepted } from "../systemd/data/local-data.ts"
import type { ComposeResource, EngineName } from "./description.ts"
import { Engine } from "./engine.ts"
import { type Inputs, inputsOf } from "./inputs.ts"
import { missingImages, type Reading, readStack } from "./reading.ts"

/** Another node waits 15 s for the answer (SPEC LN13.2). */
const checkTime = millis(12_000)

export function stacksIn(resources: readonly ResourceConfig[]): readonly ComposeResource[] {
  return resources.filter((each): each is ComposeResource => each.kind === "compose")
}

export async function checkStack(
  config: ComposeResource,
  service: CloneConfig,
  { services }: ClusterConfig,
): Promise<MachineCheck> {
  const { engine, file, project } = config
  const signal = AbortSignal.timeout(checkTime)
  let reading: Reading
  try {
    reading = await readStack(new Engine(engine, undefined, signal), file, project)
  } catch (cause) {
    return signal.aborted
      ? { problems: [], warnings: [`${file} was not checked, because ${engine} has not answered in time`] }
      : { problems: [reasonOf(cause)], warnings: [] }
  }
  const { proof, localData } = services.find(({ name }) => name === service.name) ?? {}
  const problems = startProblems(reading, engine, proof?.kind === "gate")
  const inputs = await inputsOf(reading, service.resources)
  const warnings = [hasDrifted(config, inputs.digest) ?? []].flat()
  const paths = unaccepted(unmirrored(inputs, service.resources), localData)
  if (paths.length === 0) return { problems, warnings }
  const warning = `the containers keep data in ${paths.join(", ")}, which stays behind in a failover`
  return { problems, warnings: [...warnings, warning], localData: { paths, warning } }
}

export function startProblems(reading: Reading, engine: EngineName, isGated: boolean): readonly string[] {
  return [
    ...reading.refusals,
    ...(isGated ? reading.bypasses : []),
    ...missingImages(reading).map((name) => `the image ${name} is missing. Run ${engine} pull ${name}`),
  ]
}

/** A sentence if this node's `digest` is not the configured one. */
export function hasDrifted({ digest, file }: ComposeResource, own: string | undefined): string | undefined {
  if (digest === undefined || own === undefined || own === digest) return undefined
  return `the files or images of ${file} have changed, so the nodes may differ. Repeat the command that added the service`
}

/** Never rejects (SPEC SU11). */
export async function localDataOfStack(
  { engine, file, project }: ComposeResource,
  resources: readonly ResourceConfig[],
): Promise<FoundData> {
  try {
    return {
      paths: unmirrored(
        await inputsOf(await readStack(new Engine(engine), file, project), resources),
        resources,
      ),
    }
  } catch (cause) {
    return { paths: [], error: reasonOf(cause) }
  }
}

function unmirrored(
  { directories, writableFiles }: Inputs,
  resources: readonly ResourceConfig[],
): readonly string[] {
  const others = resources.filter((each) => each.kind !== "compose")
  const files = writableFiles.filter((path) => databaseFile.test(path))
  return unaccepted([...directories, ...files], managedPaths(others, []))
}
