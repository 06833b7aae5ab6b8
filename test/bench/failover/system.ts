/** Common interface of the products that move a virtual IP between nodes, with the faults to inject and repair. */
import { pace, waitFor } from "../../support/cluster/waiting.ts"
import type { Equipment, Machine } from "../../support/machines/machine.ts"
import type { Stage } from "../../support/virtual-ips/stage.ts"

export interface System {
  /** As in the table and on the command line. */
  readonly name: string
  readonly title: string
  readonly equipment?: Equipment
  /** Writes what the nodes need; called once, before any of them starts. */
  prepare(stage: Stage): Promise<void>
  /** Starts it on one node. */
  startOne(stage: Stage, node: string): void
  /** Once all nodes have been started for the first time. */
  configure?(stage: Stage): Promise<void>
  /** All nodes are members again, whatever the client hears. */
  isWhole(stage: Stage): Promise<boolean>
  /** Ends what runs outside the machines. */
  end?(): Promise<void>
}

export const faults = ["kill", "link-down", "stop"] as const
export type Fault = (typeof faults)[number]

export const faultTitles: Readonly<Record<Fault, string>> = {
  kill: "kill -9 of all its processes on the owner",
  "link-down": "the owner's cable pulled",
  stop: "SIGSTOP of all its processes on the owner",
}

export async function start(system: System, stage: Stage, limit: number): Promise<void> {
  await system.prepare(stage)
  await stage.machines.turnOn()
  for (const node of stage.nodes) system.startOne(stage, node)
  await system.configure?.(stage)
  await whole(system, stage, limit)
}

export function inject(fault: Fault, machine: Machine): void {
  if (fault === "link-down") machine.unplug()
  else machine.signal(fault === "kill" ? "SIGKILL" : "SIGSTOP")
}

/** Restarts the machine, and the system on it. */
export async function mend(system: System, stage: Stage, node: string, limit: number): Promise<void> {
  await stage.machines.of(node).turnOff()
  await stage.machines.of(node).turnOn()
  system.startOne(stage, node)
  await whole(system, stage, limit)
}

async function whole(system: System, stage: Stage, limit: number): Promise<void> {
  const what = `${system.name}: all nodes are members`
  await waitFor({ what, limit, interval: pace }, async () => (await system.isWhole(stage)) || undefined)
  await stage.settled(limit, stage.nodes, ["ipv4"])
}
