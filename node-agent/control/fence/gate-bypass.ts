/**
 * Watches for ways in which a service with `proof = "gate"` could act behind a closed gate (SPEC GB). The
 * other nodes would not wait for such a service to stop, so this node does not run it. A network of
 * its own is only reported (SPEC GB8).
 */
import type { ResourceConfig, ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { gatedOf } from "../../../protocol/configuration/kind.ts"
import { shown } from "../../../protocol/units.ts"
import type { Obstacle } from "../../core/step/obstacle.ts"
import { leaseFilePath } from "../../host/files/lease.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"
import { flowtableNames } from "../../host/kernel/flowtables.ts"
import { loadNative } from "../../host/kernel/native.ts"
import type { ProcessMarks } from "../../host/programs/service-processes.ts"
import { markOf } from "../../host/programs/started-processes.ts"
import {
  findSocketUser,
  ofOtherProcesses,
  type SocketUser,
  socketNames,
  ungatedSockets,
} from "../../host/programs/ungated-sockets.ts"
import { type Delegates, delegatesOf } from "../../resources/delegates.ts"
import { kindOf, kinds } from "../../resources/kinds.ts"
import type { ControlEvent } from "../messages.ts"
import { readRecord, recordPath } from "../services/sequence/resource-record.ts"
import { atNextTick } from "../services/ticks.ts"
import { NetworkSearch, unknownSockets } from "./network-search.ts"

/** In ms. */
const checkInterval = 1_000

/**
 * Processes are searched when the node's sockets change. The next check searches again, because a daemon that
 * forks can escape one search. So does one check in this many, because a socket can be passed on.
 */
const checksPerSearch = 60

/** In ms. Longer than a restart of a container engine, and shorter than the pause between two searches. */
const unansweredMax = 45_000

/** What the agent would find after a start, judged by the service's units as they run now (SPEC GB2.4). */
export function expectedBypass(
  service: ServiceConfig,
  all: readonly ResourceConfig[],
): Promise<Obstacle | undefined> {
  // No process has the lease file of this directory, so only units and containers are searched.
  return new GateBypass(service, {
    runtimeDirectory: "/nonexistent",
    emit: () => undefined,
    nodeResources: () => all,
  }).lookOnce()
}

interface BypassOptions {
  readonly runtimeDirectory: string
  readonly emit: (event: ControlEvent) => void
  readonly nodeResources?: () => readonly ResourceConfig[]
}

/** Tests replace these. */
const thisMachine = { ungatedSockets, delegatesOf, atNextTick }

export class GateBypass {
  readonly #machine: typeof thisMachine
  readonly #service: ServiceConfig
  readonly #marks: ProcessMarks
  /** A flowtable takes only forwarded connections, so it does not affect the port of a database. */
  readonly #isForwardable: boolean
  readonly #options: BypassOptions
  /** Kept while the sockets stay the same, so that an idle node with a DHCP client runs no commands. */
  #delegates: (Delegates & { readonly sockets: string }) | undefined
  /** The times of the first and the latest of the searches in a row that got no answer. */
  #unanswered: { readonly first: number; readonly latest: number } | undefined
  /** Outlasts the stop, because another start would open the socket again. */
  #user: SocketUser | undefined
  #networks: NetworkSearch | undefined
  #sockets = ""
  #unchangedChecks = 0
  #cancelNext: (() => void) | undefined
  /** Incremented by `end`, so that the result of a check in progress is dropped. */
  #round = 0
  /** The result of the latest check. In maintenance the service keeps running with it. */
  found: Obstacle | undefined

  constructor(service: ServiceConfig, options: BypassOptions, machine: typeof thisMachine = thisMachine) {
    const programs = service.resources.filter((each) => kindOf(each).endsWith === "node")
    this.#service = service
    this.#options = options
    this.#machine = machine
    this.#isForwardable = !gatedOf(service, kinds).every((gated) => "port" in gated)
    this.#marks = {
      leaseFile: leaseFilePath(options.runtimeDirectory, service.name),
      resources: programs.map(({ name }) => name),
      units: programs.flatMap((each) => kindOf(each).software?.(each).units ?? []),
    }
  }

  async obstacle(): Promise<Obstacle | undefined> {
    if (this.#user === undefined) return this.#isForwardable ? await flowtableObstacle() : undefined
    const { program, socket } = this.#user
    return {
      cause: "ungated-socket",
      detail: `${program} uses ${socketNames[socket]}, which the gate cannot fence`,
    }
  }

  async lookOnce(): Promise<Obstacle | undefined> {
    this.#user = await this.#search()
    return this.obstacle()
  }

  /** Checks the running service now, and then periodically. */
  begin(): void {
    this.end()
    this.#sockets = ""
    if (this.#marks.resources.length > 0)
      this.#networks = new NetworkSearch({
        programs: this.#programs,
        marks: () => ({ ...this.#marks, ...this.#started() }),
        delegates: () => this.#askForDelegates(),
      })
    void this.#check(this.#round)
  }

  end(): void {
    this.#round += 1
    this.#cancelNext?.()
    this.found = undefined
    this.#networks = undefined
    this.#delegates = undefined
    this.#unanswered = undefined
  }

  /** Allows another start, after an operator has changed the program's own configuration. */
  forget(): void {
    this.#user = undefined
    this.#sockets = ""
  }

  async #check(round: number): Promise<void> {
    const user = await this.#search()
    if (round !== this.#round) return
    this.#user = user
    const obstacle = await this.obstacle()
    if (round !== this.#round) return
    const { first = 0, latest = 0 } = this.#unanswered ?? {}
    // Not awaited, because a slow container engine must not delay the search for sockets.
    void this.#networks?.check()
    this.found =
      obstacle ?? this.#networks?.found ?? (latest - first >= unansweredMax ? unknownSockets : undefined)
    this.#cancelNext = this.#machine.atNextTick(checkInterval, () => void this.#check(round))
    if (obstacle === undefined) return
    const { name: service, resources } = this.#service
    const resource = this.#marks.resources[0] ?? resources[0]?.name ?? ""
    this.#options.emit({ kind: "service-died", service, resource, reason: obstacle.detail, obstacle })
  }

  async #search(): Promise<SocketUser | undefined> {
    if (this.#marks.resources.length === 0) return undefined
    const sockets = this.#machine.ungatedSockets()
    const text = JSON.stringify(sockets)
    this.#unchangedChecks = text === this.#sockets ? this.#unchangedChecks + 1 : 0
    this.#sockets = text
    if (this.#unchangedChecks > 0 && this.#unchangedChecks % checksPerSearch !== 1) return this.#user
    const first = this.#unanswered?.first
    const round = this.#round
    this.#unanswered = undefined
    const native = await loadNative()
    // Without the C library there is no gate, and the core stops the service.
    if (native.kind !== "ok") return undefined
    const others = await ofOtherProcesses(sockets)
    if (others === undefined) return undefined
    // This search comes first, because systemd or an engine may be slow to answer.
    const user = await findSocketUser(native.value, others, { ...this.#marks, ...this.#started() })
    if (user !== undefined) return user
    const { units, roots, isComplete } = await this.#delegatesAt(JSON.stringify(others))
    const latest = shown(monotonicNow())
    if (!isComplete && round === this.#round) this.#unanswered = { first: first ?? latest, latest }
    if (roots.length === 0 && units.every((unit) => this.#marks.units.includes(unit))) return undefined
    return await findSocketUser(native.value, others, { ...this.#marks, units, roots })
  }

  #started(): Pick<ProcessMarks, "starts" | "roots"> {
    const started = this.#marks.resources.flatMap(
      (name) =>
        readRecord(recordPath(this.#options.runtimeDirectory, this.#service.name, name)).processes ?? [],
    )
    // The agent may descend from a resource, and has then passed its mark on to other programs.
    const separate = started.filter(({ mark }) => mark !== markOf(process.pid))
    return { starts: separate.map(({ mark }) => mark), roots: separate.flatMap(({ main }) => main) }
  }

  async #delegatesAt(sockets: string): Promise<Delegates> {
    if (this.#delegates?.isComplete && this.#delegates.sockets === sockets) return this.#delegates
    const delegates = await this.#askForDelegates()
    this.#delegates = { ...delegates, sockets }
    return delegates
  }

  #askForDelegates(): Promise<Delegates> {
    const { name, resources } = this.#service
    return this.#machine.delegatesOf(name, this.#programs, this.#options.nodeResources?.() ?? resources)
  }

  get #programs(): readonly ResourceConfig[] {
    return this.#service.resources.filter(({ name }) => this.#marks.resources.includes(name))
  }
}

async function flowtableObstacle(): Promise<Obstacle | undefined> {
  const native = await loadNative()
  const [name] = native.kind === "ok" ? flowtableNames(native.value) : []
  return name === undefined
    ? undefined
    : { cause: "flowtable", detail: `the flowtable ${name} bypasses the gate` }
}
