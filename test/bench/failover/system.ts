/** Common interface of the products that move a virtual IP between nodes. */
import { pace, waitFor } from "../../support/cluster/waiting.ts"
import type { Equipment } from "../../support/machines/machine.ts"
import type { Stage } from "../../support/virtual-ips/stage.ts"
import type { Peer } from "../peers.ts"
import type { PhaseTimes } from "../phases.ts"

export interface System {
  /** As in the table and on the command line. */
  readonly name: string
  readonly title: string
  /** The other product that it needs. */
  readonly peer?: Peer
  /** Milliseconds from one heartbeat of a node to its next. */
  readonly heartbeat: number
  /** Three by default. */
  readonly nodes?: readonly string[]
  /** Each fault hits a new cluster, because the system would take long to get back to its normal state. */
  readonly isSingleUse?: boolean
  readonly equipment?: Equipment
  /** Writes what the nodes need; called once, before any of them starts. */
  prepare(stage: Stage): Promise<void>
  /** Starts it on one node. */
  startOne(stage: Stage, node: string): void
  /** Once all nodes have been started for the first time. */
  configure?(stage: Stage): Promise<void>
  /** All nodes are members again, whatever the client hears. */
  isWhole(stage: Stage): Promise<boolean>
  /** Where the time went, from the fault to the successor's first answer. */
  phases?(successor: string, fault: number, answer: number): PhaseTimes | undefined
  /** Ends what runs outside the machines. */
  end?(): Promise<void>
}

export async function start(system: System, stage: Stage, limit: number): Promise<void> {
  await system.prepare(stage)
  await stage.machines.turnOn()
  for (const node of stage.nodes) system.startOne(stage, node)
  await system.configure?.(stage)
  await whole(system, stage, limit)
}

/** Restarts the machines, and the system on them. */
export async function restart(
  system: System,
  stage: Stage,
  nodes: readonly string[],
  limit: number,
): Promise<void> {
  for (const node of nodes) await stage.machines.of(node).turnOff()
  await stage.machines.turnOn()
  for (const node of nodes) system.startOne(stage, node)
  await whole(system, stage, limit)
}

export async function whole(system: System, stage: Stage, limit: number): Promise<void> {
  const what = `${system.name}: all nodes are members`
  await waitFor({ what, limit, interval: pace }, async () => (await system.isWhole(stage)) || undefined)
  await stage.settled(limit, stage.nodes, ["ipv4"])
}
