/**
 * The host's periodic work, about once a second: supervise the control process, sample the machine's health
 * and report the status. It runs as one batch when the loop is awake anyway, or at most `beatTimeout` late.
 */
import { after, earliest, type Instant, millis } from "../../protocol/units.ts"
import type { ControlLink } from "../control/link.ts"
import type { HealthSample } from "../control/messages.ts"
import { StatusReporter } from "../control/status/reporter.ts"
import type { NodeState } from "../core/state.ts"
import type { NodeEvent } from "../core/step/events.ts"
import { monotonicNow, type RightsClock, wallNow } from "../host/kernel/clock.ts"
import type { Gate } from "../host/kernel/gate/gate.ts"
import type { RealtimeReport } from "../host/kernel/realtime.ts"
import type { ServiceManager } from "../host/kernel/service-manager.ts"
import type { Watchdog } from "../host/watchdog/watchdog.ts"
import type { HostStatus } from "../status/report/host-status.ts"
import type { Links } from "./links.ts"
import { RateWatch } from "./rate-watch.ts"
import type { Housekeeping, RunLoop } from "./run-loop.ts"

export interface HousekeeperOptions {
  readonly node: NodeState
  readonly clock: RightsClock
  readonly control: ControlLink
  readonly links: Links
  readonly gate: Gate
  readonly watchdog: Watchdog
  readonly realtime: RealtimeReport
  readonly serviceManager: ServiceManager
  readonly hasMetrics: boolean
  /** Further checks to run about once a second. */
  readonly checks: readonly (() => void)[]
  /** A function, because the loop is created after the housekeeper that it runs. */
  readonly loop: () => RunLoop
  readonly deliver: (event: NodeEvent) => void
}

const beatInterval = millis(1_000)
const beatSlack = millis(100)

export class Housekeeper implements Housekeeping {
  readonly status: StatusReporter
  /** The last sample from the control process. */
  #health: Omit<HealthSample, "clockAsked"> = {
    cpuLoadPercent: 0,
    memoryPressurePercent: 0,
    clockDeviationMicros: 0,
    clockSource: "none",
  }
  readonly #rate = new RateWatch()
  readonly #options: HousekeeperOptions
  #nextBeat: Instant
  #latenessWorst = 0
  #latenessLast = 0

  constructor(options: HousekeeperOptions) {
    this.#options = options
    this.#nextBeat = options.clock.now()
    const { node, control, serviceManager, hasMetrics } = options
    this.status = new StatusReporter({
      node,
      control,
      hasMetrics,
      host: () => this.#hostStatus(),
      reported: (now) => serviceManager.see(node, now, control.isConnected),
    })
  }

  from(): Instant {
    return earliest(this.#nextBeat, this.status.due) ?? this.#nextBeat
  }

  next(): Instant {
    return earliest(after(this.#nextBeat, beatSlack), this.status.due) ?? this.#nextBeat
  }

  run(now: Instant): void {
    if (now >= this.#nextBeat) {
      this.#nextBeat = after(now, beatInterval)
      this.#sampleHealth()
      const isUnchanged = this.status.beat(now) === "unchanged"
      // The ping follows the report directly, so that the control process wakes up once for both.
      this.#options.control.supervise(now, isUnchanged ? monotonicNow() : undefined)
    } else if (this.status.due !== undefined && now >= this.status.due) this.status.report(now)
  }

  /** Records a sample from the control process. */
  noteHealth({ clockAsked, ...health }: HealthSample): void {
    this.#health = health
    if (clockAsked === undefined || (health.clockSource !== "ntp" && health.clockSource !== "ptp")) return
    const { wall, monotonic } = clockAsked
    const at = this.#options.clock.rawAt(monotonic)
    this.#rate.note({ at, wall, deviation: health.clockDeviationMicros / 1000 })
  }

  /** Called after the machine resumes from suspend. */
  noteSuspend(): void {
    this.#rate.restart()
  }

  /** A client wants a new status. */
  wantStatus(now: Instant): void {
    this.status.want(now)
    this.#options.loop().wake()
  }

  #sampleHealth(): void {
    const { checks, loop, clock, links, deliver } = this.#options
    for (const check of checks) check()
    const lateness = loop().takeWorstLateness()
    this.#latenessLast = lateness
    this.#latenessWorst = Math.max(this.#latenessWorst, lateness)
    const clocks = { slowdownPpm: clock.compare(), errorPpm: this.#rate.errorPpm }
    const unfitLinks = links.spares.check()
    deliver({ kind: "health-sampled", ...this.#health, lateness, wall: wallNow(), clocks, unfitLinks })
  }

  #hostStatus(): HostStatus {
    const { clock, control, links, gate, watchdog, realtime, loop } = this.#options
    const { sendErrors, oversized, foreign, shed, reopened } = links.udp.counters
    return {
      pid: process.pid,
      scheduling: realtime.got,
      realtime: realtime.items,
      tick_ms: realtime.tick ?? null,
      lateness_worst_ms: rounded(this.#latenessWorst),
      lateness_ms: rounded(this.#latenessLast),
      clock: { rights: clock.source, adjustment_ppm: clock.adjustment },
      wake_ups: loop().wakeUps,
      send_errors: sendErrors + links.spares.sendErrors,
      oversized_datagrams: oversized,
      foreign_datagrams: foreign,
      foreign_senders: links.udp.foreignSenders,
      shed_datagrams: shed,
      links_reopened: reopened,
      sockets: links.udp.sockets,
      spare_links: links.spares.reports,
      watchdog: watchdog.report,
      dropped_lines: control.droppedLines,
      control_starts: control.starts,
      gate: gate.state,
    }
  }
}

function rounded(value: number): number {
  return Math.round(value * 10) / 10
}
