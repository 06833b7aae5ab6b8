/**
 * Two real nodes with a third vote go through a burst of faults, and then the active one loses power: Quorumbeat with its
 * witness, and Corosync with corosync-qnetd. Corosync is timed only to its quorum, without fencing or a resource manager.
 */
import { mkdtempSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { timingsOfNewClusters } from "../../../protocol/configuration/profiles.ts"
import { now, waitFor } from "../../support/cluster/waiting.ts"
import { quorumHistory } from "../../support/corosync/history.ts"
import { CorosyncMachines } from "../../support/corosync/machines.ts"
import { originalServer } from "../../support/corosync/third-vote.ts"
import { startCluster } from "../../support/corosync/trials.ts"
import { Machines } from "../../support/machines/machines.ts"
import type { Namespaces } from "../../support/namespaces.ts"
import { isOnPath, mayCreateNamespaces } from "../../support/needs.ts"
import { type Bench, type Section, withCluster } from "../section.ts"

interface Pair {
  readonly network: Namespaces
  turnOffStandby(): Promise<void>
  turnOnStandby(): Promise<void>
}

type Burst = (pair: Pair) => Promise<void>

const nodes = ["n1", "n2"]
const link = [
  { from: "n1", to: "n2" },
  { from: "n2", to: "n1" },
]
const calm = 5_000
const takeoverLimit = 120_000

const bursts: Readonly<Record<string, Burst>> = {
  nothing: async () => undefined,
  "the link was cut for 8 s, until 3 s before": async ({ network }) => {
    network.drop(link)
    await sleep(8_000)
    network.heal()
    await sleep(3_000)
  },
  "the standby was off for 8 s, until 5 s before": async (pair) => {
    await pair.turnOffStandby()
    await sleep(8_000)
    await pair.turnOnStandby()
    await sleep(5_000)
  },
  "the link has been cut for 12 s": async ({ network }) => {
    network.drop(link)
    await sleep(12_000)
  },
}

export const pairBursts: Section = {
  name: "pair-bursts",
  title: "2 nodes and a third vote, beside Corosync: ms to replace the active node after other faults",
  repeats: 2,
  async measure(bench) {
    if (
      !mayCreateNamespaces() ||
      !["nft", "corosync-qdevice", "corosync-qnetd"].every((name) => isOnPath(name))
    )
      return bench.say("  skipped: needs root, nftables, corosync-qdevice and corosync-qnetd")
    for (const [title, burst] of Object.entries(bursts)) {
      bench.say(`  before the power fails: ${title}`)
      for (let repeat = 0; repeat < bench.repeats; repeat++) {
        const runs = [quorumbeat(bench, burst), quorumbeat(bench, burst, "always"), corosync(bench, burst)]
        // Each cluster is ended before a failure of another one ends the section.
        await Promise.allSettled(runs)
        const [ours, brief, theirs] = (await Promise.all(runs)).map(Math.round)
        bench.say(
          `    Quorumbeat's service writes after ${ours} (brief votes: ${brief}), Corosync has quorum after ${theirs}`,
        )
      }
    }
  },
}

async function quorumbeat(bench: Bench, burst: Burst, briefVotes?: "always"): Promise<number> {
  const machines = new Machines({
    names: nodes,
    folder: mkdtempSync(join(bench.workplace.directory, "pair-")),
  })
  const plan = {
    sites: [{ name: "a", nodes }],
    profile: "industrial",
    hasWitness: true,
    trace: false,
  } as const
  let time = Number.NaN
  try {
    await withCluster(
      bench,
      { ...plan, machines, briefVotes, timings: timingsOfNewClusters },
      async (cluster) => {
        await sleep(calm)
        const standby = (await cluster.active(takeoverLimit)).node === "n1" ? "n2" : "n1"
        await burst({
          network: machines.network,
          turnOffStandby: () => cluster.turnOff(standby),
          turnOnStandby: () => cluster.turnOn(standby),
        })
        const { node } = await cluster.active(1_000)
        const from = now()
        await cluster.turnOff(node)
        time = (await cluster.succession([node], from, takeoverLimit)).at - from
      },
    )
    return time
  } finally {
    await machines.remove()
  }
}

/** Node n1 has the tie-breaker, so it is the active one. */
async function corosync({ workplace }: Bench, burst: Burst): Promise<number> {
  const directory = mkdtempSync(join(workplace.directory, "corosync-"))
  const { host } = originalServer
  const machines = new CorosyncMachines({ name: "bench", nodes: 2, algorithm: "ffsplit", host, directory })
  try {
    await startCluster(machines, originalServer)
    await sleep(calm)
    await burst({
      network: machines.namespaces,
      turnOffStandby: () => machines.of("n2").turnOff(),
      async turnOnStandby() {
        await machines.of("n2").turnOn()
        machines.startCorosync("n2")
        machines.startDevice("n2")
      },
    })
    const from = Date.now()
    await machines.of("n1").turnOff()
    const { at } = await waitFor({ what: "n2 has quorum alone", limit: takeoverLimit, interval: 500 }, () => {
      const last = quorumHistory(machines.logOf("n2")).at(-1)
      return last?.isQuorate && last.members.length === 1 ? last : undefined
    })
    if (at < from) throw new Error("n2 had quorum alone before n1 failed")
    return at - from
  } finally {
    await machines.close()
  }
}
