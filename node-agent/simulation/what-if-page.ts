/** Runs the simulator in a web worker, so that the page stays responsive. */

import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import type { SimulatedService, Trial } from "../../worker/portable/dashboard/diagram/simulated.ts"
import { NeverActive, type ServiceOutcome, whatIf } from "./what-if.ts"
import { duration, nodeName, outcomeWords, readPart } from "./what-if-words.ts"

/** The global scope of a web worker. The agent's code is compiled without the browser's types. */
declare const self: {
  addEventListener(type: "message", listener: (event: { readonly data: Question }) => void): void
  postMessage(result: NonNullable<Trial["result"]>): void
}

interface Question {
  readonly configuration: ClusterConfig
  readonly down: readonly string[]
}

/** The same as those of `quorumbeat simulate --down`. */
const options = { isSimultaneous: true, seed: 1, wanDelay: 10, witnessDelay: 15 }

// One try gives a first answer quickly. If nothing fails, it is also the last.
self.addEventListener("message", ({ data }) => {
  const first = resultOf(data, 1)
  self.postMessage(first)
  if ("fates" in first && !first.isFinal) self.postMessage(resultOf(data, undefined))
})

function resultOf(
  { configuration: config, down }: Question,
  tries: number | undefined,
): NonNullable<Trial["result"]> {
  const parts = down.flatMap((word) => readPart(config, word) ?? [])
  if (parts.length < down.length) return { error: "The cluster no longer has all selected parts." }
  if (config.services.every(({ mode }) => mode === "manual"))
    return { error: "The cluster has no service in automatic mode." }
  try {
    const { services, worstTry, violations } = whatIf(config, parts, { ...options, tries })
    if (violations.length > 0) return { error: `A safety rule was violated: ${violations[0]}` }
    return {
      isFinal: tries === undefined || down.length === 0,
      fates: services.map((each) => simulatedServiceOf(config, each)),
      drawn: worstTry.services.map((each) => simulatedServiceOf(config, each)),
      survivors: worstTry.survivors,
    }
  } catch (cause) {
    if (cause instanceof NeverActive) return { error: `With this configuration, ${cause.message}.` }
    throw cause
  }
}

function simulatedServiceOf(config: ClusterConfig, outcome: ServiceOutcome): SimulatedService {
  const { service, before, after, longest, stoppedAfter, why } = outcome
  const [from, to] = [before, after].map(([id]) => (id === undefined ? undefined : nodeName(config, id)))
  const time = duration(stoppedAfter ?? longest)
  return { service, kind: kindOf(outcome), from, to, time, why, printed: outcomeWords(config, outcome) }
}

function kindOf({
  before: [from],
  after: [to],
  longest,
  isBlocked,
}: ServiceOutcome): SimulatedService["kind"] {
  if (to === undefined) return from === undefined ? "idle" : isBlocked ? "blocked" : "stops"
  if (to !== from) return "moves"
  return longest > 0 ? "pauses" : "stays"
}
