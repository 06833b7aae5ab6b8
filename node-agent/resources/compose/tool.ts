/** The program that reads a Compose file: `docker compose`, `docker-compose` or `podman-compose`. */
import { existsSync } from "node:fs"
import { mkdtemp, rm, writeFile } from "node:fs/promises"
import { tmpdir } from "node:os"
import { basename, dirname, join } from "node:path"
import type { Answer } from "../../host/programs/query.ts"
import type { ComposeResource } from "./description.ts"
import { type Engine, isInstalled } from "./engine.ts"
import { documentsIn } from "./yaml.ts"

export interface Tool {
  readonly words: readonly string[]
  /** The file, and the override that Compose reads with it by default. */
  readonly files: readonly string[]
  readonly directory: string
}

export async function toolFor(engine: Engine, file: string): Promise<Tool> {
  if (!existsSync(file)) throw new Error(`${file} does not exist. Copy it to this node`)
  const place = { files: [file, ...defaultOverride(file)], directory: dirname(file) }
  if (engine.name === "docker" && (await engine.ask(["docker", "compose", "version"])).status === 0)
    return { ...place, words: ["docker", "compose"] }
  const program = `${engine.name}-compose`
  if (!isInstalled(program)) throw new Error(`Compose is not installed. Install the package ${program}`)
  return { ...place, words: [program] }
}

function defaultOverride(file: string): readonly string[] {
  const [, stem] = /^((?:docker-)?compose)\.ya?ml$/.exec(basename(file)) ?? []
  const names = stem === undefined ? [] : [`${stem}.override.yml`, `${stem}.override.yaml`]
  return names
    .map((name) => join(dirname(file), name))
    .filter((path) => existsSync(path))
    .slice(0, 1)
}

/** The words before a verb. Without `project`, the tool chooses the name. */
export function toolWords({ words, files }: Tool, project?: string, override?: string): readonly string[] {
  const all = override === undefined ? files : [...files, override]
  return [...words, ...(project === undefined ? [] : ["-p", project]), ...all.flatMap((file) => ["-f", file])]
}

/** For operators: how to run the stack without the cluster. */
export function upCommand({ engine, project, file }: ComposeResource): string {
  const words = engine === "docker" ? ["docker", "compose"] : ["podman-compose"]
  const tool = { words, files: [file, ...defaultOverride(file)], directory: dirname(file) }
  return [...toolWords(tool, project), "up", "-d"].join(" ")
}

/** The files as the tool understands them: merged, and with the values of their variables. */
export async function resolvedBy(tool: Tool, engine: Engine, project?: string): Promise<unknown> {
  const answer = await engine.ask([...toolWords(tool, project), "config"], tool.directory)
  if (answer.stderr.includes("invalid choice: 'config'")) return await mergedBy(tool, engine, project)
  return documentsIn(outputOf(tool, answer))[0]
}

function outputOf({ words, files }: Tool, { status, stdout, stderr }: Answer): string {
  if (status === 0) return stdout
  const reason = stderr.trim().split("\n").slice(-3).join(" ")
  throw new Error(`${words.join(" ")} cannot read ${files[0]}: ${reason}`)
}

/** podman-compose 1.0.3 has no `config`, but prints the result whenever it has merged two files. */
async function mergedBy(tool: Tool, engine: Engine, project?: string): Promise<unknown> {
  const folder = await mkdtemp(join(tmpdir(), "quorumbeat-compose-"))
  try {
    const empty = join(folder, "empty.json")
    await writeFile(empty, "{}")
    const answer = await engine.ask([...toolWords(tool, project, empty), "--dry-run", "ps"], tool.directory)
    return JSON.parse(/^ \{$.*?^\}$/ms.exec(outputOf(tool, answer))?.[0] ?? "null")
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}
