/** The progress of a configuration change, for the status (SPEC LC23, LC24). */
import { elapsed, type Instant } from "../../../protocol/units.ts"
import { isRegistered } from "./change.ts"
import { takesHolds } from "./holds.ts"
import { whyWitnessIsNeeded } from "./lost-witness.ts"
import { isChangeProved } from "./preconditions.ts"
import { nextSettling } from "./spread.ts"
import type { ChangeState } from "./state.ts"

/** Older agents send none of this. */
export interface ChangeProgress {
  /** All members stop and start services for a change automatically. */
  readonly stops_services?: boolean
  /** The version that is about to become active, and the services that are stopped for it. */
  readonly changing?: { readonly version: number; readonly services: readonly string[] } | undefined
  /** What a stored proposal waits for, with advice. */
  readonly waits_for?: string | undefined
  /** The active version is one step of a change. `site` orders the next. `adds` cannot run meanwhile. */
  readonly unfinished?:
    | { readonly last_version: number; readonly site: string; readonly adds?: readonly string[] | undefined }
    | undefined
  /** Failovers still wait for longer, earlier timings. Without `ends_in_ms`, until the next live change. */
  readonly old_timings?: { readonly ends_in_ms: number | undefined } | undefined
  /** The timings have just changed, and cannot change again yet (SPEC LC2.4). Left out otherwise. */
  readonly settling?: true
}

export function changeProgress(node: ChangeState, now: Instant = node.steppedAt): ChangeProgress {
  const { request, prepared, settledAt } = node.configuration
  const { nextStep } = node.config
  const holds = node.view?.holds?.filter((hold) => hold.version > node.config.version) ?? []
  const version = prepared?.config.version ?? request?.version ?? holds[0]?.version
  const services = [...new Set(holds.map(({ service }) => service))]
  return {
    stops_services: takesHolds(node),
    changing: version === undefined ? undefined : { version, services },
    waits_for: waitsFor(node),
    unfinished: nextStep && { last_version: nextStep.lastVersion, site: nextStep.site, adds: nextStep.adds },
    old_timings: oldTimings(node, now),
    ...(settledAt !== undefined && settledAt > now && { settling: true }),
  }
}

function oldTimings(node: ChangeState, now: Instant): ChangeProgress["old_timings"] {
  const { timings, sites } = node.config
  const { longest, adopting } = node.configuration
  const hasOldVotes = sites.length > 1 && longest.mandateTtl > timings.mandateTtl
  if (adopting !== undefined || !(hasOldVotes || longest.lease > timings.lease)) return undefined
  const end = nextSettling(node)
  return { ends_in_ms: end === undefined ? undefined : Math.max(0, Math.ceil(elapsed(now, end))) }
}

export function waitsFor(node: ChangeState): string | undefined {
  const { view } = node
  const { prepared } = node.configuration
  if (prepared === undefined) return undefined
  if (view?.proposed === undefined) return "a membership with quorum under both versions"
  if (!isChangeProved(node, view, prepared))
    return "the services that it changes, or that a removed node may run, to be confirmed stopped"
  if (isRegistered(node, prepared)) return undefined
  const otherwise = whyWitnessIsNeeded(node, view) ?? "the nodes continue without it within a minute"
  return `the witness to register it. If the witness does not answer, ${otherwise}`
}
