/** The configuration data in the durable record (SPEC LC7). */
import type { Instant } from "../../../protocol/units.ts"
import { oldTerms } from "../step/service-terms.ts"
import { oldVotes } from "../step/site-votes.ts"
import { longestBefore, nodeIn, releasedBefore, type StepOptions } from "../step/start.ts"
import { settlingEnd } from "./spread.ts"
import type { ConfigurationState } from "./state.ts"

export function startConfiguration(
  { config, document, self, durable, readConfiguration }: StepOptions,
  now: Instant,
): ConfigurationState {
  const stored = durable?.configuration
  const { lease, mandateTtl, voiceTtl } = config.timings
  const prepared = stored?.prepared ?? undefined
  const read = prepared === undefined ? undefined : readConfiguration?.(prepared.document)
  // The file may have overtaken the proposal while the agent was down.
  const isOpen = prepared !== undefined && read !== undefined && read.version > config.version
  const longest = longestBefore(config, durable)
  const isSettling =
    longest.lease > lease || longest.mandateTtl > mandateTtl || (longest.voiceTtl ?? 0) > voiceTtl
  return {
    document: stored?.document ?? undefined,
    prepared: isOpen ? { ...prepared, config: read } : undefined,
    adopting: undefined,
    incoming: undefined,
    arriving: new Map(),
    longest,
    formerVotes: oldVotes(config, nodeIn(config, self).site, durable),
    formerTerms: oldTerms(config, durable),
    removedTerms: stored?.removedTerms ?? [],
    released: releasedBefore(config, durable),
    isAgreed: false,
    fileDocument: document,
    witnessSince: stored?.witnessSince,
    agreed: stored?.agreed,
    taking: undefined,
    fileDifferences: [],
    settledAt: isSettling ? settlingEnd({ config, configuration: { longest } }, now) : undefined,
    request: undefined,
    registered: undefined,
  }
}
