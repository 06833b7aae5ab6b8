/** Runs the simulator in a web worker, so that the page stays responsive. */
import { NeverActive, whatIf } from "../../../node-agent/simulation/what-if.ts"
import { outcomeWords, readPart } from "../../../node-agent/simulation/what-if-words.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import type { WhatIfAnswer } from "../pages/what-if.ts"

interface Question {
  readonly configuration: ClusterConfig
  readonly down: readonly string[]
}

/** The same defaults as `quorumbeat simulate`. */
const options = { tries: undefined, seed: 1, wanDelay: 10, witnessDelay: 15 }

self.addEventListener("message", ({ data }: MessageEvent<Question>) => self.postMessage(answerTo(data)))

function answerTo({ configuration, down }: Question): WhatIfAnswer {
  const parts = down.flatMap((word) => readPart(configuration, word) ?? [])
  try {
    const { services, violations } = whatIf(configuration, parts, options)
    if (violations.length > 0)
      return { kind: "failed", reason: `A safety rule was violated: ${violations[0]}` }
    const rows = services.map((outcome) => {
      const [active, without] = outcomeWords(configuration, outcome)
      return { service: outcome.service, outcome: active, without }
    })
    return { kind: "done", rows }
  } catch (cause) {
    if (cause instanceof NeverActive) return { kind: "failed", reason: cause.message }
    throw cause
  }
}
