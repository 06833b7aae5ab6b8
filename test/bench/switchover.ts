/**
 * Planned moves of a virtual IP among three nodes. One client probes it every millisecond and sees the gap. Another
 * opens TCP connections all the time, and shows what happens to those that meet a move.
 */
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { nodeId, serviceName } from "../../protocol/units.ts"
import { now } from "../support/cluster/waiting.ts"
import { prepareCluster } from "../support/virtual-ips/agents.ts"
import { type Connection, Connections, greeter, outcomes } from "../support/virtual-ips/connections.ts"
import { Stage } from "../support/virtual-ips/stage.ts"
import { keepalived } from "./failover/keepalived.ts"
import { start } from "./failover/system.ts"
import { whySkipped } from "./peers.ts"
import { type Bench, formationLimit, type Section, verdictLine } from "./section.ts"
import { formatStatistics, type Statistics, statisticsOf } from "./statistics.ts"

export const switchover: Section = {
  name: "switchover",
  title: "3 nodes, industrial: planned moves of a virtual IP, as its clients see them (needs root)",
  measure,
}

const nodes = ["a1", "a2", "a3"]
const goals = { median: 15, p95: 30 }
/** In ms. */
const connectionInterval = 2
/** Below the ring, and above the agents' compiler threads, whose work would look like a pause of the service. */
const realtime = ["chrt", "--rr", "--reset-on-fork", "3"]
/** Fractions of the golden ratio fall evenly into every interval. */
const goldenRatio = 0.618_033_988_75

interface Mover {
  /** Asks for a move away from `owner`. */
  move(owner: string, repeat: number): Promise<void>
  /** Makes the previous owner a candidate again. */
  restore?(owner: string): Promise<void>
  end?(): Promise<void>
}

interface Result {
  readonly gap: Statistics
  readonly failed: number
}

async function measure(bench: Bench): Promise<void> {
  const { say, summarize, repeats } = bench
  say("  Quorumbeat, service move")
  const own = await onStage(bench, 130, repeats, (stage) => agents(stage, bench.workplace.program))
  const skipped = whySkipped("keepalived")
  say(`  ${skipped ?? "keepalived, advert_int 0.01, SIGTERM to the owner (priority 0)"}`)
  // It takes a second to exit, so it gets fewer moves.
  const peer = skipped === undefined ? await onStage(bench, 131, Math.ceil(repeats / 3), vrrp) : undefined
  for (const key of ["median", "p95"] as const) {
    say(verdictLine(`${key} at most ${goals[key]} ms`, own.gap[key] <= goals[key]))
    const compared = peer && { name: "keepalived 0.01 s", value: peer.gap[key] }
    summarize({ what: `switchover, ${key}`, value: own.gap[key], unit: "ms", peer: compared })
  }
  say(verdictLine("no new connection fails", own.failed === 0))
  const compared = peer && { name: "keepalived 0.01 s", value: peer.failed / peer.gap.count }
  summarize({
    what: "switchover, failed connections",
    value: own.failed / repeats,
    unit: "a move",
    peer: compared,
  })
}

async function agents(stage: Stage, program: string): Promise<Mover> {
  const resources = [{ kind: "ip", name: "ipv4", address: `${stage.floating.ipv4}/24` }]
  const services = [{ name: "address", resources }]
  const cluster = await prepareCluster(stage, { program, profile: "industrial", services, trace: false })
  cluster.startAgents()
  await cluster.whole(formationLimit)
  return {
    // In turn, the command goes to the owner, the target and the third node.
    async move(owner, repeat) {
      const after = (steps: number) => cluster.agent(nodes[(nodes.indexOf(owner) + steps) % 3] ?? "")
      const command = { service: serviceName("address"), to: nodeId(after(1).node.id) }
      const result = await after(Math.floor(repeat / 3)).command({ kind: "service-move", ...command })
      if (result.kind !== "done") throw new Error(result.message)
    },
    end: () => cluster.end(),
  }
}

async function vrrp(stage: Stage): Promise<Mover> {
  const system = keepalived("keepalived", "keepalived", 0.01, true)
  await start(system, stage, formationLimit)
  return {
    async move(owner) {
      const machine = stage.machines.of(owner)
      process.kill(machine.pidOf(machine.child("keepalived")), "SIGTERM")
    },
    async restore(owner) {
      await stage.machines.of(owner).child("keepalived").ended
      system.startOne(stage, owner)
    },
  }
}

async function onStage(
  { workplace, say }: Bench,
  number: number,
  repeats: number,
  begin: (stage: Stage) => Promise<Mover>,
): Promise<Result> {
  const directory = join(workplace.directory, `switchover-${number}`)
  const stage = new Stage({ number, nodes, directory, isMeasured: true, families: ["ipv4"] })
  let mover: Mover | undefined
  try {
    await stage.open()
    for (const node of nodes)
      stage.machines.of(node).startOnNetwork("greeter", [...realtime, ...greeter(node)])
    mover = await begin(stage)
    await stage.settled(formationLimit)
    const client = new Connections(stage, [stage.floating.ipv4], {
      interval: connectionInterval,
      before: realtime,
    })
    await sleep(1_000)
    const first = now()
    const moves: Move[] = []
    while (moves.length < repeats) moves.push(await moveOnce(stage, mover, moves.length))
    await client.end()
    const connections = client.since(first)
    if (moves.some(({ isShared }) => isShared)) say("    TWO NODES ANSWERED")
    const gap = statisticsOf(moves.map((move) => move.gap))
    const pauses = moves.map((move) => longestPause(connections, move))
    say(`    no answer to a probe  ${formatStatistics(gap)}`)
    say(`    no new connection     ${formatStatistics(statisticsOf(pauses))}`)
    const counts = outcomes.map((each) => connections.filter(({ outcome }) => outcome === each).length)
    say(`    connections: ${outcomes.map((each, index) => `${counts[index]} ${each}`).join(", ")}`)
    const failed = connections.filter(({ outcome }) => outcome !== "answered" && outcome !== "slow")
    return { gap, failed: failed.length }
  } finally {
    await mover?.end?.()
    await stage.machines.remove()
  }
}

interface Move {
  readonly at: number
  readonly until: number
  /** The longest time without an answer to a probe. */
  readonly gap: number
  /** The previous owner answered after another node. */
  readonly isShared: boolean
}

async function moveOnce(stage: Stage, mover: Mover, repeat: number): Promise<Move> {
  await sleep(100 + 200 * ((repeat * goldenRatio) % 1))
  const owner = await stage.settled(formationLimit)
  const at = now()
  await mover.move(owner, repeat)
  // Reading the clients' logs during the move would compete with it for the processor.
  await sleep(150)
  const others = nodes.filter((node) => node !== owner)
  await stage.settled(formationLimit, others)
  await sleep(50)
  const answers = stage.answers.all().filter((each) => each.at > at)
  const isShared =
    answers.findLastIndex(({ node }) => node === owner) > answers.findIndex(({ node }) => node !== owner)
  const move = { at, until: now(), gap: stage.answers.outage("ipv4", at), isShared }
  await mover.restore?.(owner)
  return move
}

/** The longest time in which no connection began that was answered without a retransmission. */
function longestPause(connections: readonly Connection[], { at, until }: Move): number {
  const times = connections
    .filter(({ outcome, began }) => outcome === "answered" && began > at - 20 && began < until)
    .map(({ began }) => began)
  times.sort((a, b) => a - b)
  return Math.max(0, ...times.map((time, index) => time - (times[index - 1] ?? time)))
}
