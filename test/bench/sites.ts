/**
 * Two sites of two nodes, a WAN with a round trip of 10 ms, and the witness: the holder's site is lost, and
 * the WAN is cut while the witness is slow. Agents and workerd are real; nodes share one machine.
 */

import { setTimeout as sleep } from "node:timers/promises"
import { profiles, timingsOfNewClusters } from "../../protocol/configuration/profiles.ts"
import type { Cluster } from "../support/cluster/cluster.ts"
import { now, waitFor } from "../support/cluster/waiting.ts"
import { type Bench, formationLimit, type Section, verdictLine, withCluster } from "./section.ts"
import { formatStatistics, statisticsOf } from "./statistics.ts"

/** All in ms. */
const takeoverGoal = 2_200
const wanRoundTrip = 10
const slowAnswer = 1_200
const cutLength = 3_500
/** A pause of half a ring lease is far above the interval of the writes. */
const gapGoal = profiles.industrial.lease / 2

/**
 * Each fault waits until the witness's vote is idle, which takes `voice_ttl_ms`. So that is short here. It has
 * no part in the measured times.
 */
const shortVote = { voice_ttl_ms: 4_500, renewal_ms: 1_500, summary_interval_ms: 1_500 }
const { mandate_ttl_ms, wan_silent_ms } = timingsOfNewClusters

const plan = {
  sites: [
    { name: "north", nodes: ["n1", "n2"] },
    { name: "south", nodes: ["s1", "s2"] },
  ],
  // The owner is not the coordinator, so it learns of each vote one step later.
  serviceNodes: ["n2", "n1", "s2", "s1"],
  profile: "industrial",
  hasWitness: true,
  trace: false,
} as const

export const metro: Section = {
  name: "metro",
  title: `2 + 2 nodes, WAN of ${wanRoundTrip} ms: loss of a site, and a cut WAN with a slow witness`,
  repeats: 4,
  async measure(bench) {
    const { say, summarize, repeats } = bench
    const timings = { ...shortVote, mandate_ttl_ms, wan_silent_ms }
    let standard = Number.NaN
    await withCluster(bench, { ...plan, timings }, async (cluster) => {
      const statistics = statisticsOf(await loseSites(cluster, Math.ceil(repeats / 4)))
      say(`  site lost, timings of init   ${formatStatistics(statistics)}`)
      standard = statistics.max
    })
    await withCluster(bench, { ...plan, wanProfile: "metro", timings: shortVote }, async (cluster) => {
      await cutWan(bench, cluster)
      const statistics = statisticsOf(await loseSites(cluster, repeats))
      say(`  site lost, metro             ${formatStatistics(statistics)}`)
      say(verdictLine(`every loss within ${takeoverGoal} ms`, statistics.max <= takeoverGoal))
      const peer = { name: "timings of init", value: standard }
      summarize({ what: "loss of a site, metro, max", value: statistics.max, unit: "ms", peer })
    })
  },
}

const planOfInit = { ...plan, timings: timingsOfNewClusters }

export const siteLoss: Section = {
  name: "site-loss",
  title: "2 + 2 nodes, timings of init: kill -9 of the holder's whole site until active at the other",
  repeats: 5,
  measure: (bench) =>
    withCluster(bench, planOfInit, async (cluster) => {
      bench.say(`  total  ${formatStatistics(statisticsOf(await loseSites(cluster, bench.repeats)))}`)
    }),
}

export const witnessOutages: readonly Section[] = Object.entries({ "wan-cut": 30, "witness-restart": 5 }).map(
  ([name, seconds]) => ({
    name,
    title: `2 + 2 nodes: longest gap in the writes when the WAN is cut, and the witness later fails for ${seconds} s`,
    repeats: 5,
    measure: (bench) => withCluster(bench, planOfInit, (cluster) => loseWitness(bench, cluster, seconds)),
  }),
)

async function openWan({ network }: Cluster): Promise<void> {
  await network.setDirection("north", "south", "open", wanRoundTrip / 2)
  await network.setDirection("south", "north", "open", wanRoundTrip / 2)
}

/** Waits until no site needs the witness's vote, and then for `offset` ms, to vary the instant of a fault. */
async function settled(cluster: Cluster, offset: number): Promise<void> {
  await openWan(cluster)
  await cluster.whole(formationLimit)
  await waitFor(
    { what: "the witness's vote is idle", limit: 2 * timingsOfNewClusters.voice_ttl_ms, interval: 100 },
    async () => (await cluster.voteRests()) || undefined,
  )
  await sleep(offset)
}

/** The sites take turns. Returns the times in ms until the first write at the other site. */
async function loseSites(cluster: Cluster, count: number): Promise<readonly number[]> {
  const times: number[] = []
  for (let repeat = 1; repeat <= count; repeat++) {
    await settled(cluster, (500 * repeat) / count)
    const before = await cluster.active(formationLimit)
    const lost = cluster.agentsOf(cluster.agent(before.node).node.site)
    const names = lost.map(({ name }) => name)
    const killed = now()
    await Promise.all(lost.map((agent) => agent.kill()))
    times.push((await cluster.succession(names, killed, formationLimit)).at - killed)
    if (repeat < count) for (const agent of lost) agent.start()
  }
  return times
}

/** Not only the first answer is slow, but each one while the WAN is cut. */
async function cutWan({ say, summarize, repeats }: Bench, cluster: Cluster): Promise<void> {
  const delayAnswers = (delay: number) =>
    Promise.all(plan.sites.map(({ name }) => cluster.network.setUplink(name, "open", delay)))
  const { epoch } = await cluster.active(formationLimit)
  const gaps: number[] = []
  for (let repeat = 0; repeat < repeats / 4; repeat++) {
    await settled(cluster, 130 * repeat)
    await delayAnswers(slowAnswer)
    const cut = now()
    await cluster.network.setWan("cut")
    await sleep(cutLength)
    gaps.push(cluster.ledger.longestGap(cut, now()))
    await delayAnswers(0)
  }
  const statistics = statisticsOf(gaps)
  const isKept = (await cluster.active(formationLimit)).epoch === epoch
  say(`  WAN cut, metro, longest gap  ${formatStatistics(statistics)}`)
  say(verdictLine(`no pause with answers of ${slowAnswer} ms`, isKept && statistics.max < gapGoal))
  summarize({ what: "WAN cut, slow witness, longest gap in writes", value: statistics.max, unit: "ms" })
}

async function loseWitness({ say, repeats }: Bench, cluster: Cluster, seconds: number): Promise<void> {
  const { epoch } = await cluster.active(formationLimit)
  const cuts: number[] = []
  const outages: number[] = []
  for (let repeat = 0; repeat < repeats; repeat++) {
    await settled(cluster, 130 * repeat)
    const cut = now()
    await cluster.network.setWan("cut")
    // Before that, the vote is brief and does not outlast such an outage (SPEC W31).
    await sleep(timingsOfNewClusters.voice_ttl_ms + 5_000)
    const down = now()
    cuts.push(cluster.ledger.longestGap(cut, down))
    await cluster.witness.kill()
    await sleep(seconds * 1_000)
    await cluster.witness.start()
    say(`  with its start, the witness was down for ${Math.round(now() - down)} ms`)
    await sleep(5_000)
    outages.push(cluster.ledger.longestGap(down, now()))
  }
  const isKept = (await cluster.active(formationLimit)).epoch === epoch
  say(`  WAN cut       ${formatStatistics(statisticsOf(cuts))}`)
  say(`  witness down  ${formatStatistics(statisticsOf(outages))}`)
  say(verdictLine("no gap as long as a lease", Math.max(...cuts, ...outages) < profiles.industrial.lease))
  say(verdictLine("no new epoch", isKept))
}
