/**
 * Makes a shutdown of the machine a switchover (SPEC SU9). systemd would stop units and unmount file systems
 * while the agent is still handing their services over. A transient unit, the *barrier*, is ordered after
 * them, and its stop lasts until the agent has exited.
 *
 * Ordering the agent itself after them would block its stops in `systemctl stop quorumbeat` too, and would
 * make a cycle with any unit that has `After=multi-user.target`.
 */
import { basename, dirname, join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import type { ClusterConfig, ResourceConfig } from "../../../protocol/configuration/cluster.ts"
import { viewOf } from "../../../protocol/configuration/scope.ts"
import { elapsed, millis, type NodeId } from "../../../protocol/units.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"
import { readOptional } from "../../host/kernel/optional-files.ts"
import { ask, outputOf } from "../../host/programs/query.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import { failureOf } from "../resource.ts"
import { controlGroups, processesOf } from "./control-group.ts"
import { agentUnit, pulledInBy, readGroup, unitNames, unitsOf } from "./group.ts"
import { listed, showUnits, systemctl, systemctlPath, type Unit } from "./systemctl.ts"

const barrier = "quorumbeat-shutdown.service"
const unordered = "--job-mode=ignore-dependencies"

/** Units that are ordered after the agent get 10 s to stop, because they may be waiting for the barrier. */
const stopAgent = `timeout 10 systemctl stop ${agentUnit} || systemctl stop ${unordered} ${agentUnit}`

const settings = [
  "Description=Handover of Quorumbeat's services at shutdown",
  "Type=oneshot",
  "RemainAfterExit=yes",
  "IgnoreOnIsolate=yes",
  "TimeoutStopSec=infinity",
  // No semicolon: systemd 252 escapes it in a transient unit's file, and `daemon-reload` keeps the backslash.
  `ExecStop=/bin/sh -c "! systemctl is-system-running | grep -q stopping || ${stopAgent}"`,
]

/** Resources of any kind may need these without naming them. */
const daemons = ["dbus.service", "docker.service", "containerd.service"]
const fileSystems = ["local-fs.target", "remote-fs.target"]

/** Times in ms until the units are read again. */
const intervals = { passed: 300_000, failed: 10_000 }
/** Time in ms between two searches for waiting stops, while the agent exits. */
const releasePoll = 100

export class ShutdownOrder {
  readonly #self: NodeId
  readonly #warn: (reason: string) => void
  readonly #isUnit = readOptional("/proc/self/cgroup")?.includes(`/system.slice/${agentUnit}\n`) === true
  #resources: readonly ResourceConfig[] = []
  #applied: string | undefined
  #problem: string | undefined
  #updatedAt = monotonicNow()
  #last: Promise<void> = Promise.resolve()
  #releasing: Promise<void> | undefined
  #isClosed = false

  constructor(config: ClusterConfig, self: NodeId, warn: (reason: string) => void) {
    this.#self = self
    this.#warn = warn
    this.configure(config)
  }

  configure(config: ClusterConfig): void {
    const { services, clones } = viewOf(config, this.#self)
    this.#resources = [...services, ...clones].flatMap(({ resources }) => resources)
    this.#update()
  }

  see({ membership }: NodeStatus): void {
    const interval = this.#problem === undefined ? intervals.passed : intervals.failed
    if (membership === "leaving") this.leave()
    else if (elapsed(this.#updatedAt, monotonicNow()) >= interval) this.#update()
  }

  /** From now on, the stops of resources pass the barrier. */
  leave(): void {
    if (this.#isUnit) this.#releasing ??= this.#release()
  }

  /** Call after the last stop. The next agent may be an older one, whose stops would not pass the barrier. */
  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.all([this.#last, this.#releasing])
    if (this.#isUnit) await removeBarrier()
  }

  #update(): void {
    if (!this.#isUnit || this.#releasing !== undefined) return
    this.#updatedAt = monotonicNow()
    this.#last = this.#last.then(async () => {
      const problem = await failureOf(this.#apply())
      if (problem !== undefined && problem !== this.#problem)
        this.#warn(`a shutdown may stop resources before their handover: ${problem}`)
      this.#problem = problem
    })
  }

  async #apply(): Promise<void> {
    const after = (await neededUnits(this.#resources)).join(" ")
    const [present] = await showUnits(systemctl, [barrier])
    if ((after === this.#applied && present?.ActiveState === "active") || (await isShuttingDown())) return
    if (present?.LoadState === "loaded") await systemctl("stop", barrier)
    const program = [
      join(dirname(systemctlPath), "systemd-run"),
      "--no-block",
      "--collect",
      `--unit=${barrier}`,
      ...[...settings, `After=${after.replaceAll("\\", "\\\\")}`].map((each) => `--property=${each}`),
      "/bin/true",
    ]
    outputOf(await ask({ program, timeLimit: millis(12_000) }))
    // The start would wait for those of the units that are starting.
    await systemctl("start", unordered, barrier)
    this.#applied = after
  }

  async #release(): Promise<void> {
    const pass = async (names: readonly string[]): Promise<void> => {
      const next = names.length > 0 && (await isShuttingDown()) ? await nextToStop(names) : []
      if (next.length > 0) await systemctl("stop", "--no-block", unordered, "--", ...next)
    }
    // A failed attempt is repeated, and the stop has its own timeout.
    for (; !this.#isClosed; await sleep(releasePoll)) await failureOf(pass(awaitedStops()))
  }
}

/** Never rejects, because there may be no barrier. */
export async function removeBarrier(): Promise<void> {
  await failureOf(systemctl("stop", "--no-block", barrier))
}

async function neededUnits(resources: readonly ResourceConfig[]): Promise<readonly string[]> {
  // These targets pull in a mount with `nofail`, but are not ordered after it.
  const units = [...(await showUnits(systemctl, fileSystems))]
  for (const name of unitNames(resources)) units.push(...unitsOf(await readGroup(systemctl, name, resources)))
  // The unit that started a server before the agent took it over would also stop it.
  const servers = await systemctl("list-units", "--plain", "--no-legend", "postgresql*.service")
  const names = [
    ...daemons,
    ...units.map(({ Id }) => Id),
    ...pulledInBy(units),
    ...(servers.match(/^\S+/gm) ?? []),
  ]
  return [...new Set(names)].filter((name) => name !== agentUnit).sort()
}

async function isShuttingDown(): Promise<boolean> {
  return (await systemctl("show", "--property=SystemState")).includes("=stopping")
}

/** The units in each `systemctl stop` that a resource is running. Scripts and OCF agents call it too. */
function awaitedStops(): readonly string[] {
  const agent = { ControlGroup: "", Slice: "system.slice", Id: agentUnit }
  return processesOf(agent, controlGroups).flatMap((pid) => {
    const words = readOptional(`/proc/${pid}/cmdline`)?.split("\0") ?? []
    const [program = "", verb, ...names] = words.filter((word) => /^[^-]/.test(word))
    return basename(program) === "systemctl" && verb === "stop" ? names : []
  })
}

/** The units that a stop of `names` would be stopping now, if no shutdown had queued other jobs. */
async function nextToStop(names: readonly string[]): Promise<readonly string[]> {
  const units: Unit[] = []
  const seen = [agentUnit, barrier]
  for (let more = names; more.length > 0;) {
    const unseen = more.filter((name) => !seen.includes(name))
    seen.push(...unseen)
    const shown = await showUnits(systemctl, unseen)
    units.push(...shown)
    more = listed(shown, "RequiredBy", "BoundBy", "ConsistsOf")
  }
  const queued = units.filter(({ Job }) => Number(Job) > 0)
  const later = listed(queued, "After")
  return queued.flatMap(({ Id, ActiveState }) =>
    later.includes(Id) || ActiveState === "deactivating" ? [] : Id,
  )
}
