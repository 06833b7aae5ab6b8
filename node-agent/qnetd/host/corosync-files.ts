/** The corosync.conf of each cluster that the service knows, reread whenever it is needed. */
import { readFileSync } from "node:fs"
import { tryOr } from "../../../protocol/result.ts"
import { type CorosyncConfiguration, readCorosyncConf } from "./corosync-conf.ts"

export class CorosyncFiles {
  readonly #paths: readonly string[]
  /** By path. A file that is being replaced keeps its last content, so no check lapses meanwhile. */
  readonly #known = new Map<string, CorosyncConfiguration>()

  constructor(paths: readonly string[]) {
    this.#paths = paths
  }

  read(): void {
    for (const path of this.#paths) {
      const configuration = corosyncConfAt(path)
      if (configuration !== undefined) this.#known.set(path, configuration)
    }
  }

  of(cluster: string): CorosyncConfiguration | undefined {
    return [...this.#known.values()].find((each) => each.cluster === cluster)
  }
}

/** Undefined if the file is missing or not valid. Callers report that they could not check it. */
export function corosyncConfAt(path: string): CorosyncConfiguration | undefined {
  const read = tryOr(() => readCorosyncConf(readFileSync(path, "utf8")), undefined)
  return read?.kind === "ok" ? read.value : undefined
}
