/** The memory of the agent that is never restarted does not grow. Each sample follows a garbage collection. */
import { readFileSync } from "node:fs"
import { type CheckOf, Finding } from "../check.ts"
import { liveHeapOf } from "../heap.ts"

/** Of the last quarter of the course over the second. Code is compiled and buffers fill up in the first. */
const growthMax = 0.1
/** Shorter courses only print the figures. */
const roundsMin = 60

export const memory: CheckOf = (scene) => {
  const { spared } = scene.plan
  if (spared === undefined) return {}
  const pids = new Map<string, number>()
  const samples: { readonly part: string; readonly megabytes: number }[] = []
  return {
    async repaired() {
      const agent = scene.cluster.agent(spared)
      for (const [name, pid] of Object.entries({ "real-time": agent.pid, control: agent.controlPid })) {
        if (pid === undefined || pid !== (pids.get(name) ?? pid))
          throw new Finding(`the ${name} process of ${spared} has ended, although no fault has hit it`)
        pids.set(name, pid)
        samples.push({ part: `heap of the ${name}`, megabytes: await liveHeapOf(pid, agent.node.directory) })
        const [, kilobytes] = /RssAnon:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8")) ?? []
        samples.push({ part: `private memory of the ${name}`, megabytes: Number(kilobytes) / 1024 })
      }
    },
    end() {
      const grown = [...Map.groupBy(samples, ({ part }) => part)].filter(([part, all]) => {
        const quarters = [0, 1, 2, 3].map((index) => {
          const some = all.slice((index * all.length) / 4, ((index + 1) * all.length) / 4)
          return some.reduce((sum, { megabytes }) => sum + megabytes, 0) / some.length
        })
        scene.say(
          `  ${part} process of ${spared}, MiB in each quarter: ${quarters.map((each) => each.toFixed(2)).join(", ")}`,
        )
        const [, second = 0, , last = 0] = quarters
        return all.length >= roundsMin && last > second * (1 + growthMax)
      })
      if (grown.length > 0)
        throw new Finding(
          `the memory of ${spared} grows`,
          grown.map(([part]) => `${part} process`),
        )
    },
  }
}
