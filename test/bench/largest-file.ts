/**
 * CPU time that the real-time process spends on the largest valid configurations, for the first call
 * and for the fastest of five: `node test/bench/largest-file.ts [NODES]`.
 */
import { inlineToml, largestConfig, relations } from "../support/largest-config.ts"
import { realTimeWork } from "../unit/core/largest-work.ts"

const nodes = process.argv[2] === undefined ? undefined : Number(process.argv[2])
for (const relation of relations) {
  console.log(`${relation}: ${inlineToml(largestConfig(relation, 1, nodes)).length} characters`)
  for (const [what, work] of Object.entries(realTimeWork(relation, nodes))) {
    const times = Array.from({ length: 5 }, () => {
      const before = process.threadCpuUsage()
      work()
      const { user, system } = process.threadCpuUsage(before)
      return (user + system) / 1_000
    })
    console.log(`  ${what.padEnd(28)} ${times[0]?.toFixed(1)} ms, then ${Math.min(...times).toFixed(1)} ms`)
  }
}
