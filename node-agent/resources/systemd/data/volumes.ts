/** Asks a container engine for the containers that a unit has started, and for their writable volumes. */
import { basename, resolve } from "node:path"
import * as v from "valibot"
import { millis } from "../../../../protocol/units.ts"
import { ask, outputOf } from "../../../host/programs/query.ts"
import { mayBeData } from "./paths.ts"

/** What connects a unit with its containers, which are usually outside its control group. */
export interface UnitTraces {
  readonly unit: string
  /** The words of its command lines, and the names of its processes. */
  readonly words: readonly string[]
  readonly directory: string
  readonly pids: readonly number[]
}

const containersSchema = v.array(
  v.object({
    Name: v.string(),
    State: v.nullish(v.object({ Pid: v.optional(v.number()), ConmonPid: v.optional(v.number()) })),
    Config: v.object({ Image: v.nullish(v.string()), Labels: v.nullish(v.record(v.string(), v.string())) }),
    Mounts: v.nullish(
      v.array(v.object({ Source: v.optional(v.string(), ""), Destination: v.string(), RW: v.boolean() })),
    ),
  }),
)
type Container = v.InferOutput<typeof containersSchema>[number]

/** The descriptions of so many containers fit into the output of a query. */
const batchSize = 20

async function runEngine(...program: readonly string[]): Promise<string> {
  return outputOf(await ask({ program, timeLimit: millis(5_000) }))
}

/** Paths on this machine. Rejects if the engine does not answer. */
export async function volumesOf(traces: UnitTraces, run = runEngine): Promise<readonly string[]> {
  return (await containersOf(traces, run))
    .flatMap(({ Mounts }) => Mounts ?? [])
    .filter(({ RW, Destination }) => RW && mayBeData(Destination))
    .map(({ Source }) => Source)
}

/**
 * The first process of each container that the command lines start. A finding stops the service, so a
 * container that they only mention does not count, nor does one of several from the same image.
 */
export async function containerPidsOf(traces: UnitTraces, run = runEngine): Promise<readonly number[]> {
  const { words } = traces
  if (!words.some((word) => /^(run|up|(re)?start)$/.test(word))) return []
  const running = (await containersOf(traces, run)).filter(({ State }) => State?.Pid)
  const names = words.filter((_, index) => words[index - 1] === "--name")
  const isStarted = ({ Name }: Container): boolean =>
    !words.includes("run") || (names.length > 0 ? names.includes(basename(Name)) : running.length === 1)
  return running.filter(isStarted).flatMap(({ State }) => State?.Pid ?? [])
}

async function containersOf(traces: UnitTraces, run: typeof runEngine): Promise<readonly Container[]> {
  const programs = traces.words.map((word) => (word === "conmon" ? "podman" : basename(word)))
  const engine = ["podman", "docker", "nerdctl"].find(
    (name) => programs.includes(name) || programs.includes(`${name}-compose`),
  )
  if (engine === undefined) return []
  const ids: string[] = (await run(engine, "ps", "--all", "--quiet")).match(/\w+/g) ?? []
  const containers: Container[] = []
  while (ids.length > 0) {
    const json = await run(engine, "container", "inspect", ...ids.splice(0, batchSize))
    containers.push(...v.parse(containersSchema, JSON.parse(json)))
  }
  return containers.filter((container) => belongsTo(container, traces))
}

function belongsTo(
  { Name, State, Config }: Container,
  { unit, words, directory, pids }: UnitTraces,
): boolean {
  const labels = Config.Labels ?? {}
  if (labels.PODMAN_SYSTEMD_UNIT === unit || pids.includes(State?.ConmonPid ?? -1)) return true
  const project = labels["com.docker.compose.project.working_dir"]
  if (project !== undefined) {
    const files = labels["com.docker.compose.project.config_files"]?.split(",") ?? []
    const named = [".", ...words].map((word) => resolve("/", directory, word))
    return [".", ...files].some((file) => named.includes(resolve(project, file)))
  }
  const isUnnamed = words.includes("run") && !words.includes("--name")
  return words.includes(isUnnamed ? (Config.Image ?? "") : Name.replace(/^\//, ""))
}
