/** Remembers a server as it was before `service add`, and puts it back if the service fails (SPEC SU12.2). */
import { existsSync } from "node:fs"
import { join } from "node:path"
import * as v from "valibot"
import type { ResourceConfig } from "../../../../protocol/configuration/cluster.ts"
import { readOptional } from "../../../host/kernel/optional-files.ts"
import type { UnitAnswer } from "../../systemd/earlier-units.ts"
import { systemctl } from "../../systemd/systemctl.ts"
import { isManaged } from "../agent-settings.ts"
import { provideFile } from "../data/beside.ts"
import { installationOf } from "../installation.ts"
import { asOwner, editOwned, ownerOf, readOwned, removeOwned } from "../owner.ts"
import { runningServer, type SpawnedServer, spawnServer, withOutput } from "../server.ts"

export const serverQuestion = v.object({
  kind: v.literal("server"),
  verb: v.picklist(["note", "look", "restore"]),
  data: v.string(),
  /** For `restore`: no other node can have writes that this one lacks. */
  mayWrite: v.optional(v.boolean()),
})
export type ServerQuestion = v.InferOutput<typeof serverQuestion>

interface Noted {
  readonly settings: string
  readonly wasStandby: boolean
  /** Undefined if it did not run. */
  readonly run: Run | undefined
  restart?: Pick<SpawnedServer, "failure">
}

interface Run {
  readonly pid: number
  readonly words: readonly string[]
  readonly unit: string | undefined
}

export class EarlierServers {
  readonly #noted = new Map<string, Noted>()

  /**
   * `managed` are the resources of the active configuration. `look` says `running` only of the noted process.
   * Repeat `restore` while it says `changing`. It starts no server that did not run.
   */
  answer({ verb, data, mayWrite }: ServerQuestion, managed: readonly ResourceConfig[]): UnitAnswer {
    const running = runningServer(data)
    const noted = this.#noted.get(data)
    const isSame = running !== undefined && running.pid === noted?.run?.pid
    if (verb === "look") return { state: isSame ? "running" : "stopped" }
    if (managed.some((each) => "data" in each && each.data === data))
      throw new Error(`${data} belongs to the cluster`)
    const files = { settings: join(data, "postgresql.auto.conf"), signal: join(data, "standby.signal") }
    if (verb === "note") {
      this.#noted.delete(data)
      const run = running && runOf(running.pid)
      if (existsSync(join(data, "PG_VERSION")))
        this.#noted.set(data, {
          settings: readOwned(files.settings) ?? "",
          wasStandby: existsSync(files.signal),
          run,
        })
      return { state: run === undefined ? "stopped" : "running" }
    }
    if (noted === undefined) throw new Error(`this agent has not seen a database in ${data}`)
    if (noted.restart !== undefined) {
      if (running?.status === "ready" || running?.status === "standby") return { state: "running" }
      return { state: noted.restart.failure() === undefined ? "changing" : "stopped" }
    }
    const settings = readOwned(files.settings) ?? ""
    if (running !== undefined) return { state: settings === noted.settings ? "running" : "changing" }
    if (noted.wasStandby && !existsSync(files.signal))
      throw new Error("it was a standby, and has been promoted")
    if (!noted.wasStandby && !mayWrite && isManaged(settings))
      throw new Error("it is a standby now, and another node may have later writes")
    const owner = ownerOf(data)
    editOwned(owner, files.settings, () => noted.settings)
    if (!noted.wasStandby) removeOwned(owner, files.signal)
    if (noted.run === undefined) return { state: "stopped" }
    noted.restart = start(data, noted.run)
    return { state: "changing" }
  }
}

function runOf(pid: number): Run {
  return {
    pid,
    words: (readOptional(`/proc/${pid}/cmdline`) ?? "").split("\0").filter((word) => word !== ""),
    unit: /\/(postgres[^/\n]*\.service)$/m.exec(readOptional(`/proc/${pid}/cgroup`) ?? "")?.[1],
  }
}

function start(data: string, { words, unit }: Run): Pick<SpawnedServer, "failure"> {
  if (unit !== undefined) {
    let failure: string | undefined
    // The unit may count as active still, because the agent has replaced its server.
    void systemctl("restart", "--", unit).catch(() => {
      failure = `${unit} does not start`
    })
    return { failure: () => failure }
  }
  const installation = installationOf({ data })
  const log = installation?.log ?? `${data}.log`
  const owner = ownerOf(data)
  provideFile(owner, log)
  // The earlier command line may name the directory by a relative path. The last `-D` wins.
  const command = asOwner(owner, [...withOutput, log, ...words, "-D", data])
  return spawnServer(data, log, command, "")
}
