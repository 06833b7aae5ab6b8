/** Common interface of the PostgreSQL high-availability systems under comparison, each with one set of settings. */
import { asOwner, ownerOf } from "../../../node-agent/resources/postgresql/owner.ts"
import type { Child } from "../../support/cluster/child.ts"
import type { SitePlan } from "../../support/cluster/layout.ts"
import type { Machine } from "../../support/machines/machine.ts"
import { type Machines, twoSites } from "../../support/machines/machines.ts"
import { connect } from "../../support/postgresql/servers.ts"

export const port = 5432

export interface Layout {
  /** The machines with data. */
  readonly databases: readonly string[]
  /** Machines without data. With `sites`, they are at the third location. */
  readonly helpers: readonly string[]
  readonly sites?: readonly SitePlan[]
}

export function oneSite(...helpers: readonly string[]): Layout {
  return { databases: ["a1", "a2", "a3"], helpers }
}

export function sitesOf(nodesPerSite: number, ...helpers: readonly string[]): Layout {
  const { names, sites } = twoSites(nodesPerSite)
  return { databases: names, helpers, sites }
}

export interface Stage {
  readonly machines: Machines
  readonly directory: string
  /** The size of a WAL segment. */
  readonly segmentMegabytes: number
}

export interface System {
  /** As on the command line. */
  readonly name: string
  readonly title: string
  readonly layout: Layout
  /** Time in ms in which its periodic checks repeat. Faults are spread over it. */
  readonly period: number
  /** Where an application connects, as the system's documentation says. */
  readonly addresses: (stage: Stage) => readonly string[]
  /** All machines are on. Resolves when the servers are being created. */
  begin(stage: Stage): Promise<void>
  /** The programs that the machine starts after the power has returned. */
  boot(stage: Stage, machine: string): Promise<void>
  /** As an operator does it. Resolves when the system has taken the order, or has finished. */
  switchover(stage: Stage, primary: string): Promise<void>
  /** Every machine has its part, so that the next fault may happen. */
  isWhole(stage: Stage, primary: string): Promise<boolean>
  /** Whether earlier faults no longer delay a failover to the other site. Without it, they never do. */
  isSettled?(): Promise<boolean>
  /** Ends what runs outside the machines. */
  end?(): Promise<void>
}

/** Runs on the machine until it ends or the power fails. */
export function launch(
  { machines, directory }: Stage,
  machine: string,
  program: readonly string[],
  environment: Readonly<Record<string, string>> = {},
): Child {
  const [name = ""] = program
  const logFile = `${directory}/${machine}-${name}.log`
  return machines.of(machine).start(name, asOwner(ownerOf("/"), program), { logFile, environment })
}

/** Replicas that receive from the server of this machine, and how many of them a write waits for. */
export async function replicasOf(machine: Machine): Promise<{ streaming: number; synchronous: number }> {
  const session = connect(machine.folder("sockets"), port)
  try {
    const [[streaming, synchronous] = []] =
      await session.query(`SELECT count(*) FILTER (WHERE state = 'streaming'),
      count(*) FILTER (WHERE sync_state IN ('sync', 'quorum')) FROM pg_stat_replication`)
    return { streaming: Number(streaming), synchronous: Number(synchronous) }
  } catch {
    // It does not run, or is no primary.
    return { streaming: 0, synchronous: 0 }
  } finally {
    session.close()
  }
}
