/**
 * Counts what Cloudflare bills, independently of the product's meter: the rows that workerd reports for each query,
 * and each call of an object. It also plays the platform's part: it fires alarms, and lets objects hibernate.
 */
import { evictDurableObject, runDurableObjectAlarm, runInDurableObject } from "cloudflare:test"
import { vi } from "vitest"
import { ClusterWitness } from "../../../worker/cluster/cluster.ts"
import { RegistryObject } from "../../../worker/cluster/registry-object.ts"
import { fullHistorySql } from "../../support/cluster/full-history.ts"
import { finishBackgroundWork } from "../background.ts"
import { environment, type TestCluster } from "../witness-client.ts"

export interface Billed {
  /** Calls of objects, including `alarms`. */
  requests: number
  alarms: number
  wakes: number
  rowsRead: number
  rowsWritten: number
}

type Method = (this: never, ...parameters: unknown[]) => unknown

const nothing = (): Billed => ({ requests: 0, alarms: 0, wakes: 0, rowsRead: 0, rowsWritten: 0 })

export class Platform {
  #billed = nothing()
  #cursors: SqlStorageCursor<Record<string, SqlStorageValue>>[] = []
  readonly #awake = new Map<string, DurableObjectState>()
  readonly #alarms = new Map<DurableObjectStorage, number>()
  readonly #alarmsByObject = new Map<string, number>()

  /** Counts until `vi.restoreAllMocks()`. */
  static async watch(cluster: TestCluster): Promise<Platform> {
    const platform = new Platform()
    await finishBackgroundWork(cluster.stub)
    await runInDurableObject(cluster.stub, (_instance, { storage }) => platform.#watch(storage))
    return platform
  }

  #watch(storage: DurableObjectStorage): void {
    observe(Object.getPrototypeOf(storage.sql), "exec", (cursor: never) => {
      this.#cursors.push(cursor)
      // A cursor can only be used within its object's request. The caller has consumed it by then.
      queueMicrotask(() => this.#countRows())
    })
    const storages = Object.getPrototypeOf(storage)
    observe(storages, "getAlarm", () => {
      this.#billed.rowsRead += 1
    })
    observe(storages, "setAlarm", (_result, own: DurableObjectStorage, at) => {
      this.#billed.rowsWritten += 1
      this.#alarms.set(own, Number(at))
    })
    const methods = [ClusterWitness.prototype, RegistryObject.prototype].flatMap((prototype) =>
      Object.getOwnPropertyNames(prototype).map((name) => ({ prototype, name })),
    )
    for (const { prototype, name } of methods) {
      if (name === "constructor") continue
      observe(prototype, name, (_result, { ctx }: { ctx: DurableObjectState }) => {
        const object = ctx.id.name ?? ""
        this.#billed.requests += 1
        if (name === "alarm") this.#billed.alarms += 1
        if (!this.#awake.has(object)) this.#billed.wakes += 1
        this.#awake.set(object, ctx)
      })
    }
  }

  #countRows(): void {
    for (const { rowsRead, rowsWritten } of this.#cursors.splice(0)) {
      this.#billed.rowsRead += rowsRead
      this.#billed.rowsWritten += rowsWritten
    }
  }

  /** What was billed since the last call. */
  take(): Billed {
    const billed = this.#billed
    this.#billed = nothing()
    return billed
  }

  /** Evicts each object that was called. That waits for its timers and requests, so none stays awake and billed. */
  async sleep(): Promise<void> {
    for (const [name, { storage }] of this.#awake) {
      const stub = environment.CLUSTER.getByName(name)
      // A real object sleeps only after ten idle seconds. An eviction at once would lose its last write.
      await finishBackgroundWork(stub)
      await evictDurableObject(stub)
      const at = this.#alarms.get(storage)
      if (at !== undefined) this.#alarmsByObject.set(name, at)
    }
    this.#awake.clear()
    this.#alarms.clear()
  }

  /** What `act` costs if all objects sleep. */
  async costOf(act: () => Promise<unknown>): Promise<Billed> {
    await this.sleep()
    this.take()
    await act()
    return this.take()
  }

  /** Advances the clock to `until`, with each visit and alarm at its time. All objects sleep between any two. */
  async run(visits: readonly Visit[], until: number): Promise<void> {
    for (;;) {
      await this.sleep()
      const alarms = [...this.#alarmsByObject].map(([name, at]) => ({
        at,
        every: 0,
        act: () => this.#ring(name),
      }))
      const next = [...visits, ...alarms].reduce((a, b) => (b.at < a.at ? b : a))
      vi.setSystemTime(Math.max(Date.now(), Math.min(next.at, until)))
      if (next.at >= until) return
      next.at += next.every
      await next.act()
    }
  }

  #ring(name: string): Promise<unknown> {
    this.#alarmsByObject.delete(name)
    return runDurableObjectAlarm(environment.CLUSTER.getByName(name))
  }
}

export interface Visit {
  /** The next time. */
  at: number
  readonly every: number
  readonly act: () => Promise<unknown>
}

function observe(
  prototype: object,
  name: string,
  note: (result: never, own: never, first: unknown) => void,
): void {
  const methods = prototype as Record<string, Method>
  const original = methods[name] as Method
  vi.spyOn(methods, name).mockImplementation(function (this: never, ...parameters) {
    const result = original.apply(this, parameters)
    note(result as never, this, parameters[0])
    return result
  })
}

/** The history ends two hours ago, so none of it is live. */
export function fillHistory({ stub }: TestCluster): Promise<void> {
  return runInDurableObject(stub, (_instance, { storage }) => {
    for (const statement of fullHistorySql(Date.now() - 7_200_000)) storage.sql.exec(statement)
  })
}
