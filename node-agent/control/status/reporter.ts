/**
 * The real-time side of the status: decides when the control process gets the node's state, and sends it.
 *
 * The state goes out shortly after a change, when a client asks, and with each beat of the housekeeping. An
 * idle node skips most beats (`rest.ts`). It only confirms that its last report still holds.
 */
import { after, earliest, elapsed, type Instant, instant, millis } from "../../../protocol/units.ts"
import type { NodeState } from "../../core/state.ts"
import type { NodeEffect } from "../../core/step/effects.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"
import type { HostStatus } from "../../status/report/host-status.ts"
import type { ControlLink } from "../link.ts"
import { isSameRest, type Rest, restOf } from "./rest.ts"
import { encodeChanges, type Parts, replacedParts } from "./state-copy.ts"

export interface ReporterOptions {
  readonly node: NodeState
  readonly control: Pick<ControlLink, "starts" | "reportState">
  readonly host: () => HostStatus
  /** The histogram of round trips needs a status with every beat. */
  readonly hasMetrics: boolean
  /** Called for each report, even if no control process takes it. */
  readonly reported: (now: Instant) => void
}

/** Maximum delay between a change and its report, and minimum time between two requested reports. */
export const statusDelay = millis(200)
/** An idle node reports this often, so that the first status of a failover does not run uncompiled code. */
const restMax = millis(10_000)

export class StatusReporter {
  readonly #options: ReporterOptions
  /** What the control process with the number `start` has received. */
  #sent: { readonly start: number; readonly parts: Parts } | undefined
  /** Undefined unless the last report was of a node at rest, and has been sent. */
  #rest: Rest | undefined
  #reportedAt = instant(Number.NEGATIVE_INFINITY)
  #hasSkipped = false
  /** When the next report is due, apart from the beats. */
  due: Instant | undefined

  constructor(options: ReporterOptions) {
    this.#options = options
  }

  /** Schedules a report if the effects of a step change the status. */
  noteEffects(effects: readonly NodeEffect[], at: Instant): void {
    if (effects.some(isShown)) this.due ??= after(at, statusDelay)
  }

  /** Schedules a report for a client. */
  want(now: Instant): void {
    const allowed = after(this.#reportedAt, statusDelay)
    this.due = earliest(this.due, allowed > now ? allowed : now)
  }

  /**
   * Call before an effect goes to the control process. Posts and answers contain measurements, which a
   * resting node has not reported lately. After a change they go out first, because a failover may need them.
   */
  beforeEffect({ kind }: Pick<NodeEffect, "kind">, now: () => Instant): void {
    const showsStatus = kind === "post-summary" || kind === "answer-question"
    if (showsStatus && this.#hasSkipped && this.#isUnchanged(now())) this.report(now())
  }

  /** Reports, unless the last report still holds. */
  beat(now: Instant): "reported" | "unchanged" {
    if (!this.#options.hasMetrics && elapsed(this.#reportedAt, now) < restMax && this.#isUnchanged(now)) {
      this.#hasSkipped = true
      return "unchanged"
    }
    this.report(now)
    return "reported"
  }

  report(now: Instant): void {
    const { node, control, host, reported } = this.#options
    this.due = undefined
    this.#reportedAt = now
    this.#hasSkipped = false
    const start = control.starts
    const parts = replacedParts(node)
    const before = this.#sent?.start === start ? this.#sent.parts : undefined
    // The ages in the status are counted from now, however long it takes to send and build.
    const at = monotonicNow()
    const isSent = control.reportState(() => ({
      kind: "state",
      at,
      now,
      changes: encodeChanges(node, parts, before),
      host: host(),
    }))
    if (isSent) this.#sent = { start, parts }
    else this.due = after(now, statusDelay)
    this.#rest = isSent ? restOf(node, now) : undefined
    reported(now)
  }

  #isUnchanged(now: Instant): boolean {
    const { node, control } = this.#options
    if (this.#rest === undefined || this.due !== undefined || this.#sent?.start !== control.starts)
      return false
    const rest = restOf(node, now)
    if (rest === undefined || !isSameRest(this.#rest, rest)) return false
    // The next comparison then finds more parts that are the same object.
    this.#rest = rest
    return true
  }
}

/** All other effects are routine ring traffic. */
function isShown(effect: NodeEffect): boolean {
  return effect.kind === "log" || effect.kind === "start-service" || effect.kind === "stop-service"
}
