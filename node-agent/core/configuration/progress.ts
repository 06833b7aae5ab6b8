/** The progress of a configuration change, for the status (SPEC LC23, LC24). */
import { isChangeProved, isRegistered } from "./change.ts"
import { takesHolds } from "./holds.ts"
import { whyWitnessIsNeeded } from "./lost-witness.ts"
import type { ChangeState } from "./state.ts"

/** Older agents send none of this. */
export interface ChangeProgress {
  /** All members stop and start services for a change automatically. */
  readonly stops_services?: boolean
  /** The version that is about to become active, and the services that are stopped for it. */
  readonly changing?: { readonly version: number; readonly services: readonly string[] } | undefined
  /** What a stored proposal waits for, with advice. */
  readonly waits_for?: string | undefined
  /** The active version is one step of a change. `site` orders the next step. */
  readonly unfinished?: { readonly last_version: number; readonly site: string } | undefined
}

export function changeProgress(node: ChangeState): ChangeProgress {
  const { request, prepared } = node.configuration
  const { nextStep } = node.config
  const holds = node.view?.holds?.filter((hold) => hold.version > node.config.version) ?? []
  const version = prepared?.config.version ?? request?.version ?? holds[0]?.version
  const services = [...new Set(holds.map(({ service }) => service))]
  return {
    stops_services: takesHolds(node),
    changing: version === undefined ? undefined : { version, services },
    waits_for: waitsFor(node),
    unfinished: nextStep && { last_version: nextStep.lastVersion, site: nextStep.site },
  }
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
