/** The CPU time of `quorumbeat status`, which monitors run every few seconds, beside that of Node alone. */
import { execFile } from "node:child_process"
import { dirname, join } from "node:path"
import { promisify } from "node:util"
import type { Cluster } from "../support/cluster/cluster.ts"
import { type Bench, type Section, verdictLine, withCluster } from "./section.ts"
import { formatStatistics, statisticsOf } from "./statistics.ts"

/** In ms. */
const goal = 70

export const status: Section = {
  name: "status",
  title: "3 nodes, one service: CPU time of `quorumbeat status`, user plus system",
  repeats: 15,
  measure: (bench) => {
    const sites = [{ name: "site", nodes: ["a1", "a2", "a3"] }]
    const plan = { sites, profile: "industrial", hasWitness: false, trace: false } as const
    return withCluster(bench, plan, (cluster) => measure(bench, cluster))
  },
}

async function measure({ workplace, repeats, say, summarize }: Bench, cluster: Cluster): Promise<void> {
  const words = ["status", "--runtime-dir", cluster.agent("a1").node.runtimeDirectory]
  // The packages start the program in this way. A clone and the npm package have a shell script before it.
  const packaged = [process.execPath, workplace.program, ...words]
  const series = (name: string, program: readonly string[]) => ({ name, program, times: [] as number[] })
  const bare = series("Node alone", [process.execPath, "/dev/null"])
  const text = series("status", packaged)
  const own = [
    text,
    series("status --json", [...packaged, "--json"]),
    series("status in a clone", [join(dirname(workplace.program), "quorumbeat"), ...words]),
  ]
  // In turns, so that a change of the load affects all alike.
  for (let round = 0; round < repeats; round += 1)
    for (const { program, times } of [bare, ...own]) times.push(await processorTimeOf(program))
  for (const { name, times } of [bare, ...own])
    say(`  ${name.padEnd(18)}${formatStatistics(statisticsOf(times))}`)
  const medianOf = ({ times }: typeof bare): number => statisticsOf(times).median
  const slowest = Math.max(...own.map(medianOf))
  say(verdictLine(`each median at most ${goal} ms: ${slowest.toFixed(0)} ms`, slowest <= goal))
  const peer = { name: bare.name, value: medianOf(bare) }
  summarize({ what: "quorumbeat status, CPU time", value: medianOf(text), unit: "ms", peer })
}

/** In ms, with all threads and children. Rejects if the program fails. */
async function processorTimeOf(program: readonly string[]): Promise<number> {
  // No other variables: with NODE_EXTRA_CA_CERTS, for example, every start of Node parses certificates.
  const env = { PATH: process.env.PATH, TIMEFORMAT: "%3U %3S" }
  const { stderr } = await promisify(execFile)("bash", ["-c", 'time "$@"', "bash", ...program], { env })
  const [, user, system] = /([\d.]+) ([\d.]+)\n$/.exec(stderr) ?? []
  return 1_000 * (Number(user) + Number(system))
}
