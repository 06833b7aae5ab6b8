/**
 * One embedded witness with a thousand clusters of two sites, of which one in a hundred is in a split. The sites of a
 * healthy cluster only send heartbeats. The sites of a split one renew a lease each second, and each renewal writes a row.
 * Every cluster has a full history, and a healthy one sleeps between its posts.
 */
import { execFileSync } from "node:child_process"
import { globSync, readFileSync, statSync } from "node:fs"
import { join } from "node:path"
import { monitorEventLoopDelay } from "node:perf_hooks"
import { DatabaseSync } from "node:sqlite"
import { setTimeout as sleep } from "node:timers/promises"
import { Pool } from "undici"
import { readNodeKey } from "../../../node-agent/host/files/key.ts"
import { loadConfigFile } from "../../../node-agent/host/files/toml-file.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { registrationOf } from "../../../protocol/configuration/registration.ts"
import { Cluster } from "../../support/cluster/cluster.ts"
import { fullHistorySql } from "../../support/cluster/full-history.ts"
import { Poster, unwrap } from "../../support/cluster/poster.ts"
import { now } from "../../support/cluster/waiting.ts"
import { countOption } from "../options.ts"
import { type Bench, type Section, verdictLine } from "../section.ts"
import { type Statistics, statisticsOf } from "../statistics.ts"
import { workerdOf } from "./processes.ts"

/** As the witness asks for: a third of `dead_man_ms`. */
const signOfLifeEvery = 30_000
const renewalEvery = 1_000
const clustersDefault = 1_000
const duration = 60_000
const delayResolution = 10

const postsPerCluster = 100
/** Posts under way at the same time, while as many are sent as the witness takes. */
const senders = 20
const targets = { p99: 50, growthPercent: 10 }

export const witnessLoad: Section = {
  name: "witness",
  title: `one embedded witness with clusters that have full histories, 1 % of them in a split, for ${duration / 1000} s; then ${postsPerCluster} renewals for each`,
  options: { clusters: countOption(`clusters, at least 20 (${clustersDefault})`, 20) },
  measure: async (bench) => {
    const cluster = await Cluster.prepare(planFor(bench))
    const pool = new Pool(cluster.layout.witnessUrl, { connections: 64 })
    try {
      await cluster.startWitness()
      const fleet = await registerFleet(cluster, pool, Number(bench.options.clusters ?? clustersDefault))
      await cluster.witness.kill()
      const bytes = fillHistories(cluster, fleet.length)
      await cluster.witness.start()
      // After the restart, each object first has to learn that its sites are still there.
      for (const [a, b] of fleet) await Promise.all([a.post(), b.post()])
      bench.say(`  storage                           ${Math.round(bytes / 2 ** 20)} MiB`)
      bench.say(`  memory with ${fleet.length} clusters        ${workerdOf(cluster).residentMiB()} MiB`)
      await steady(bench, cluster, fleet)
      await flood(bench, cluster, fleet)
    } finally {
      await pool.destroy()
      await cluster.end()
    }
  },
}

/** The two sites of each cluster. */
type Fleet = readonly (readonly [Poster, Poster])[]

/** All clusters have the nodes and keys of the first. They only differ in their names. */
async function registerFleet({ layout }: Cluster, pool: Pool, clusters: number): Promise<Fleet> {
  const config = unwrap(loadConfigFile(layout.configFile))
  const credential = readFileSync(layout.credentialFile, "utf8").trim()
  const keys = layout.nodes.map(({ keyFile }) => unwrap(readNodeKey(keyFile)))
  const fleet: (readonly [Poster, Poster])[] = []
  for (let index = 0; index < clusters; index += 1) {
    const own: ClusterConfig = { ...config, name: `load-${index}` }
    const { statusCode, body } = await pool.request({
      method: "PUT",
      path: `/v1/clusters/${own.name}`,
      headers: { authorization: `Bearer ${credential}`, "content-type": "application/json" },
      body: JSON.stringify(registrationOf(own)),
    })
    const answer = await body.text()
    if (statusCode !== 201) throw new Error(`${own.name}: ${statusCode} ${answer}`)
    const [a, b] = own.nodes.map((node, at) => {
      const key = keys[at]
      if (key === undefined) throw new Error("each node has a key")
      return new Poster(own, node, key, pool)
    })
    if (a === undefined || b === undefined) throw new Error("a cluster has two nodes")
    await Promise.all([a.post(), b.post()])
    fleet.push([a, b])
  }
  return fleet
}

/** Writes to the files of the stopped witness, because posting so many events would take days. Returns their size. */
function fillHistories({ layout }: Cluster, clusters: number): number {
  const statements = fullHistorySql(Date.now() - 7_200_000).join(";\n")
  const sizes = globSync(join(layout.witnessDirectory, "objects/*/*.sqlite")).flatMap((file) => {
    if (file.endsWith("metadata.sqlite")) return []
    const database = new DatabaseSync(file)
    const isLoad =
      database.prepare("SELECT 1 FROM configuration WHERE cluster LIKE 'load-%'").get() !== undefined
    if (isLoad) database.exec(`BEGIN; ${statements}; COMMIT`)
    database.close()
    // Otherwise the witness's first writes would wait for gigabytes of ours.
    execFileSync("sync", [file])
    return isLoad ? [statSync(file).size] : []
  })
  if (sizes.length !== clusters)
    throw new Error(`found the storage of ${sizes.length} of ${clusters} clusters`)
  return sizes.reduce((sum, size) => sum + size, 0)
}

/** The figures that matter: latency of the renewals, and the CPU time of the witness. */
async function steady({ say }: Bench, cluster: Cluster, fleet: Fleet): Promise<void> {
  const renewals: number[] = []
  const keepalives: number[] = []
  const inSplit = Math.ceil(fleet.length / 100)
  const workerd = workerdOf(cluster)
  const [from, before, ownBefore] = [now(), workerd.cpuMilliseconds(), process.cpuUsage()]
  const waitedBefore = workerd.waitedMilliseconds()
  const delay = monitorEventLoopDelay({ resolution: delayResolution })
  delay.enable()
  await Promise.all(
    fleet.flatMap(([a, b], index) =>
      index < inSplit
        ? [a, b].map((poster) =>
            repeat(renewalEvery, index / inSplit, () => timed(() => poster.post(), renewals)),
          )
        : [repeat(signOfLifeEvery, index / fleet.length, () => timed(() => a.signOfLife(), keepalives))],
    ),
  )
  delay.disable()
  const own = process.cpuUsage(ownBefore)
  const percent = (milliseconds: number): number => (100 * milliseconds) / (now() - from)
  const share = percent(workerd.cpuMilliseconds() - before)
  const waited = percent(workerd.waitedMilliseconds() - waitedBefore)
  const ownShare = percent((own.user + own.system) / 1_000)
  const late = delay.percentile(99) / 1e6 - delayResolution
  const [renewal, keepalive] = [statisticsOf(renewals), statisticsOf(keepalives)]
  say(`  renewals of a lease               ${figuresOf(renewal)}`)
  say(`  keepalives that wake an object    ${figuresOf(keepalive)}`)
  say(
    `  CPU time of the witness           ${share.toFixed(1)} % of a core, ${(share / fleet.length).toFixed(4)} % per cluster`,
  )
  say(`  its wait for a core               ${waited.toFixed(1)} % of the time`)
  // It shares the machine with the witness, and what it is late by is part of the latencies above.
  say(
    `  this program                      ${ownShare.toFixed(1)} % of a core, late by ${late.toFixed(1)} ms (p99)`,
  )
  say(`  memory                            ${workerd.residentMiB()} MiB`)
  say(verdictLine(`p99 below ${targets.p99} ms`, Math.max(renewal.p99, keepalive.p99) < targets.p99))
}

function figuresOf({ count, median, p99, max }: Statistics): string {
  return `${[median, p99, max].map((value) => value.toFixed(1)).join(" / ")} ms (median / p99 / max of ${count})`
}

/** Calls `work` every `interval` ms, first after the share `phase` of it. */
async function repeat(interval: number, phase: number, work: () => Promise<void>): Promise<void> {
  const from = now() + interval * phase
  for (let at = from; at < from + duration; at += interval) {
    await sleep(Math.max(0, at - now()))
    await work()
  }
}

async function timed(post: () => Promise<unknown>, latencies: number[]): Promise<void> {
  const from = now()
  await post()
  latencies.push(now() - from)
}

/**
 * As many renewals as the witness takes, by all clusters in turn: its memory must not grow with them. The
 * second sites say nothing meanwhile, so all clusters raise an alert at about the same time.
 */
async function flood({ say }: Bench, cluster: Cluster, fleet: Fleet): Promise<void> {
  const workerd = workerdOf(cluster)
  const posts = postsPerCluster * fleet.length
  const part = posts / 5
  const sizes: number[] = []
  const latencies: number[] = []
  const from = now()
  for (let done = 0; done < posts; done += part) {
    let next = 0
    await Promise.all(
      Array.from({ length: senders }, async (_, sender) => {
        // No two senders have the same cluster, because a node's documents must arrive in order.
        for (let turn = sender; next < part; turn += senders) {
          next += 1
          await timed(async () => await fleet[turn % fleet.length]?.[0].post(), latencies)
        }
      }),
    )
    sizes.push(workerd.residentMiB())
  }
  const [first = Number.NaN] = sizes
  const last = sizes.at(-1) ?? Number.NaN
  say(`  renewals a second                 ${Math.round((posts * 1_000) / (now() - from))}`)
  say(`  each of them took                 ${figuresOf(statisticsOf(latencies))}`)
  say(`  memory after each ${part}          ${sizes.join(", ")} MiB`)
  const growth = (100 * (last - first)) / first
  say(verdictLine(`memory does not grow (${growth.toFixed(0)} %)`, growth < targets.growthPercent))
}

function planFor({ workplace }: Bench) {
  return {
    name: "load",
    directory: `${workplace.directory}/load`,
    program: workplace.program,
    profile: "industrial",
    timings: {},
    hasWitness: true,
    trace: false,
    // Each site holds a ticket of its own, so that both have something to renew.
    sites: ["a", "b"].map((name) => ({ name, nodes: [`${name}1`] })),
    ticketPerSite: true,
  } as const
}
