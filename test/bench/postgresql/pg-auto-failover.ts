/**
 * pg_auto_failover with its monitor on a machine of its own. Its documentation names the settings and their defaults:
 * "Configuring pg_auto_failover", on pg-auto-failover.readthedocs.io.
 */
import { appendFileSync } from "node:fs"
import { join } from "node:path"
import { asOwner, ownerOf } from "../../../node-agent/resources/postgresql/owner.ts"
import { run } from "../../support/cluster/child.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { connect } from "../../support/postgresql/servers.ts"
import { launch, oneSite, port, replicasOf, type Stage, type System } from "./system.ts"

export interface AutoFailoverSettings {
  /** Of the monitor, in ms or as a number, without their prefix `pgautofailover.`. */
  readonly monitor: Readonly<Record<string, number>>
  /** Of the section `timeout` on each machine with data, in seconds. */
  readonly keeper: Readonly<Record<string, number>>
}

const monitor = "m1"
const layout = oneSite(monitor)
const { databases } = layout
const data = "/var/lib/postgresql/data"
const environment = {
  PATH: "/usr/lib/postgresql/15/bin:/usr/sbin:/usr/bin:/sbin:/bin",
  HOME: "/var/lib/postgresql",
  // Its default is shared by all machines here.
  XDG_RUNTIME_DIR: "/run/postgresql",
}
const creationLimit = 120_000

export function pgAutoFailover(name: string, title: string, settings: AutoFailoverSettings): System {
  const create = (stage: Stage, machine: string, ...parameters: readonly string[]): unknown => {
    const own = ["--pgdata", data, "--pgport", String(port), "--hostname", stage.machines.of(machine).address]
    const access = ["--auth", "trust", "--no-ssl"]
    return launch(
      stage,
      machine,
      ["pg_autoctl", "create", ...parameters, ...own, ...access, "--run"],
      environment,
    )
  }
  return {
    name,
    title,
    layout,
    period: 10_000,
    addresses: ({ machines }) => databases.map((each) => machines.of(each).address),
    async begin(stage) {
      create(stage, monitor, "monitor")
      await answers(stage, monitor)
      const lines = Object.entries(settings.monitor).map(
        ([key, value]) => `pgautofailover.${key} = ${value}\n`,
      )
      await configure(stage, monitor, "postgresql.conf", lines.join(""))
      const uri = `postgres://autoctl_node@${stage.machines.of(monitor).address}:${port}/pg_auto_failover`
      for (const machine of databases) {
        create(stage, machine, "postgres", "--name", machine, "--monitor", uri, "--pg-hba-lan")
        // The first one is the primary, of which the others are copies.
        await answers(stage, machine)
        await configure(stage, machine, "pg_hba.conf", "host all all 10.98.0.0/24 trust\n")
        for (const [key, value] of Object.entries(settings.keeper))
          await control(stage, machine, "config", "set", `timeout.${key}`, String(value))
        // Without settings there is nothing to read again, and an agent that has just started would end.
        if (Object.keys(settings.keeper).length > 0) await control(stage, machine, "reload")
      }
    },
    async boot(stage, machine) {
      launch(stage, machine, ["pg_autoctl", "run", "--pgdata", data], environment)
    },
    async switchover(stage) {
      await control(stage, monitor, "perform", "switchover")
    },
    async isWhole({ machines }, primary) {
      const { streaming, synchronous } = await replicasOf(machines.of(primary))
      if (streaming < databases.length - 1 || synchronous === 0) return false
      const session = connect(machines.of(monitor).folder("sockets"), port, "pg_auto_failover")
      const settled = "reportedstate = goalstate AND reportedstate IN ('primary', 'secondary')"
      const rows = await session.query(`SELECT count(*) FROM pgautofailover.node WHERE ${settled}`)
      session.close()
      return Number(rows[0]?.[0]) === databases.length
    },
  }
}

async function control(
  { machines }: Stage,
  machine: string,
  ...parameters: readonly string[]
): Promise<void> {
  const variables = Object.entries(environment).map(([name, value]) => `${name}=${value}`)
  const program = asOwner(ownerOf("/"), ["pg_autoctl", ...parameters, "--pgdata", data])
  await run([...machines.of(machine).inside, "env", ...variables, ...program])
}

/** Adds lines to a file of the server, which reads it again. */
async function configure({ machines }: Stage, machine: string, file: string, lines: string): Promise<void> {
  const own = machines.of(machine)
  appendFileSync(join(own.folder("data"), "data", file), lines)
  const session = connect(own.folder("sockets"), port)
  await session.query("SELECT pg_reload_conf()")
  session.close()
}

async function answers({ machines }: Stage, machine: string): Promise<void> {
  await waitFor(
    { what: `the server of ${machine} answers`, limit: creationLimit, interval: 500 },
    async () => {
      const session = connect(machines.of(machine).folder("sockets"), port)
      const isThere = await session.query("SELECT 1").then(
        () => true,
        () => false,
      )
      session.close()
      return isThere || undefined
    },
  )
}
