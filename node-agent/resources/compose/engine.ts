/**
 * Command lines of Docker and podman, and what they say about containers, images and volumes.
 *
 * Every program gets the same small environment, whether a command or the agent runs it. Otherwise a variable
 * of the operator's shell could select another engine, or change what a Compose file means.
 */
import { basename, join } from "node:path"
import * as v from "valibot"
import { canonicalJson } from "../../../protocol/canonical.ts"
import { type Millis, millis } from "../../../protocol/units.ts"
import { sha256Hex } from "../../host/files/toml-file.ts"
import { type Answer, ask, outputOf } from "../../host/programs/query.ts"
import { canRun } from "../interpreter.ts"
import { failedIn } from "../resource.ts"
import type { EngineName } from "./description.ts"

const folders = ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"]

export function isInstalled(program: string): boolean {
  return folders.some((folder) => canRun(join(folder, program)))
}

export function commandLine(words: readonly string[], directory = "/"): readonly string[] {
  const variables = [`PATH=${folders.join(":")}`, "HOME=/root", "LANG=C.UTF-8", `PWD=${directory}`]
  const local = "DOCKER_HOST=unix:///var/run/docker.sock"
  return ["/usr/bin/env", "-i", `--chdir=${directory}`, ...variables, local, ...words]
}

export interface Container {
  readonly id: string
  readonly name: string
  readonly project: string
  readonly service: string
  /** The Compose files from which it was made, as they were given. */
  readonly files: readonly string[]
  readonly directory: string
  /** Made by `compose run`. */
  readonly isOneOff: boolean
  readonly status: string
  readonly exitCode: number
  /** By its own healthcheck. One that has no result yet counts as passing. */
  readonly health: "unchecked" | "passing" | "failing"
  /** Whether the engine would start it by itself. */
  readonly hasRestartPolicy: boolean
  readonly stopSignal: string | number
  readonly image: string
  /** Paths on this machine. */
  readonly writable: readonly string[]
}

export interface Image {
  readonly id: string
  /** Equal for equal contents. The `id` also depends on the engine's kind of store. */
  readonly content: string
  /** Under which a registry has it, for example `sha256:4f…`. */
  readonly digests: readonly string[]
  /** The paths that it declares as volumes. */
  readonly volumes: readonly string[]
}

export interface Volume {
  readonly path: string
  readonly isPlain: boolean
}

/** The descriptions of so many containers fit into the output of a query. */
const batchSize = 20

export class Engine {
  readonly name: EngineName
  readonly #timeLimit: Millis
  readonly #signal: AbortSignal | undefined

  /** `timeLimit` holds for each program. */
  constructor(name: EngineName, timeLimit = millis(120_000), signal?: AbortSignal) {
    this.name = name
    this.#timeLimit = timeLimit
    this.#signal = signal
  }

  /** Runs any program in the engine's environment. */
  ask(words: readonly string[], directory?: string): Promise<Answer> {
    return ask({ program: commandLine(words, directory), timeLimit: this.#timeLimit, signal: this.#signal })
  }

  output(...words: readonly string[]): Promise<string> {
    return this.ask([this.name, ...words])
      .then(outputOf)
      .catch(failedIn(`${this.name} ${words[0]}`))
  }

  /** Running or not. Without `project`, those of all Compose projects. */
  async containers(project?: string): Promise<readonly Container[]> {
    const filter = `label=${label}.project${project === undefined ? "" : `=${project}`}`
    const list = async (): Promise<readonly Container[]> => {
      const ids = (await this.output("ps", "--all", "--quiet", "--filter", filter)).match(/\w+/g) ?? []
      const found: Container[] = []
      while (ids.length > 0) {
        const json = await this.output("container", "inspect", ...ids.splice(0, batchSize))
        found.push(...v.parse(v.array(containerSchema), JSON.parse(json)).map(containerOf))
      }
      return found
    }
    // A container may be removed between the two programs.
    return await list().catch((cause) => (/no such/i.test(String(cause)) ? list() : Promise.reject(cause)))
  }

  async image(name: string): Promise<Image | undefined> {
    const found = await this.#inspect("image", name, imageSchema)
    if (found === undefined) return undefined
    const { Env, Cmd, Entrypoint, Volumes } = found.Config ?? {}
    return {
      id: found.Id.replace("sha256:", ""),
      content: sha256Hex(canonicalJson([found.RootFS.Layers ?? [], Env ?? [], Cmd ?? [], Entrypoint ?? []])),
      digests: (found.RepoDigests ?? []).flatMap((each) => each.split("@")[1] ?? []),
      volumes: Object.keys(Volumes ?? {}),
    }
  }

  async volume(name: string): Promise<Volume | undefined> {
    const found = await this.#inspect("volume", name, volumeSchema)
    if (found === undefined) return undefined
    const { Mountpoint: path, Driver, Options } = found
    const isPlain = Driver === "local" && Object.keys(Options ?? {}).length === 0
    return { path, isPlain: isPlain && basename(path) === "_data" }
  }

  async networkDriver(name: string): Promise<string | undefined> {
    const found = await this.#inspect("network", name, networkSchema)
    return found && (found.Driver ?? found.driver ?? "unknown")
  }

  /** Undefined if there is no such object. Rejects if the engine does not answer. */
  async #inspect<T>(type: string, name: string, schema: v.GenericSchema<unknown, T>): Promise<T | undefined> {
    const answer = await this.ask([this.name, type, "inspect", "--", name])
    if (answer.status !== 0 && absent.test(answer.stderr)) return undefined
    return v.parse(v.array(schema), JSON.parse(outputOf(answer)))[0]
  }
}

const absent = /no such (image|volume|network)|image not known|network .*not found/i
const label = "com.docker.compose"
const strings = v.nullish(v.array(v.string()))
const table = v.nullish(v.record(v.string(), v.unknown()))

const healthSchema = v.nullish(v.object({ Status: v.optional(v.string()) }))
const containerSchema = v.object({
  Id: v.string(),
  Name: v.string(),
  Image: v.string(),
  // Older versions of podman say `Healthcheck`.
  State: v.object({
    Status: v.string(),
    ExitCode: v.number(),
    Health: healthSchema,
    Healthcheck: healthSchema,
  }),
  Config: v.object({
    Labels: v.record(v.string(), v.string()),
    Healthcheck: v.nullish(v.object({ Test: strings })),
    StopSignal: v.nullish(v.union([v.string(), v.number()])),
  }),
  HostConfig: v.object({ RestartPolicy: v.nullish(v.object({ Name: v.string() })) }),
  Mounts: v.nullish(v.array(v.object({ Source: v.optional(v.string(), ""), RW: v.boolean() }))),
})

function containerOf(found: v.InferOutput<typeof containerSchema>): Container {
  const { Labels: labels, StopSignal } = found.Config
  return {
    id: found.Id,
    name: found.Name.replace(/^\//, ""),
    project: labels[`${label}.project`] ?? "",
    service: labels[`${label}.service`] ?? "",
    files: labels[`${label}.project.config_files`]?.split(",") ?? [],
    directory: labels[`${label}.project.working_dir`] ?? "/",
    isOneOff: labels[`${label}.oneoff`] === "True",
    status: found.State.Status,
    exitCode: found.State.ExitCode,
    health: healthOf(found),
    hasRestartPolicy: !["", "no"].includes(found.HostConfig.RestartPolicy?.Name ?? ""),
    stopSignal: StopSignal || "SIGTERM",
    image: found.Image.replace("sha256:", ""),
    writable: (found.Mounts ?? []).flatMap(({ RW, Source }) => (RW && Source.startsWith("/") ? Source : [])),
  }
}

function healthOf({ State, Config }: v.InferOutput<typeof containerSchema>): Container["health"] {
  const [test = "NONE"] = Config.Healthcheck?.Test ?? []
  if (test.toUpperCase() === "NONE") return "unchecked"
  // Docker calls every paused container unhealthy.
  const isFailing = (State.Health ?? State.Healthcheck)?.Status === "unhealthy" && State.Status !== "paused"
  return isFailing ? "failing" : "passing"
}

const imageSchema = v.object({
  Id: v.string(),
  RepoDigests: strings,
  RootFS: v.object({ Layers: strings }),
  Config: v.nullish(v.object({ Env: strings, Cmd: strings, Entrypoint: strings, Volumes: table })),
})
const volumeSchema = v.object({ Mountpoint: v.string(), Driver: v.string(), Options: table })
const networkSchema = v.object({ Driver: v.optional(v.string()), driver: v.optional(v.string()) })
