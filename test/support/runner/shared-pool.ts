/**
 * Makes the workers of a pool run one test file after the other, because starting a worker takes longer than many files,
 * and because code that has run for a while runs faster. Its files must leave nothing behind.
 */
import type { PoolOptions, PoolRunnerInitializer, PoolWorker, TestProject, WorkerRequest } from "vitest/node"

export function shared(pool: PoolRunnerInitializer): PoolRunnerInitializer {
  const createPoolWorker = (options: PoolOptions) =>
    // Workers keep the modules that they have loaded, which a developer may edit.
    options.project.vitest.config.watch ? pool.createPoolWorker(options) : new SharedWorker(pool, options)
  return { name: pool.name, createPoolWorker }
}

/** Workers that have finished a file and wait for the next one. */
const resting = new Map<TestProject, PoolWorker[]>()

class SharedWorker implements PoolWorker {
  readonly name: string
  readonly cacheFs: boolean
  readonly #project: TestProject
  readonly #worker: PoolWorker
  readonly #isUsed: boolean
  readonly #listeners: { readonly event: string; readonly callback: (...values: unknown[]) => void }[] = []
  #hasFinished = false

  constructor(pool: PoolRunnerInitializer, options: PoolOptions) {
    const used = resting.get(options.project)?.pop()
    this.#project = options.project
    this.#worker = used ?? pool.createPoolWorker(options)
    this.#isUsed = used !== undefined
    this.name = pool.name
    this.cacheFs = this.#worker.cacheFs ?? false
  }

  async start(): Promise<void> {
    if (!this.#isUsed) await this.#worker.start()
  }

  /** The worker is not sent the start and stop messages. Vitest gets the answers from here. */
  send(message: WorkerRequest): void {
    if (message.type === "start" && this.#isUsed) this.#answer("started")
    else if (message.type === "stop") {
      this.#hasFinished = true
      this.#answer("stopped")
    } else this.#worker.send(message)
  }

  #answer(type: "started" | "stopped"): void {
    const reported = this.#listeners.filter(({ event }) => event === "message")
    for (const { callback } of reported) callback({ type, __vitest_worker_response__: true })
  }

  async stop(): Promise<void> {
    for (const { event, callback } of this.#listeners) this.#worker.off(event, callback)
    if (!this.#hasFinished) return this.#worker.stop()
    if (!this.#isUsed) this.#project.vitest.onClose(() => this.#worker.stop())
    resting.set(this.#project, [...(resting.get(this.#project) ?? []), this.#worker])
  }

  on(event: string, callback: (...values: unknown[]) => void): void {
    this.#listeners.push({ event, callback })
    this.#worker.on(event, callback)
  }

  off(event: string, callback: (...values: unknown[]) => void): void {
    this.#worker.off(event, callback)
  }

  deserialize(data: unknown): unknown {
    return this.#worker.deserialize(data)
  }
}
