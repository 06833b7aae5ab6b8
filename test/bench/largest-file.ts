/** CPU time that the real-time process spends on the largest valid configurations. */
import { inlineToml, largestConfig, relations } from "../support/largest-config.ts"
import { realTimeWork } from "../unit/core/largest-work.ts"
import type { Bench, Section } from "./section.ts"

export const largestFile: Section = {
  name: "large-file",
  title: "the largest valid files: CPU time of the real-time process, for the first call and the fastest one",
  repeats: 5,
  measure,
}

async function measure({ repeats, say }: Bench): Promise<void> {
  for (const relation of relations) {
    say(`  ${relation}: ${inlineToml(largestConfig(relation)).length} characters`)
    for (const [what, work] of Object.entries(realTimeWork(relation))) {
      const times = Array.from({ length: repeats }, () => {
        const before = process.threadCpuUsage()
        work()
        const { user, system } = process.threadCpuUsage(before)
        return (user + system) / 1_000
      })
      say(`    ${what.padEnd(28)} ${times[0]?.toFixed(1)} ms, then ${Math.min(...times).toFixed(1)} ms`)
    }
  }
}
