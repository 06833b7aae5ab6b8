/** The configuration data in the durable record (SPEC LC7). */
import type { Instant } from "../../../protocol/units.ts"
import { oldTerms } from "../step/service-terms.ts"
import { oldVotes } from "../step/site-votes.ts"
import { longestBefore, nodeIn, type StepOptions } from "../step/start.ts"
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
  const longest = longestBefore(config, durable)
  const isSettling =
    longest.lease > lease || longest.mandateTtl > mandateTtl || (longest.voiceTtl ?? 0) > voiceTtl
  return {
    document: stored?.document ?? undefined,
    prepared: prepared === undefined || read === undefined ? undefined : { ...prepared, config: read },
    adopting: undefined,
    incoming: undefined,
    arriving: new Map(),
    longest,
    formerVotes: oldVotes(config, nodeIn(config, self).site, durable),
    formerTerms: oldTerms(config, durable),
    removedTerms: stored?.removedTerms ?? [],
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
