/** Faults injected into a database during the soak. Each fault ends on its own: afterwards every machine is on and connected. */

import { setTimeout as sleep } from "node:timers/promises"
import { draw, type Random } from "../../../node-agent/core/step/random.ts"
import { run, signalAll } from "../../support/cluster/child.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import type { Machine } from "../../support/machines/machine.ts"
import type { Machines } from "../../support/machines/machines.ts"
import { dataDirectoryOf, postmasterOf, serverProcesses } from "../../support/postgresql/machines.ts"
import type { QuorumbeatDatabase } from "../../support/postgresql/quorumbeat.ts"
import type { Watched } from "../../support/postgresql/watched.ts"
import { version } from "./data.ts"
import { program } from "./sessions.ts"

export interface Scene {
  readonly machines: Machines
  readonly database: QuorumbeatDatabase
  /** The application. */
  readonly client: Watched
  readonly random: Random
}

/** Causes it and undoes it. Returns in words what happened to whom. */
export type Fault = (scene: Scene) => Promise<string>

/** Time in ms for a primary to be there again, before something is done to it. */
const primaryLimit = 90_000

export const faults: Readonly<Record<string, Fault>> = {
  async "power-of-primary"(scene) {
    return await lostPower(scene, await primaryOf(scene))
  },
  async "power-of-replica"(scene) {
    return await lostPower(scene, await replicaOf(scene))
  },
  async "agent-killed"(scene) {
    const machine = await anyOf(scene)
    await scene.database.agent(machine.name).kill()
    const pause = between(scene, 100, 5_000)
    await sleep(pause)
    scene.database.agent(machine.name).start()
    return `${machine.name}, started again after ${seconds(pause)}`
  },
  async "server-killed"(scene) {
    const machine = await anyOf(scene)
    // Another fault may have ended it.
    if (serverProcesses(machine).length === 0) return `${machine.name}, where none ran`
    const server = postmasterOf(machine)
    // When a child process dies, it recovers from a crash automatically.
    const pid = pick(scene, [server, serverProcesses(machine).find((each) => each !== server) ?? server])
    signalAll([pid], "SIGKILL")
    return `${machine.name}, ${pid === server ? "its first process" : "one of the others"}`
  },
  async frozen(scene) {
    const machine = await anyOf(scene)
    const what = pick(scene, ["the agent", "the server", "everything"] as const)
    const pause = between(scene, 200, 10_000)
    const agent = scene.database.agent(machine.name)
    if (what === "the agent") agent.signalGroup("SIGSTOP")
    const others = {
      "the agent": [],
      "the server": serverProcesses(machine),
      everything: machine.processes(),
    }
    signalAll(others[what], "SIGSTOP")
    await sleep(pause)
    signalAll(others[what], "SIGCONT")
    agent.signalGroup("SIGCONT")
    return `${what} on ${machine.name} for ${seconds(pause)}`
  },
  async "cable-pulled"(scene) {
    const machine = await anyOf(scene)
    const pause = between(scene, 200, 10_000)
    machine.unplug()
    await sleep(pause)
    machine.plug()
    return `${machine.name} for ${seconds(pause)}`
  },
  async "one-direction-cut"(scene) {
    const machine = await anyOf(scene)
    const pause = between(scene, 200, 10_000)
    const direction = pick(scene, ["from", "to"] as const)
    scene.machines.network.cut(machine.name, direction)
    await sleep(pause)
    scene.machines.network.heal()
    return `${direction} ${machine.name} for ${seconds(pause)}`
  },
  /** The replica has old data when it comes back first, so only the other one or the primary may take over. */
  async "replica-then-primary"(scene) {
    const { database } = scene
    const [primary, replica] = [await primaryOf(scene), await replicaOf(scene)]
    const pause = between(scene, 0, 8_000)
    await database.cluster.turnOff(replica.name)
    await sleep(pause)
    await database.cluster.turnOff(primary.name)
    await sleep(between(scene, 0, 3_000))
    await database.cluster.turnOn(replica.name)
    await sleep(between(scene, 0, 8_000))
    await database.cluster.turnOn(primary.name)
    return `${replica.name}, and ${primary.name} ${seconds(pause)} later`
  },
  async "all-lost"(scene) {
    const { database, machines } = scene
    await Promise.all(machines.all.map(({ name }) => database.cluster.turnOff(name)))
    const order = shuffled(scene, machines.all)
    for (const { name } of order) {
      await database.cluster.turnOn(name)
      await sleep(between(scene, 0, 4_000))
    }
    return `back in the order ${order.map(({ name }) => name).join(", ")}`
  },
  async switchover(scene) {
    const { name } = await replicaOf(scene)
    try {
      await scene.database.move(name)
      return `to ${name}`
    } catch (cause) {
      // Before it is in sync.
      return cause instanceof Error ? cause.message : String(cause)
    }
  },
  async "disk-full"(scene) {
    const machine = await anyOf(scene)
    const pause = between(scene, 1_000, 10_000)
    machine.disk("data").fill()
    await sleep(pause)
    machine.disk("data").free()
    return `${machine.name} for ${seconds(pause)}`
  },
  async "promoted-by-hand"(scene) {
    const machine = await replicaOf(scene)
    try {
      await run([...machine.inside, ...program("pg_ctl", "promote", "-D", dataDirectoryOf(version))])
      return machine.name
    } catch {
      return `${machine.name}, which refused`
    }
  },
}

/** Additional faults for a cluster with a witness. */
export const pairFaults: Readonly<Record<string, Fault>> = {
  async "cut-off"(scene) {
    const machine = await anyOf(scene)
    const pause = between(scene, 200, 15_000)
    await scene.database.cluster.cutOff(machine.name)
    await sleep(pause)
    scene.database.cluster.connect(machine.name)
    return `${machine.name} from the other one and the witness for ${seconds(pause)}`
  },
  async "witness-lost"(scene) {
    const pause = between(scene, 200, 15_000)
    const { witness } = scene.database.cluster
    await witness.kill()
    await sleep(pause)
    await witness.start()
    return `for ${seconds(pause)}`
  },
}

async function lostPower({ database, ...scene }: Scene, { name }: Machine): Promise<string> {
  const pause = between(scene, 0, 10_000)
  await database.cluster.turnOff(name)
  await sleep(pause)
  await database.cluster.turnOn(name)
  return `${name} for ${seconds(pause)}`
}

export async function primaryOf({ machines, database }: Scene): Promise<Machine> {
  const what = "a primary"
  const name = await waitFor({ what, limit: primaryLimit }, async () => (await database.shown())?.owner)
  return machines.of(name)
}

export async function replicaOf(scene: Scene): Promise<Machine> {
  const primary = await primaryOf(scene)
  return pick(
    scene,
    scene.machines.all.filter((each) => each !== primary),
  )
}

/** The primary half of the times. */
export const anyOf = async (scene: Scene): Promise<Machine> =>
  draw(scene.random) < 0.5 ? await primaryOf(scene) : await replicaOf(scene)

export function pick<T>({ random }: Pick<Scene, "random">, list: readonly T[]): T {
  const [found] = list.slice(Math.floor(draw(random) * list.length))
  if (found === undefined) throw new Error("nothing to choose from")
  return found
}

export const between = ({ random }: Pick<Scene, "random">, least: number, most: number): number =>
  Math.round(least + draw(random) * (most - least))

export const shuffled = <T>({ random }: Pick<Scene, "random">, list: readonly T[]): readonly T[] =>
  list
    .map((each) => ({ each, place: draw(random) }))
    .sort((a, b) => a.place - b.place)
    .map(({ each }) => each)

export const seconds = (time: number): string => `${(time / 1_000).toFixed(1)} s`
