/**
 * Runs test files that share a process (`shared-pool.ts`). A file fails if it leaves something behind that the next one
 * would find.
 */
import { readFileSync } from "node:fs"
import { setTimeout as sleep } from "node:timers/promises"
import { type RunnerTestSuite, vi } from "vitest"
import NativeRunner from "./native-runner.ts"

/** Milliseconds allowed for whatever the last test asked to stop. */
const timeout = 2_000

// biome-ignore lint/style/noDefaultExport: Vitest takes the runner from there.
export default class SharedRunner extends NativeRunner {
  #settings: ReadonlyMap<string, unknown> = new Map()
  #open: ReadonlySet<string> = new Set()

  onBeforeCollect(): void {
    this.#settings = settings()
    this.#open = open()
  }

  override async onAfterRunSuite(suite: RunnerTestSuite): Promise<void> {
    if (suite === suite.file && suite.result !== undefined) {
      const left = await this.#leftBehind()
      if (left.length > 0) {
        suite.result.state = "fail"
        suite.result.errors ??= []
        suite.result.errors.push({
          name: "Error",
          message: `left behind for the next file: ${left.join(", ")}`,
        })
      }
    }
    await super.onAfterRunSuite(suite)
  }

  async #leftBehind(): Promise<readonly string[]> {
    const isFaked = vi.isFakeTimers()
    vi.useRealTimers()
    // Vitest would do this later, before the next file.
    vi.restoreAllMocks()
    const stillOpen = () => [...open()].filter((each) => !this.#open.has(each))
    for (let waited = 0; waited < timeout && stillOpen().length > 0; waited += 10) await sleep(10)
    const now = settings()
    const names = new Set([...this.#settings.keys(), ...now.keys()])
    const changed = [...names].filter((name) => !Object.is(this.#settings.get(name), now.get(name)))
    return [...(isFaked ? ["fake timers"] : []), ...changed, ...stillOpen()]
  }
}

/** What a file may change only until its end. */
function settings(): ReadonlyMap<string, unknown> {
  const globals = Object.entries(Object.getOwnPropertyDescriptors(globalThis))
  const listeners = process
    .eventNames()
    .map((event) => [String(event), process.listenerCount(event)] as const)
  return new Map<string, unknown>([
    ["working directory", process.cwd()],
    ...Object.entries(process.env).map(([name, value]) => [`variable ${name}`, value] as const),
    ...globals.map(([name, { value }]) => [`global ${name}`, value] as const),
    ...listeners.map(([event, count]) => [`listeners for ${event}`, count] as const),
  ])
}

/** Timers, servers, connections and processes. */
function open(): ReadonlySet<string> {
  const counts = new Map<string, number>()
  const resources = process.getActiveResourcesInfo().map((kind) => {
    const count = (counts.get(kind) ?? 0) + 1
    counts.set(kind, count)
    return `${kind} ${count}`
  })
  const processes = descendantsOf(ancestor).map((id) => `process ${id} ${commandOf(id)}`)
  // esbuild keeps one for the next build.
  return new Set([...resources, ...processes.filter((each) => !each.includes("/esbuild "))])
}

/** On a machine of its own, orphans are found too. Elsewhere they cannot be told from the processes of others. */
const ancestor = commandOf(1).includes(" own-machine ") ? 1 : process.pid

function descendantsOf(id: number): readonly number[] {
  const children = readProcess(id, `task/${id}/children`).match(/\d+/g) ?? []
  return children.map(Number).flatMap((child) => [child, ...descendantsOf(child)])
}

function commandOf(id: number): string {
  return readProcess(id, "cmdline").replaceAll("\0", " ")
}

/** Empty if the process has ended. */
function readProcess(id: number, file: string): string {
  try {
    return readFileSync(`/proc/${id}/${file}`, "utf8")
  } catch {
    return ""
  }
}
