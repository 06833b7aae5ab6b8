/**
 * Clusters that go through the same round again and again. Whatever grows with time, with commands or with
 * faults then rises from round to round. A round throws if the cluster does not do its work.
 */

import type { CommandResult } from "../../../node-agent/core/step/effects.ts"
import { type Host, localTime, wallClock } from "../../../node-agent/simulation/machine.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { type NodeId, nodeId, serviceName } from "../../../protocol/units.ts"
import { configOf } from "../../support/layouts.ts"
import { CorosyncWorld } from "../corosync/world.ts"
import { World } from "../world/world.ts"
import { type Ages, ageing } from "./ages.ts"
import type { Subject } from "./walk.ts"

export interface Routine {
  readonly name: string
  readonly begin: (ages: Ages) => Run
}

export interface Run {
  readonly round: () => void
  /** The simulated time, in ms. */
  readonly now: () => number
  readonly subjects: () => readonly Subject[]
}

const ledger = serviceName("ledger")

export const routines: readonly Routine[] = [
  ofAgents(
    "an idle ring of the fastest profile",
    configOf("1x3", { profile: "fast" }),
    undisturbed((world) => world.run(300)),
  ),
  ofAgents("commands at two sites", configOf("2x2"), undisturbed(operate)),
  ofAgents("restarts in a pair", configOf("1x2"), restartLast),
  ofAgents("restarts in a ring of three", configOf("1x3"), restartLast),
  ofAgents("failovers in a pair", configOf("1x2", { timings: { voice_ttl_ms: 6_000 } }), cutOffOwner),
  ofAgents("failovers between sites", configOf("2x1"), cutOffOwner),
  { name: "splits of a Corosync cluster", begin: beginCorosync },
]

function ofAgents(name: string, config: ClusterConfig, round: (world: World) => void): Routine {
  const begin = (ages: Ages): Run => {
    const world = new World(config, { healthEvery: 2_000, ageing: ageing(ages), lanDelay: 0.1 })
    world.witness.clockOffset = 1_000 * ages.date
    world.start()
    awaitOwner(world)
    return {
      round: () => {
        round(world)
        awaitOwner(world)
      },
      now: () => world.now,
      subjects: () => subjectsOf(world),
    }
  }
  return { name, begin }
}

/** For a round without faults, in which no membership may change. */
function undisturbed(round: (world: World) => void): (world: World) => void {
  return (world) => {
    const hosts = [...world.hosts.values()]
    const isWhole = ({ node, site }: Host) =>
      node?.view?.members.length === hosts.filter((host) => host.site === site).length
    demand(
      world,
      world.runUntil(() => hosts.every(isWhole), 5_000),
      "a site did not form its ring",
    )
    const rings = () => hosts.map(({ node }) => node?.view?.ring.sequence).join()
    const before = rings()
    round(world)
    demand(world, rings() === before, "a membership changed without a fault")
  }
}

function operate(world: World): void {
  const owner = awaitOwner(world)
  const last = nodeId(world.hosts.size)
  const peers = world.core(1).links.peers
  world.runUntil(() => [...peers.values()].every(({ heard }) => heard !== undefined), 5_000)
  ask(world, nodeId(1), last)
  for (const node of peers.keys()) {
    const result = answerTo(world, world.command(1, { kind: "ping", node, size: 200 }))
    demand(world, result?.kind === "done" && result.ping?.links[0] != null, "a ping got no answer")
  }
  world.command(owner, { kind: "service-stop", service: ledger })
  const hasStopped = world.runUntil(() => world.active(ledger).length === 0, 5_000)
  demand(world, hasStopped, "the service did not stop")
  world.run(300)
  world.command(owner, { kind: "service-start", service: ledger })
  world.command(1, { kind: "key-rotate" })
  world.run(1_200)
}

/** The questions before and after the restart are within the time for which node 1 keeps an answer. */
function restartLast(world: World): void {
  const last = nodeId(world.hosts.size)
  const hasJoined = () => world.core(last).view?.members.length === world.hosts.size
  demand(world, world.runUntil(hasJoined, 20_000), "a node did not join")
  world.run(1_000)
  ask(world, last, nodeId(1))
  world.kill(last)
  world.run(1_000)
  world.start(last)
  demand(world, world.runUntil(hasJoined, 20_000), "a node did not join again")
  world.run(500)
}

function cutOffOwner(world: World): void {
  // Each node must have reached the witness once.
  if (world.now < 5_000) world.run(5_000)
  const owner = awaitOwner(world)
  for (const id of world.hosts.keys()) world.cut(owner, id)
  const { site } = world.host(owner)
  world.cut(world.config.sites.length > 1 ? site : owner, "@witness")
  const hasMoved = world.runUntil(() => world.active(ledger).some((id) => id !== owner), 60_000)
  demand(world, hasMoved, "the service did not fail over")
  world.heal()
  world.run(4_000)
}

function beginCorosync(ages: Ages): Run {
  const world = new CorosyncWorld({ seed: 1, nodes: 2, algorithm: "ffsplit", ages })
  world.witness.clockOffset = 1_000 * ages.date
  const round = (): void => {
    world.killService(world.machine(2))
    world.startService(world.machine(2))
    world.divide([])
    world.run(60_000)
    world.divide([0, 1])
    world.run(60_000)
    demand(world, world.holders().length === 1, "no partition has the vote")
  }
  const subjects = (): readonly Subject[] => [
    arbiterOf(world),
    ...world.machines.map(
      (machine): Subject => ({
        name: "device",
        state: machine.service,
        clocks: [localTime(machine, world.now)],
      }),
    ),
  ]
  return { round, now: () => world.now, subjects }
}

export function demand(world: Pick<World, "now" | "violations">, holds: boolean, otherwise: string): void {
  const [failure = holds ? undefined : `t=${world.now.toFixed(0)} ${otherwise}`] = world.violations
  if (failure !== undefined) throw new Error(failure)
}

/** Runs until the service is active, and returns its node. */
export function awaitOwner(world: World): NodeId {
  const isActive = world.runUntil(() => world.active(ledger).length === 1, 60_000)
  demand(world, isActive, "the service is not active")
  return world.active(ledger)[0] ?? nodeId(0)
}

/** The oracle checks that the answer is the right one. */
export function ask(world: World, from: NodeId, to: NodeId): void {
  const request = world.command(from, { kind: "ask", node: to, text: `at ${world.now}` })
  demand(world, answerTo(world, request)?.kind === "done", `node ${to} did not answer a question at once`)
}

function answerTo(world: World, request: number): CommandResult | undefined {
  const find = () => world.answers.findLast((answer) => answer.request === request)?.result
  world.runUntil(() => find() !== undefined, 1_000)
  return find()
}

export function subjectsOf(world: World): readonly Subject[] {
  const nodes = [...world.hosts.values()].map(
    (host): Subject => ({
      name: "node",
      state: host.node,
      clocks: [localTime(host, world.now), wallClock(host, world.now)],
    }),
  )
  return [arbiterOf(world), ...nodes]
}

function arbiterOf({ witness }: World | CorosyncWorld): Subject {
  return { name: "arbiter", state: witness.state, clocks: [witness.clock()] }
}
