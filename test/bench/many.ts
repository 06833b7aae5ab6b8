/**
 * How much later the last of 32 virtual IPs is back than a single one. Each address is a service of its own, all
 * run on one node, and that node's cable is pulled. The outage depends on where in the heartbeat interval the
 * fault falls, so both series use the same delays after a renewal of the owner's lease.
 */
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { readLease } from "../../node-agent/host/files/lease.ts"
import { profiles } from "../../protocol/configuration/profiles.ts"
import { serviceName } from "../../protocol/units.ts"
import type { Cluster } from "../support/cluster/cluster.ts"
import { waitFor } from "../support/cluster/waiting.ts"
import { NewLines } from "../support/new-lines.ts"
import { prepareCluster } from "../support/virtual-ips/agents.ts"
import { Stage } from "../support/virtual-ips/stage.ts"
import { type Bench, formationLimit as limit, type Section, verdictLine } from "./section.ts"
import { formatStatistics, statisticsOf } from "./statistics.ts"

const nodes = ["a1", "a2", "a3"]
const profile = "industrial"
const servicesMax = 32
/** In ms. */
const probeInterval = 5
const delayMax = 100
/** A cluster is used for this many faults. With more, a node would be held out as flapping (SPEC R17). */
const pullsMax = 5

export const many: Section = {
  name: "many",
  title: `1 and ${servicesMax} services with one address each, ${profile}: the owner's cable pulled, until the last address answers`,
  repeats: pullsMax,
  async measure(bench) {
    const one = await series(bench, 1, 120)
    const all = await series(bench, servicesMax, 121)
    const delay = all.median - one.median
    bench.say(verdictLine(`median at most ${delayMax} ms later: ${delay.toFixed(0)} ms`, delay <= delayMax))
    bench.say(verdictLine("always within the time that status named before", one.isWithin && all.isWithin))
    bench.summarize({
      ...{ what: `last of ${servicesMax} addresses back, median`, value: all.median, unit: "ms" },
      peer: { name: "one address", value: one.median },
    })
  },
}

interface Trial {
  readonly outage: number
  /** The takeover time that the status named before the fault. */
  readonly named: number
}

async function series({ workplace, repeats, say }: Bench, count: number, number: number) {
  const delays = Array.from(
    { length: repeats },
    (_, index) => ((index + 0.5) / repeats) * profiles[profile].heartbeat,
  )
  const trials: Trial[] = []
  while (trials.length < repeats) {
    const directory = join(workplace.directory, `many-${count}-${trials.length}`)
    const next = delays.slice(trials.length, trials.length + pullsMax)
    trials.push(...(await onCluster({ number, directory, program: workplace.program }, count, next)))
  }
  const statistics = statisticsOf(trials.map(({ outage }) => outage))
  // The status names a longer time while the agents have only just started (SPEC FQ6).
  const { min, max } = statisticsOf(trials.map(({ named }) => named))
  say(`  ${String(count).padStart(2)} ${formatStatistics(statistics)}; status names ${min} to ${max} ms`)
  return { ...statistics, isWithin: trials.every(({ outage, named }) => outage <= named) }
}

/** Causes one fault for each of the `delays` after a renewal. */
async function onCluster(
  {
    number,
    directory,
    program,
  }: { readonly number: number; readonly directory: string; readonly program: string },
  count: number,
  delays: readonly number[],
): Promise<readonly Trial[]> {
  const stage = new Stage({ number, nodes, directory })
  const addresses = Array.from({ length: count }, (_, index) => `10.78.${number}.${100 + index}`)
  const services = addresses.map((address, index) => ({
    name: `s${index}`,
    keys: { nodes },
    resources: [{ kind: "ip", name: "ip", address: `${address}/24` }],
  }))
  let cluster: Cluster | undefined
  try {
    cluster = await prepareCluster(stage, { program, profile, services, trace: false })
    const client = startClient(stage, addresses)
    cluster.startAgents()
    const trials: Trial[] = []
    let lost: string | undefined
    for (const delay of delays) {
      const { owner, takeover } = await settled(cluster, lost)
      lost = owner
      await client.watch()
      await renewal(cluster.agent(owner).node.runtimeDirectory)
      await sleep(delay)
      stage.machines.of(owner).unplug()
      trials.push({ outage: await client.outage(), named: takeover })
      stage.machines.of(owner).plug()
    }
    return trials
  } finally {
    await cluster?.end()
    await stage.machines.remove()
  }
}

/** Also starts the responders. All have real-time priority, so that other load does not delay them. */
function startClient(stage: Stage, addresses: readonly string[]) {
  const script = (name: string, ...parameters: readonly string[]) => [
    ...["chrt", "--rr", "--reset-on-fork", "60", process.execPath, "--single-threaded-gc"],
    ...[join(import.meta.dirname, "../support/virtual-ips", name), ...parameters],
  ]
  for (const node of nodes)
    stage.machines.of(node).startOnNetwork("responder", script("responder.ts", node, ...addresses))
  const file = join(stage.directory, "prober.log")
  const program = script("many-prober.ts", `${probeInterval}`, ...addresses)
  const prober = stage.machines.of("client").startOnNetwork("prober", program, file)
  const lines = new NewLines(file)
  const said = (word: string) =>
    waitFor({ what: `the client says "${word}"`, limit, interval: 20 }, () =>
      lines.next().find((line) => line.startsWith(word)),
    )
  let ready: Promise<string> | undefined
  return {
    async watch(): Promise<void> {
      ready ??= said("ready")
      await ready
      prober.signal("SIGUSR2")
      await said("watching")
    },
    outage: async (): Promise<number> => Number((await said("back")).split(" ")[1]),
  }
}

/** Waits until a node other than `lost` runs all services, and the status names a takeover time for each. */
async function settled(
  cluster: Cluster,
  lost: string | undefined,
): Promise<{ readonly owner: string; readonly takeover: number }> {
  await cluster.whole(limit)
  return await waitFor({ what: "one node runs all services", limit, interval: 100 }, async () => {
    const { services = [], outlook = [] } = (await cluster.agent("a1").status())?.status ?? {}
    const owner = services[0]?.owner
    const times = outlook.flatMap(({ takeover_ms }) => takeover_ms ?? [])
    const isTogether = services.every((each) => each.state === "running" && each.owner === owner)
    const isAble = services.every(({ unable }) => unable.length === 0)
    if (owner === undefined || owner === lost || !isTogether || !isAble || times.length < services.length)
      return undefined
    return { owner, takeover: Math.max(...times) }
  })
}

async function renewal(runtimeDirectory: string): Promise<void> {
  const deadline = () => readLease(runtimeDirectory, serviceName("s0"))?.deadline
  const before = deadline()
  await waitFor({ what: "a renewal", limit, interval: 1 }, () => deadline() !== before || undefined)
}
