/**
 * Keeps a drop-in, the *guard*, on each unit of this node's services. With it, systemd skips a start unless
 * the agent has activated the service here (SPEC SU6). The packages' removal scripts know its name too.
 *
 * Its conditions have no `|`, because systemd would combine them with the unit's own triggering conditions.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmdirSync, rmSync } from "node:fs"
import { dirname, join, resolve } from "node:path"
import type { ResourceConfig, ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { elapsed, type ServiceName } from "../../../protocol/units.ts"
import { replaceFile } from "../../host/files/replace.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import { agentUnit, readGroup, unitNames, unitsOf } from "./group.ts"
import { listed, systemctl, type Unit } from "./systemctl.ts"

const fileName = "zz-quorumbeat.conf"
const persistent = "/etc/systemd/system"
/** Used if /etc is read-only. It exists only on a machine that runs systemd. */
export const volatile = "/run/systemd/system"

/** Times in ms until the groups are read again, because an operator may change a unit's members. */
const intervals = { passed: 60_000, failed: 10_000 }

/** For a machine on which no agent will run again. */
export const guardRemoval = `rm -f ${guardPath(persistent, "*")}; systemctl daemon-reload`

export function isGuarded({ DropInPaths }: Unit): boolean {
  return DropInPaths.includes(fileName)
}

export function isGuardedAtBoot({ Id }: Unit): boolean {
  return existsSync(guardPath(persistent, Id))
}

/**
 * Exists from the stop or probe of a resource until its start. Agents delete unknown lease files at startup,
 * so it does not outlast a downgrade.
 */
export function revocationPath(runtimeDirectory: string, service: ServiceName, resource: string): string {
  return resolve(runtimeDirectory, `${service}~${resource}.revoked.lease`)
}

export interface GuardOptions {
  readonly runtimeDirectory: string
  /** The file that exists while the service is activated on this node. */
  readonly activationPath: (service: ServiceName) => string
  /** All resources of this node, including those of clones. */
  readonly resources: () => readonly ResourceConfig[]
  readonly warn: (reason: string) => void
}

export class UnitGuards {
  readonly #options: GuardOptions
  #services: readonly ServiceConfig[] | undefined
  #maintained: readonly string[] = []
  #isReleased = false
  #last: Promise<void> = Promise.resolve()
  #updatedAt = monotonicNow()
  #pending = 0
  /** Unchanged guards are not written again, because a downgrade deletes them while this agent still runs. */
  #applied: string | undefined
  #needsReload = false
  /** The last update may have left a guard that is no longer wanted. */
  #isStale = false
  #problem = ""

  constructor(options: GuardOptions) {
    this.#options = options
  }

  /** Never rejects. */
  configure(services: readonly ServiceConfig[]): Promise<void> {
    this.#services = services.filter(({ resources }) => unitNames(resources).length > 0)
    this.#update()
    return this.#last
  }

  see({ services }: NodeStatus): void {
    const before = this.#maintained
    this.#maintained = services.filter(({ maintenance }) => maintenance).map(({ name }) => name)
    if (this.#services === undefined || (this.#services.length === 0 && this.#problem === "")) return
    const interval = this.#problem === "" ? intervals.passed : intervals.failed
    const isDue = this.#pending === 0 && elapsed(this.#updatedAt, monotonicNow()) >= interval
    if (isDue || before.join() !== this.#maintained.join()) this.#update()
  }

  /** The node leaves the cluster. */
  release(): void {
    this.#isReleased = true
    this.#update()
  }

  /** Whether systemd may still have a guard that the last status or configuration has ended. */
  get isBehind(): boolean {
    return this.#pending > 0 || this.#isStale
  }

  settled(): Promise<void> {
    return this.#last
  }

  #update(): void {
    if (!existsSync(volatile)) return
    this.#pending += 1
    this.#last = this.#last.then(async () => {
      this.#isStale = false
      const [problem = ""] = await this.#apply().catch((cause) => {
        this.#isStale = true
        return [reasonOf(cause)]
      })
      if (problem !== "" && problem !== this.#problem) this.#options.warn(problem)
      this.#problem = problem
      this.#updatedAt = monotonicNow()
      this.#pending -= 1
    })
  }

  /** Returns the problems. */
  async #apply(): Promise<readonly string[]> {
    const problems: string[] = []
    const wanted = await this.#wanted()
    const summary = JSON.stringify(wanted.map(({ unit, text }) => [unit.Id, text]).sort())
    if (summary === this.#applied) return []
    const obsolete = guardsOf(this.#options.runtimeDirectory).filter(
      ({ id }) => !wanted.some(({ unit }) => unit.Id === id),
    )
    if (wanted.length + obsolete.length > 0 && !(await isSystemManager())) return []
    this.#applied = undefined
    for (const { id, path } of obsolete) {
      try {
        removeGuard(path)
        this.#needsReload = true
      } catch (cause) {
        this.#isStale = true
        problems.push(`${id} cannot be started by hand (${reasonOf(cause)})`)
      }
    }
    for (const { unit, text } of wanted)
      await this.#write(persistent, unit, text).catch(async (cause) => {
        problems.push(`nothing keeps ${unit.Id} from starting at boot (${reasonOf(cause)})`)
        await this.#write(volatile, unit, text)
      })
    if (this.#needsReload) await systemctl("daemon-reload")
    this.#needsReload = false
    if (problems.length === 0) this.#applied = summary
    return problems
  }

  async #wanted(): Promise<readonly { readonly unit: Unit; readonly text: string }[]> {
    const all: { unit: Unit; text: string; service: ServiceName }[] = []
    if (!this.#isReleased)
      for (const { name: service, resources } of this.#services ?? [])
        for (const resource of resources) {
          const [name = agentUnit] = unitNames([resource])
          if (name === agentUnit) continue
          const units = unitsOf(await readGroup(systemctl, name, this.#options.resources()))
          const connections = listed(
            units.filter(({ Accept }) => Accept === "yes"),
            "Triggers",
          )
          const text = this.#textOf(service, resource.name)
          for (const unit of units) if (!connections.includes(unit.Id)) all.push({ unit, text, service })
        }
    // The guard of one resource would keep another from starting a unit that they share.
    const isShared = (one: Unit): boolean => all.some(({ unit }) => unit !== one && unit.Id === one.Id)
    return all.filter(({ unit, service }) => !isShared(unit) && !this.#maintained.includes(service))
  }

  #textOf(service: ServiceName, resource: string): string {
    const { runtimeDirectory, activationPath } = this.#options
    return `# Written by Quorumbeat: this unit starts only on the node that runs the service ${service}.
# To start it by hand elsewhere, first put ${service} into maintenance.
[Unit]
ConditionPathExists=${escaped(activationPath(service))}
ConditionPathExists=!${escaped(revocationPath(runtimeDirectory, service, resource))}
`
  }

  async #write(directory: string, unit: Unit, text: string): Promise<void> {
    const path = guardPath(directory, unit.Id)
    if (contentOf(path) !== text) {
      // With `recursive`, Node reports a read-only file system as ENOENT.
      if (!existsSync(dirname(path))) mkdirSync(dirname(path), { mode: 0o755 })
      await replaceFile(path, text, { mode: 0o644, survives: "replacement" })
      this.#needsReload = true
    }
    // An earlier control process may have ended before its reload.
    this.#needsReload ||= unit.LoadState === "loaded" && !isGuarded(unit)
  }
}

/** A user's manager does not read these directories. */
async function isSystemManager(): Promise<boolean> {
  return (await systemctl("show", "--property=UnitPath")).split(/[=\s]/).includes(persistent)
}

/** The guards of another agent on this machine name another runtime directory. */
function guardsOf(runtimeDirectory: string): readonly { readonly id: string; readonly path: string }[] {
  return [persistent, volatile].filter(existsSync).flatMap((directory) =>
    readdirSync(directory)
      .filter((name) => name.endsWith(".d"))
      .map((name) => ({ id: name.slice(0, -2), path: join(directory, name, fileName) }))
      .filter(({ path }) => contentOf(path).includes(`=${escaped(runtimeDirectory)}/`)),
  )
}

function removeGuard(path: string): void {
  rmSync(path)
  if (readdirSync(dirname(path)).length === 0) rmdirSync(dirname(path))
}

function guardPath(directory: string, unit: string): string {
  return join(directory, `${unit}.d`, fileName)
}

function contentOf(path: string): string {
  return existsSync(path) ? readFileSync(path, "utf8") : ""
}

/** systemd.unit(5): `%` begins a specifier. */
function escaped(path: string): string {
  return resolve(path).replaceAll("%", "%%")
}
