/** What the Corosync on this machine runs with. A reload changes it without a message to this service. */
import { execFile } from "node:child_process"
import { delimiter } from "node:path"
import { type CorosyncConfiguration, configurationOf } from "./corosync-conf.ts"

/** The content of Corosync's database, which is corosync.conf as of the last reload. */
export interface LoadedConfiguration extends CorosyncConfiguration {
  /** The flag WaitForAll, which is `wait_for_all` as of Corosync's start. */
  readonly startedWaitingForAll: boolean
}

/** In milliseconds. corosync-qdevice waits for a reading when it connects, by default for 8 s at most. */
const timeout = 3_000
const prefixes = ["totem.cluster_name", "nodelist.", "quorum.", "runtime.votequorum."]

export class RunningCorosync {
  #loaded: LoadedConfiguration | undefined
  #database = ""
  #started = 0
  #finished = 0

  /** Undefined if Corosync did not answer, or belongs to another cluster. */
  of(cluster: string): LoadedConfiguration | undefined {
    return this.#loaded?.cluster === cluster ? this.#loaded : undefined
  }

  /** Never rejects. Unless Corosync may have restarted, its flags change only with its database. */
  async read({ mayHaveRestarted }: { readonly mayHaveRestarted: boolean }): Promise<void> {
    const reading = ++this.#started
    const database = await outputOf("corosync-cmapctl", prefixes)
    if (!mayHaveRestarted && database === this.#database && this.#loaded !== undefined) return
    const status = database === "" ? "" : await outputOf("corosync-quorumtool", ["-s", "-i"])
    if (reading < this.#finished) return
    this.#finished = reading
    this.#database = database
    this.#loaded = loadedIn(database, status)
  }
}

/** The values in the output of corosync-cmapctl, by key. */
export function valuesIn(database: string): ReadonlyMap<string, string> {
  const lines = [...database.matchAll(/^(\S+) \(\w+\) = (.*)$/gm)]
  return new Map(lines.map(([, key = "", value = ""]) => [key, value]))
}

/** The flags in the output of corosync-quorumtool; undefined if it has no such line. */
export function flagsIn(status: string): readonly string[] | undefined {
  const line = /^Flags:(.*)/m.exec(status)?.[1]
  return line === undefined ? undefined : (line.match(/\w+/g) ?? [])
}

function loadedIn(database: string, status: string): LoadedConfiguration | undefined {
  const values = valuesIn(database)
  const nodes = new Map<string, Map<string, string>>()
  for (const [path, value] of values) {
    const [, index, key = ""] = /^nodelist\.node\.(\d+)\.(.+)$/.exec(path) ?? []
    if (index !== undefined) nodes.set(index, (nodes.get(index) ?? new Map()).set(key, value))
  }
  const read = configurationOf(values, [...nodes.values()])
  const flags = flagsIn(status)
  if (read.kind === "error" || flags === undefined) return undefined
  // `two_node` sets the flag too, until a reload removes it.
  return { ...read.value, startedWaitingForAll: flags.includes("WaitForAll") && !flags.includes("2Node") }
}

/** Ignores the exit status, which corosync-quorumtool uses to report quorum. Empty after a timeout. */
function outputOf(program: string, parameters: readonly string[]): Promise<string> {
  const env = { ...process.env, PATH: `${process.env.PATH ?? ""}${delimiter}/usr/sbin` }
  return new Promise<string>((resolve) => {
    execFile(program, parameters, { env, timeout, killSignal: "SIGKILL" }, (error, output) =>
      resolve(error?.signal ? "" : output),
    )
  }).catch(() => "")
}
