/**
 * Two sites of two nodes and the witness, with the timings of new clusters: the holder's site loses its power, the WAN is cut,
 * and the witness is down while the WAN is cut. Agents and workerd are real; nodes share one machine.
 */

import { setTimeout as sleep } from "node:timers/promises"
import { loadConfigFile } from "../../node-agent/host/files/toml-file.ts"
import { kinds } from "../../node-agent/resources/kinds.ts"
import { profiles, timingsOfNewClusters } from "../../protocol/configuration/profiles.ts"
import { faultBounds } from "../../protocol/proof-sheet/failover.ts"
import type { Cluster } from "../support/cluster/cluster.ts"
import { unwrap } from "../support/cluster/poster.ts"
import { now, waitFor } from "../support/cluster/waiting.ts"
import { type Bench, formationLimit, type Section, verdictLine, withCluster } from "./section.ts"
import { formatStatistics, statisticsOf } from "./statistics.ts"

const repeats = 5
/** Half of the losses have to be replaced within this time. */
const takeoverGoal = 5_000
/** A pause as long as a ring lease would mean that a right had lapsed. */
const gapGoal = profiles.industrial.lease
const witnessAway = 30_000
/** The witness's vote rests after it has run out once. */
const restLimit = 2 * timingsOfNewClusters.voice_ttl_ms

const plan = {
  sites: [
    { name: "north", nodes: ["n1", "n2"] },
    { name: "south", nodes: ["s1", "s2"] },
  ],
  profile: "industrial",
  timings: timingsOfNewClusters,
  hasWitness: true,
  trace: false,
} as const

export const siteSections: readonly Section[] = [
  {
    name: "site-loss",
    title: "2 + 2 nodes: kill -9 of the holder's whole site until active at the other",
    measure: (bench) => withCluster(bench, plan, (cluster) => loseSites(bench, cluster)),
  },
  {
    name: "wan-cut",
    title: `2 + 2 nodes: longest pause in the holder's writes when the WAN is cut, and when the witness is away for ${witnessAway / 1000} s then`,
    measure: (bench) => withCluster(bench, plan, (cluster) => cutWan(bench, cluster)),
  },
]

function rested(cluster: Cluster): Promise<true> {
  const what = "the witness's vote rests"
  return waitFor(
    { what, limit: restLimit, interval: 500 },
    async () => (await cluster.voteRests()) || undefined,
  )
}

async function loseSites({ say }: Bench, cluster: Cluster): Promise<void> {
  const bound = boundOf(cluster)
  const latencies: number[] = []
  for (let repeat = 0; repeat < repeats; repeat++) {
    await rested(cluster)
    const before = await cluster.active(formationLimit)
    const lost = cluster.agentsOf(cluster.agent(before.node).node.site)
    const names = lost.map(({ name }) => name)
    const killed = now()
    await Promise.all(lost.map((agent) => agent.kill()))
    const after = await cluster.succession(names, killed, 2 * restLimit)
    latencies.push(after.at - killed)
    for (const agent of lost) agent.start()
    await cluster.healthy(formationLimit)
  }
  const statistics = statisticsOf(latencies)
  say(`  total  ${formatStatistics(statistics)}`)
  say(verdictLine(`median below ${takeoverGoal} ms`, statistics.median < takeoverGoal))
  say(verdictLine(`never later than the ${bound} ms that config check prints`, statistics.max <= bound))
}

/** `config check` prints this bound for the loss of the site that holds the ticket. The start comes on top. */
function boundOf({ layout }: Cluster): number {
  const config = unwrap(loadConfigFile(layout.configFile))
  const [service] = config.services
  const bounds = service === undefined ? [] : faultBounds(config, service, kinds)
  return Math.ceil(bounds.find(({ fault }) => fault === "the site that holds the ticket is lost")?.worst ?? 0)
}

async function cutWan({ say }: Bench, cluster: Cluster): Promise<void> {
  const [cuts, absences]: [number[], number[]] = [[], []]
  let moved = 0
  for (let repeat = 0; repeat < repeats; repeat++) {
    await rested(cluster)
    const before = await cluster.active(formationLimit)
    const cut = now()
    await cluster.network.setWan("cut")
    await sleep(10_000)
    const away = now()
    cuts.push(cluster.ledger.longestGap(cut, away))
    await cluster.witness.kill()
    await sleep(witnessAway)
    await cluster.witness.start()
    await sleep(5_000)
    absences.push(cluster.ledger.longestGap(away, now()))
    const after = await cluster.active(formationLimit)
    if (after.epoch !== before.epoch) moved += 1
    await cluster.network.heal()
    await cluster.healthy(formationLimit)
  }
  for (const [what, gaps] of [
    ["WAN cut     ", cuts],
    ["witness away", absences],
  ] as const) {
    const statistics = statisticsOf(gaps)
    say(`  ${what}  ${formatStatistics(statistics)}`)
    say(verdictLine(`no pause: ${Math.round(statistics.max)} ms`, statistics.max < gapGoal))
  }
  say(verdictLine(`${moved} new epochs`, moved === 0))
}
