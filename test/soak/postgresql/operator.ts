/** What an operator does around a fault: statements on the primary, switchovers, and clearing failures. */
import { setTimeout as sleep } from "node:timers/promises"
import type { OperatorCommand } from "../../../node-agent/core/step/events.ts"
import { reasonOf } from "../../../protocol/result.ts"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { now, waitFor } from "../../support/cluster/waiting.ts"
import type { Machine } from "../../support/machines/machine.ts"
import { NewLines } from "../../support/new-lines.ts"
import { type Fault, pick, primaryOf, replicaOf, type Scene } from "./faults.ts"
import { open } from "./sessions.ts"
import { awaitedBy } from "./site-faults.ts"

/** Time in ms for each step. The recovery from any fault has as long. */
export const limit = 120_000
/** Time in ms for one statement. With `remote_apply`, a commit may wait 20 s for a report on a standby. */
const statementLimit = 30_000
/** Time in ms for which the primary has to stay, to show that no earlier move is still under way. */
const calm = 2_000
/** Time in ms after which a move is ordered again. The cluster drops a move whose target has fallen behind. */
const moveAgainAfter = 40_000

const service = serviceName("db")

/** Repeats a step until it succeeds, because the status may name a primary that has just been replaced. */
export async function withPrimary<T>(
  scene: Scene,
  what: string,
  step: (primary: Machine) => Promise<T>,
): Promise<T> {
  let reason = ""
  const { result } = await waitFor({ what, limit, interval: 500, instead: () => reason }, async () => {
    try {
      return { result: await step(await primaryOf(scene)) }
    } catch (cause) {
      reason = reasonOf(cause)
      return undefined
    }
  })
  return result
}

/** Runs statements that can be repeated, in one session. Returns the first column of the last one's rows. */
export function onPrimary(scene: Scene, ...statements: readonly string[]): Promise<readonly string[]> {
  return withPrimary(scene, statements.join("; ").slice(0, 200), async (primary) => {
    const session = open(primary)
    const timer = setTimeout(() => session.close(), statementLimit)
    try {
      let rows: readonly (readonly string[])[] = []
      for (const statement of statements) rows = await session.query(statement)
      return rows.map(([value = ""]) => value)
    } finally {
      clearTimeout(timer)
      session.close()
    }
  })
}

/**
 * Ends what earlier faults have left: a lasting move, and failures that delay or rule out a node. Resolves with
 * the primary once all machines are in sync.
 */
export function steadyPrimary(scene: Scene): Promise<Machine> {
  const { database, client } = scene
  return withPrimary(scene, "a primary that stays", async (primary) => {
    const before = await client.writtenAfter(now(), limit)
    await order(scene, primary, moveTo(scene, primary, "once"))
    for (const { name } of scene.machines.sites)
      for (const machine of scene.machines.hasWan ? scene.machines.at(name).slice(0, 1) : [primary])
        await order(scene, machine, { kind: "service-cleanup", service })
    await sleep(calm)
    const owner = await database.inSync(limit)
    const after = await client.writtenAfter(now(), limit)
    if (owner !== primary.name || after.machine !== owner || after.timeline !== before.timeline)
      throw new Error(`the primary has changed from ${primary.name} to ${owner}`)
    return primary
  })
}

export interface Move {
  readonly from: Machine
  /** At another site, the cluster chooses among the nodes there. */
  readonly to: Machine
  readonly kind: "once" | "lasting"
}

/** Orders a switchover, and resolves when `hasHappened` says so. */
export async function move(
  scene: Scene,
  { from, to, kind }: Move,
  hasHappened: () => boolean,
): Promise<void> {
  let answer = ""
  let next = 0
  const what = `the switchover from ${from.name} to ${to.name}`
  await waitFor({ what, limit, interval: 200, instead: () => answer }, async () => {
    if (hasHappened()) return true
    if (now() < next) return undefined
    try {
      await order(scene, from, moveTo(scene, to, kind))
      answer = "it was ordered"
      next = now() + moveAgainAfter
    } catch (cause) {
      answer = reasonOf(cause)
      next = now() + 1_000
    }
    return undefined
  })
}

/** A switchover that has to succeed. Resolves when another machine acknowledges writes. */
export async function switchOver(scene: Scene, from: Machine): Promise<string> {
  const since = now()
  const to = await replicaOf(scene)
  const successor = () => scene.client.writtenElsewhere(from.name, since)?.machine
  await move(scene, { from, to, kind: "once" }, () => successor() !== undefined)
  return `a switchover from ${from.name} to ${successor()}`
}

/** The primary has no power until another machine acknowledges writes. */
export async function failOver(scene: Scene, from: Machine): Promise<string> {
  const { cluster } = scene.database
  const since = now()
  await cluster.turnOff(from.name)
  // On a busy machine the standbys may just have left the in-sync set. Then none may take over.
  if (awaitedBy(from).length === 0) {
    await cluster.turnOn(from.name)
    await scene.database.inSync(limit)
    return await failOver(scene, await primaryOf(scene))
  }
  const { machine } = await waitFor({ what: `a failover from ${from.name}`, limit, interval: 200 }, () =>
    scene.client.writtenElsewhere(from.name, since),
  )
  await cluster.turnOn(from.name)
  return `a failover from ${from.name} to ${machine}`
}

/** A switchover or a failover, after which all machines have to get in sync. */
export const replacePrimary: Fault = async (scene) => {
  const replace = pick(scene, [switchOver, failOver])
  await scene.database.inSync(limit)
  const words = await replace(scene, await primaryOf(scene))
  await scene.database.inSync(limit)
  return words
}

/** Returns a function that lists the failures of the service that these agents have logged since this call. */
export function watchFailures({ database }: Scene, machines: readonly Machine[]): () => readonly string[] {
  const logs = machines.map(({ name }) => new NewLines(database.agent(name).node.logFile))
  const found: string[] = []
  for (const log of logs) log.next()
  return () => {
    found.push(
      ...logs.flatMap((log) => log.next()).filter((line) => line.includes('"event":"service-failed"')),
    )
    return found
  }
}

function moveTo({ database }: Scene, { name }: Machine, kind: Move["kind"]): OperatorCommand {
  const to = nodeId(database.agent(name).node.id)
  return { kind: "service-move", service, to, ...(kind === "once" && { once: true }) }
}

async function order({ database }: Scene, { name }: Machine, command: OperatorCommand): Promise<void> {
  const result = await database.agent(name).command(command)
  if (result.kind === "refused") throw new Error(`${name} refuses ${command.kind}: ${result.message}`)
}
