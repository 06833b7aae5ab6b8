/** CPU time that the real-time process spends on the largest valid configurations. */
import { realtimeFlags } from "../../node-agent/realtime/launch.ts"
import { run } from "../support/cluster/child.ts"
import { inlineToml, largestConfig, relations } from "../support/largest-config.ts"
import { realTimeWork } from "../unit/core/largest-work.ts"
import type { Bench, Section } from "./section.ts"

export const largestFile: Section = {
  name: "large-file",
  title: "the largest valid files: CPU time of the real-time process, for the first call and the fastest one",
  repeats: 5,
  measure,
}

/** Runs this file with the agent's V8 flags, because they change the times. */
async function measure({ repeats, say }: Bench): Promise<void> {
  const flags = realtimeFlags("industrial")
  say(`  ${await run([process.execPath, ...flags, import.meta.filename, String(repeats)])}`)
}

function printTimes(repeats: number): void {
  const say = (line: string) => process.stdout.write(`${line}\n`)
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

if (process.argv[1] === import.meta.filename) printTimes(Number(process.argv[2]))
