/**
 * The pool for test files that start processes: each file runs as if it had a machine of its own, with its own network,
 * process ids, shared memory and list of network namespaces. So files can run side by side. When the test process exits,
 * for any reason, the kernel kills and removes everything that it has started there.
 */
import { type ChildProcess, fork, spawnSync } from "node:child_process"
import { once } from "node:events"
import { join } from "node:path"
import type { PoolOptions, PoolRunnerInitializer, PoolWorker, WorkerRequest } from "vitest/node"

export const ownMachine: PoolRunnerInitializer = {
  name: "own-machine",
  createPoolWorker: (options) => new OwnMachine(options, throughOwnMachine),
}

/** Like `ownMachine`, for files that only compute: they yield to tests that measure time. */
export const patientMachine: PoolRunnerInitializer = {
  name: "patient-machine",
  createPoolWorker: (options) => new OwnMachine(options, ["nice", "-n", "19", ...isolated]),
}

/** The test process dies with the run's main process, and its namespaces with it. */
const unshare = [
  ...["setpriv", "--pdeathsig", "KILL"],
  ...["unshare", "--net", "--mount", "--mount-proc", "--pid", "--fork", "--kill-child=KILL"],
]

/** Bash is the first process, because it reaps orphans, and Node would not. */
const prepare = `
ip link set lo up
[ ! -d /run/netns ] || mount -t tmpfs none /run/netns
mount -t tmpfs none /dev/shm
"$@"
exit $?`

/** Bash would take the socket on its standard input for a remote login, and run the user's `.bashrc`. */
const isolated = [...unshare, "bash", "--norc", "-c", prepare, "own-machine"]

/** The command prefix that runs a program on a machine of its own, where it may create network namespaces. */
export const throughOwnMachine = ["sh", "-c", 'mkdir -p /run/netns; exec "$@"', "sh", ...isolated]

/** Put this before `throughOwnMachine` to add seconds to the uptime of that machine. */
export function withLongerUptime(seconds: number): readonly string[] {
  return ["unshare", "--time", `--monotonic=${seconds}`, `--boottime=${seconds}`]
}

/** Runs Node with these arguments on a machine of its own, and returns its exit status. */
export function runOnOwnMachine(parameters: readonly string[]): number {
  const [program = "", ...before] = throughOwnMachine
  return spawnSync(program, [...before, process.execPath, ...parameters], { stdio: "inherit" }).status ?? 1
}

class OwnMachine implements PoolWorker {
  readonly name = "own-machine"
  readonly cacheFs = true
  readonly #options: PoolOptions
  readonly #prefix: readonly string[]
  #process: ChildProcess | undefined

  constructor(options: PoolOptions, prefix: readonly string[]) {
    this.#options = options
    this.#prefix = prefix
  }

  async start(): Promise<void> {
    const { distPath, env, execArgv, project } = this.#options
    const [execPath = "", ...before] = this.#prefix
    const child = fork(join(distPath, "workers/forks.js"), [], {
      execPath,
      execArgv: [...before, process.execPath, ...execArgv],
      env,
      stdio: "pipe",
      serialization: "advanced",
    })
    this.#process = child
    child.stdout?.pipe(project.vitest.logger.outputStream, { end: false })
    child.stderr?.pipe(project.vitest.logger.errorStream, { end: false })
  }

  /** The test process has finished its work. */
  async stop(): Promise<void> {
    const child = this.#running
    if (child.exitCode !== null || child.signalCode !== null) return
    const ended = once(child, "exit")
    child.kill("SIGKILL")
    await ended
  }

  on(event: string, callback: (...values: unknown[]) => void): void {
    this.#running.on(event, callback)
  }

  off(event: string, callback: (...values: unknown[]) => void): void {
    this.#running.off(event, callback)
  }

  send(message: WorkerRequest): void {
    this.#running.send(message)
  }

  deserialize(data: unknown): unknown {
    return data
  }

  get #running(): ChildProcess {
    if (this.#process === undefined) throw new Error("the test process was not started")
    return this.#process
  }
}
