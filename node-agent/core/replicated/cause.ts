/**
 * Causes that a member reports and that affect where a service may run.
 *
 * A member sends a code and a sentence. Version 0.1.0 has no codes and understands only four sentences. So
 * each newer code is sent with one of those four, and `detail` carries the text for operators.
 */
import { type ExpectedObstacle, type Inability, inabilities, type Obstacle } from "../step/obstacle.ts"

/**
 * - `found-active`: the member stops a service that it never started.
 * - `probe-failed`: it stops the service as a precaution, and has seen nothing of it running.
 * - `left-alone`: in maintenance, its monitors contradict the phase that it reports.
 */
const findings = ["found-active", "probe-failed", "left-alone"] as const

export type Cause = Inability | (typeof findings)[number]

const causes: readonly Cause[] = [...inabilities, ...findings]

/** No sentence may change, because members of version 0.1.0 compare them. */
const sentences = new Map<Cause, string>([
  ["no-control", "nobody to start it"],
  ["no-gate", "no gate here"],
  ["no-watchdog", "watchdog not armed"],
  ["found-active", "found active, nobody here started it"],
])

/** The sentence that goes with the code, and makes members of version 0.1.0 act as if they knew the code. */
export function sentenceOf(cause: Cause): string {
  return sentences.get(cause) ?? "nobody to start it"
}

export function isInability(cause: Cause | undefined): cause is Inability {
  return cause !== undefined && !findings.some((each) => each === cause)
}

/** The cause that a member reported, by code or else by sentence. Undefined if placement is unaffected. */
export function causeOf(reported: { readonly reason: string; readonly cause?: unknown }): Cause | undefined {
  return (
    causes.find((cause) => cause === reported.cause) ??
    causes.find((cause) => sentences.get(cause) === reported.reason)
  )
}

/** The obstacle to running a service that a member reported; undefined if there is none. */
export function obstacleIn(reported: {
  readonly cause?: Cause | undefined
  readonly detail?: string | undefined
}): Obstacle | undefined {
  const { cause, detail } = reported
  return isInability(cause) ? { cause, detail: detail ?? sentenceOf(cause) } : undefined
}

/** The obstacle that a member has met, or else the one that it is certain to meet (SPEC S31). */
export function expectedObstacleIn(
  reported: Parameters<typeof obstacleIn>[0] & { readonly expected?: ExpectedObstacle | undefined },
): Obstacle | undefined {
  return obstacleIn(reported) ?? (reported.expected?.isUncertain === true ? undefined : reported.expected)
}

/** The problem with which a member runs a service (SPEC G8.9). */
export function impairmentIn({
  expected,
}: {
  readonly expected?: ExpectedObstacle | undefined
}): Obstacle | undefined {
  return expected?.isImpairment === true ? { cause: expected.cause, detail: expected.detail } : undefined
}
