/** The CPU time that a seed charges for steps. It always leaves room for the idle ring, so services must recover. */
import { createRandom, draw } from "../../../node-agent/core/step/random.ts"
import type { CpuCost } from "../../../node-agent/simulation/processors.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"

/** In ms. With 0.45, a hop takes as long as between real agents. `fast` requires faster machines than that. */
const stepTimes = { usual: [0, 0.05, 0.2, 0.45], fast: [0, 0.05, 0.1] } as const

/** The cost has its own random numbers, so the seed draws the same cluster without it. */
export function drawCost(seed: number, { profile, nodes }: ClusterConfig): CpuCost | undefined {
  const random = createRandom(Math.imul(seed, 0x846ca68b) ^ 0x428a2f98)
  const times = profile === "fast" ? stepTimes.fast : stepTimes.usual
  const step = times[Math.floor(draw(random) * times.length)] ?? 0
  if (step === 0) return undefined
  // In half of the runs, up to six agents share each core.
  return draw(random) < 0.5 ? { step } : { step, cores: Math.ceil(nodes.length / 6) }
}
