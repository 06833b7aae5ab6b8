/**
 * `stress`: a ring with a virtual IP under `stress-ng --cpu 4`. Nothing is broken, so every membership change, every ring lease that
 * expires before the token is back, and every probe that the gate drops is caused by scheduling delay alone.
 */

import { readFileSync } from "node:fs"
import { availableParallelism } from "node:os"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import type { ProfileName } from "../../../protocol/configuration/cluster.ts"
import { fastProfile } from "../../../protocol/configuration/profiles.ts"
import { Child } from "../../support/cluster/child.ts"
import type { Cluster } from "../../support/cluster/cluster.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { prepareCluster } from "../../support/virtual-ips/agents.ts"
import { Stage } from "../../support/virtual-ips/stage.ts"
import { type Bench, timingsFor } from "./sizes.ts"

const hogs = 4
const settle = 5_000
const startLimit = 120_000
/** Sixty processes that start at once on two CPUs starve those of normal priority. */
const startPace = 400

export async function stress(bench: Bench): Promise<void> {
  const { profiles, sizes, minutes, say, fail } = bench
  say(`\nstress-ng --cpu ${hogs} for ${minutes} minutes each`)
  for (const profile of profiles)
    for (const count of sizes.filter((each) => profile !== "fast" || each <= fastProfile.nodes)) {
      const what = `${profile.padEnd(10)} ${String(count).padStart(2)} nodes`
      try {
        say(`  ${what}: ${await onStage(bench, profile, count)}`)
      } catch (cause) {
        fail(what, cause)
      }
    }
}

async function onStage(bench: Bench, profile: ProfileName, count: number): Promise<string> {
  const { program, directory } = bench.workplace
  const nodes = Array.from({ length: count }, (_, index) => `a${index + 1}`)
  const stage = new Stage({ number: 140, nodes, directory: join(directory, `stress-${profile}-${count}`) })
  let cluster: Cluster | undefined
  try {
    const resources = [{ kind: "ip", name: "ip", address: `${stage.floating.ipv4}/24` }]
    const services = [{ name: "address", resources }]
    const timings = timingsFor(profile, count)
    cluster = await prepareCluster(stage, { program, profile, timings, services, trace: false })
    for (const agent of cluster.agents) {
      agent.start()
      await sleep(startPace)
    }
    await cluster.whole(startLimit)
    return await underLoad(bench, cluster, await startClient(stage))
  } finally {
    await cluster?.end()
    await stage.machines.remove()
  }
}

/** Returns the file with the client's findings, once a node answers. */
async function startClient({ machines, nodes, floating, directory }: Stage): Promise<string> {
  const urgent = (name: string, ...words: readonly string[]) => [
    ...["chrt", "--rr", "--reset-on-fork", "40"],
    ...[...script(name), ...words, floating.ipv4],
  ]
  for (const node of nodes)
    machines.of(node).startOnNetwork("responder", urgent("../../support/virtual-ips/responder.ts", node))
  const file = join(directory, "client.log")
  machines.of("client").startOnNetwork("client", urgent("steady-client.ts"), file)
  await waitFor({ what: "the virtual IP answers", limit: startLimit }, () => linesOf(file, "answered")[0])
  return file
}

function script(name: string): readonly string[] {
  return [process.execPath, "--single-threaded-gc", join(import.meta.dirname, name)]
}

function linesOf(file: string, word: string): readonly string[] {
  return readFileSync(file, "utf8")
    .split("\n")
    .filter((line) => line.includes(word))
}

async function underLoad({ workplace, minutes }: Bench, cluster: Cluster, client: string): Promise<string> {
  const stallFile = `${client}.stalls`
  const watchers = Array.from({ length: availableParallelism() }, (_, cpu) => {
    const pinned = ["taskset", "--cpu-list", `${cpu}`, "chrt", "--fifo", "--reset-on-fork", "99"]
    const program = [...pinned, ...script("stall-watch.ts")]
    return new Child({ name: "stall-watch", program, logFile: stallFile })
  })
  await sleep(settle)
  const begin = Date.now()
  const late = new Lateness(cluster)
  const load = new Child({
    name: "stress-ng",
    program: ["stress-ng", "--cpu", String(hogs), "--timeout", `${Math.ceil(minutes * 60)}s`, "--quiet"],
    logFile: join(workplace.directory, "stress-ng.log"),
  })
  for (const end = begin + minutes * 60_000; Date.now() < end; await sleep(500)) await late.look()
  await load.kill()
  await sleep(2_000)
  await late.look()
  await Promise.all(watchers.map((watcher) => watcher.kill()))
  const since = (file: string, word: string) => linesOf(file, word).filter((line) => timeOf(line) >= begin)
  const logged = (event: string) =>
    cluster.agents.flatMap(({ node }) => since(node.logFile, `"event":"${event}"`))
  const [views, gathers] = [logged("view-installed"), logged("gather")]
  const [lapses, lost] = [logged("ring-lease-lapsed"), since(client, "lost")]
  const stalls = since(stallFile, "stalled").map((line) => ({
    at: timeOf(line),
    length: Number(line.split(" ")[2]),
  }))
  const longest = Math.max(0, ...stalls.map(({ length }) => length))
  return [
    `${views.length + gathers.length === 0 ? "no membership change" : `${views.length} memberships installed, ${gathers.length} gather rounds`}, ` +
      `${lapses.length} leases lapsed, ${logged("service-starting").length} services restarted, ${lost.length} probes dropped by the gate`,
    `largest lateness ${late.worst.toFixed(1)} ms (before the load ${late.before.toFixed(1)} ms); ` +
      `a CPU stalled ${stalls.length} times, for up to ${longest} ms`,
    ...incidentLines([...gathers, ...lapses, ...lost].map(timeOf), stalls),
  ].join("\n    ")
}

function timeOf(line: string): number {
  return Date.parse(/\d{4}-[\d-]+T[\d:.]+Z/.exec(line)?.[0] ?? "")
}

/** In ms. Troubles that follow each other within this time are one incident. */
const incidentGap = 500
/** In ms. A stall that ended longer before an incident did not cause it. */
const causeWindow = 30

/** Says for each incident whether the machine explains it. */
function incidentLines(
  times: readonly number[],
  stalls: readonly { readonly at: number; readonly length: number }[],
): readonly string[] {
  const sorted = times.toSorted((a, b) => a - b)
  return sorted
    .filter((at, index) => at - (sorted[index - 1] ?? 0) > incidentGap)
    .map((begin) => {
      const near = stalls.filter(({ at, length }) => at <= begin && at + length >= begin - causeWindow)
      const cause = near.map(({ length }) => length).join(" and ")
      return `${new Date(begin).toISOString()}: ${cause === "" ? "no CPU stalled before it" : `after a CPU stalled for ${cause} ms`}`
    })
}

/** Of any agent's loop, by their own account: the worst since their start if it grew meanwhile, else the worst second that was seen. */
class Lateness {
  worst = 0
  before = 0
  readonly #cluster: Cluster
  readonly #atStart = new Map<string, number>()

  constructor(cluster: Cluster) {
    this.#cluster = cluster
  }

  async look(): Promise<void> {
    for (const agent of this.#cluster.agents) {
      const host = (await agent.status())?.host
      if (host === undefined) continue
      const atStart = this.#atStart.get(agent.name)
      if (atStart === undefined) {
        this.#atStart.set(agent.name, host.lateness_worst_ms)
        this.before = Math.max(this.before, host.lateness_worst_ms)
      } else {
        const grown = host.lateness_worst_ms > atStart ? host.lateness_worst_ms : 0
        this.worst = Math.max(this.worst, grown, host.lateness_ms)
      }
    }
  }
}
