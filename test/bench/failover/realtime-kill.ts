/**
 * kill -9 of the owner's real-time process, until the service writes on another node. The old owner's daemon
 * stays alive, so its lease has to expire. Unlike the section `failover`, this needs no root.
 */
import { setTimeout as sleep } from "node:timers/promises"
import type { ProfileName } from "../../../protocol/configuration/cluster.ts"
import { profiles } from "../../../protocol/configuration/profiles.ts"
import type { Cluster } from "../../support/cluster/cluster.ts"
import { now } from "../../support/cluster/waiting.ts"
import { type PhaseTimes, phasesSince, phaseTitles } from "../phases.ts"
import { type Bench, formationLimit, type Section, verdictLine, withCluster } from "../section.ts"
import { formatStatistics, statisticsOf } from "../statistics.ts"
import { goldenRatio } from "./faults.ts"

const takeoverLimit = 20_000

interface Layout {
  readonly name: string
  readonly profile: ProfileName
  readonly nodes: readonly string[]
  readonly hasWitness: boolean
  /** Not to be exceeded at p95, in ms. */
  readonly goal: number | undefined
}

const three = { nodes: ["a1", "a2", "a3"], hasWitness: false }
const layouts: readonly Layout[] = [
  { name: "failover-industrial", profile: "industrial", ...three, goal: 500 },
  { name: "failover-energy", profile: "energy", ...three, goal: 250 },
  { name: "failover-two", profile: "industrial", nodes: ["a1", "a2"], hasWitness: true, goal: undefined },
]

export const realtimeKills: readonly Section[] = layouts.map((layout) => ({
  name: layout.name,
  title: `${layout.nodes.length} nodes${layout.hasWitness ? " and the witness" : ""}, ${layout.profile}: kill -9 of the active node's real-time process until active elsewhere`,
  measure: (bench) => measure(bench, layout),
}))

async function measure(bench: Bench, layout: Layout): Promise<void> {
  const { profile, nodes, hasWitness, goal } = layout
  const sites = [{ name: "site", nodes }]
  await withCluster(bench, { sites, profile, hasWitness, trace: true }, async (cluster) => {
    const latencies: number[] = []
    const phases: PhaseTimes[] = []
    for (let repeat = 0; repeat < bench.repeats; repeat++) {
      await sleep(1_000 + ((repeat * goldenRatio) % 1) * profiles[profile].heartbeat)
      const { latency, times } = await killOnce(cluster)
      latencies.push(latency)
      phases.push(times)
      const [violation] = cluster.ledger.violations()
      if (violation !== undefined) throw new Error(`TWO OWNERS: ${violation}`)
    }
    report(bench, latencies, phases, goal)
  })
}

async function killOnce(cluster: Cluster): Promise<{ readonly latency: number; readonly times: PhaseTimes }> {
  const owner = (await cluster.active(takeoverLimit)).node
  const victim = cluster.agent(owner)
  const killed = now()
  await victim.killRealtime()
  const after = await cluster.succession([owner], killed, takeoverLimit)
  await sleep(300)
  const successor = cluster.agent(after.node)
  const times = phasesSince(successor.node.traceFile, killed, after.at)
  victim.start()
  await cluster.healthy(formationLimit)
  return { latency: after.at - killed, times }
}

function report(
  { say }: Bench,
  latencies: readonly number[],
  phases: readonly PhaseTimes[],
  goal: number | undefined,
): void {
  const total = statisticsOf(latencies)
  say(`  total                ${formatStatistics(total)}`)
  for (const name of ["gather", "view", "voice", "start", "write"] as const) {
    const values = phases.flatMap((times) => times[name] ?? [])
    if (values.length > 0)
      say(`  until ${phaseTitles[name].padEnd(15)}${formatStatistics(statisticsOf(values))}`)
  }
  if (goal !== undefined)
    say(verdictLine(`p95 below ${goal} ms: ${total.p95.toFixed(1)} ms`, total.p95 < goal))
}
