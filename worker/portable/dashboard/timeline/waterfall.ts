/** The steps of an episode as the new owners measured them, beside the time that was promised. */
import type { StartStep } from "../../../../protocol/events/start-steps.ts"
import type { Absence } from "./absences.ts"
import type { Episode } from "./episodes.ts"

/** Times are in ms from the beginning of the episode. */
export interface Step {
  readonly kind: StartStep["step"]
  readonly title: string
  readonly detail: string
  readonly from: number
  readonly to: number
  /** Of a start. */
  readonly service?: string | undefined
  readonly node?: string | undefined
}

export interface Bound {
  readonly ms: number
  /**
   * The bound ends when the start begins, so `started` keeps it too. `unknown`: it has passed since the old
   * owner was last heard, but that one may have run the service for a part of the time.
   */
  readonly outcome: "kept" | "started" | "missed" | "unknown"
  /** The service that came closest to its bound, and when its start began. */
  readonly service: string
  readonly beganAt: number
}

export interface Waterfall {
  /** What the time 0 is. */
  readonly since: string
  readonly steps: readonly Step[]
  readonly bound: Bound | undefined
}

const startsMax = 8

/** Undefined if no new owner has recorded its steps. */
export function waterfallOf({ absences, cause }: Episode): Waterfall | undefined {
  const measured = absences
    .filter(({ start, wasStopped }) => (start?.steps.length ?? 0) > 0 && !wasStopped)
    .toSorted((a, b) => beganAt(a) - beganAt(b))
  const [first] = measured
  if (first?.start === undefined) return undefined
  const { loss, steps } = first.start
  const isTimed = (absence: Absence): boolean =>
    absence.precision !== undefined && absence.begin <= beganAt(absence)
  const opening = steps[0]?.at_ms ?? 0
  const zero = isTimed(first) ? Math.min(first.begin, opening) : opening
  const since =
    zero === opening
      ? "the first recorded step"
      : loss?.heard_at_ms !== undefined
        ? `${loss.name} was last heard`
        : cause.kind === "failure"
          ? "the failure was noticed"
          : "the stop began"
  const shared = steps
    .slice(0, -1)
    .map((step, index): Step => {
      const from = (steps[index - 1]?.at_ms ?? zero) - zero
      return { kind: step.step, ...wordsOf(step, first, index === 0), from, to: step.at_ms - zero }
    })
    .filter(({ from, to }) => to > from)
  const starts = measured.map((absence): Step => {
    // Each node's steps count from its own reading of the loss, so clocks that differ do no harm.
    const own = absence.start?.loss?.heard_at_ms ?? zero
    const { service, to: node, end } = absence
    return {
      kind: "running",
      title: `${service} started`,
      detail: `on ${node}`,
      service,
      node,
      from: beganAt(absence) - own,
      to: end - own,
    }
  })
  const slowest = starts.toSorted((a, b) => a.to - b.to).slice(-startsMax)
  return { since, steps: [...shared, ...slowest], bound: boundOf(measured) }
}

function beganAt({ start, end }: Absence): number {
  return start?.steps.find(({ step }) => step === "assigned")?.at_ms ?? end
}

function boundOf(absences: readonly Absence[]): Bound | undefined {
  const bounds = absences.flatMap((absence): Bound[] => {
    const { heard_at_ms: heard, promised_ms: ms } = absence.start?.loss ?? {}
    if (heard === undefined || ms === undefined) return []
    const began = beganAt(absence) - heard
    const late = absence.precision === "exact" ? "missed" : "unknown"
    const outcome = absence.end - heard <= ms ? "kept" : began <= ms ? "started" : late
    return [{ ms, outcome, service: absence.service, beganAt: began }]
  })
  const rank = ({ outcome }: Bound): number => ["missed", "unknown", "started", "kept"].indexOf(outcome)
  return bounds.toSorted((a, b) => rank(a) - rank(b) || a.ms - a.beganAt - (b.ms - b.beganAt))[0]
}

function wordsOf(
  { step, detail }: StartStep,
  absence: Absence,
  isFirst: boolean,
): Pick<Step, "title" | "detail"> {
  const { from = "the old owner", to, start, cause } = absence
  const lost = start?.loss?.name ?? from
  switch (step) {
    case "noticed":
      return {
        title: "Silence noticed",
        detail: noticedWords[detail ?? ""]?.(lost) ?? `${to} learnt of it from another node`,
      }
    case "membership":
      return { title: "New membership", detail: detail === "1" ? `${to} alone` : `${detail} nodes` }
    case "vote":
      return { title: "Witness\u2019s vote", detail: `gives ${to} the quorum` }
    case "ticket":
      return { title: "Ticket granted", detail: `${detail} is free and gets a majority` }
    case "leases":
      return { title: "Old lease ended", detail: `${lost} has no right to act any more` }
    case "fenced":
      return { title: `${lost} fenced`, detail: detail ?? "" }
    default:
      if (!isFirst) return { title: "Cleared to start", detail: "safety margin and assignment" }
      if (start?.loss?.heard_at_ms !== undefined)
        return { title: "Waiting", detail: `${to} did not see these steps` }
      return cause.kind === "command" || cause.kind === "shutdown" || cause.kind === "placement"
        ? { title: "Stopped and handed over", detail: from === to ? `on ${to}` : `from ${from} to ${to}` }
        : { title: "Stopped and waiting", detail: `until ${to} was cleared to start` }
  }
}

const noticedWords: Readonly<Record<string, (lost: string) => string>> = {
  "": (site) => `no heartbeat from ${site}`,
  "successor-silent": (node) => `${node} did not acknowledge the token`,
  "predecessor-silent": (node) => `${node} did not pass the token on`,
  "token-lost": () => "the token did not return",
}
