// The commands of daily work, as docs/how-to/postgresql/operate.md describes them, on a pair with real agents.

import { existsSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { afterAll, describe, expect, it } from "vitest"
import { fetchConfigurationText } from "../../../node-agent/cli/agent-client.ts"
import { serviceName } from "../../../protocol/units.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { dataDirectory as data, databaseDisks, installServers } from "../../support/postgresql/machines.ts"
import { connect, joinsSoon } from "../../support/postgresql/servers.ts"
import { useLab } from "../lab.ts"
import { startCommand } from "../rehearse/operator.ts"

const port = 5544
const settings = { shared_buffers: "16MB", wal_keep_size: "64MB", max_connections: "50", work_mem: "5MB" }
const workplace = await createWorkplace("postgresql-daily", [joinsSoon])
const patiently = { timeout: 90_000, interval: 200 }

const lab = useLab({
  name: "postgresql-daily",
  program: workplace.program,
  sites: [{ name: "a", nodes: ["a1", "a2"] }],
  hasWitness: true,
  hasLedger: false,
  machines: { isContainer: true, disks: databaseDisks(600) },
  services: [
    {
      name: serviceName("db"),
      keys: { replicas: true },
      resources: [{ kind: "postgresql", name: "data", data, port, settings }],
    },
  ],
  companions: ({ machines }) => installServers(machines.all, port, 1),
})
afterAll(() => removeWorkplace(workplace))

const start = (line: string) => startCommand(workplace.program, lab.agent("a1"), line)
const output = async (line: string): Promise<string> => (await start(line).ended).output
const other = (node: string): string => (node === "a1" ? "a2" : "a1")
const activeText = (): Promise<string> => fetchConfigurationText(lab.agent("a1").node.runtimeDirectory)

async function run(line: string): Promise<string> {
  // Some commands read the data directory of their own machine.
  const ended = await startCommand(workplace.program, lab.agent("a1"), line, lab.machines.of("a1").inside)
    .ended
  expect(ended.status, ended.output).toBe(0)
  return ended.output
}

async function apply(text: string): Promise<string> {
  const version = Number(/^version = (\d+)/m.exec(await activeText())?.[1]) + 1
  const file = join(workplace.directory, "next.toml")
  writeFileSync(file, text.replace(/^version = \d+/m, `version = ${version}`))
  return run(`config apply ${file} --yes`)
}

async function ask(node: string, statement: string): Promise<string | undefined> {
  const client = connect(lab.machines.of(node).folder("sockets"), port)
  return (await client.query(statement).finally(() => client.close()))[0]?.[0]
}

function byHand(node: string, action: string): void {
  lab.machines.of(node).run("pg_ctlcluster", "--skip-systemctl-redirect", "15", "main", action)
}

const service = async () => (await lab.presentStatusOf(lab.agent("a1"))).services[0]

/** Returns the primary. */
async function inSync(): Promise<string> {
  const roles = async () => (await service())?.replicas?.map((each) => each.in_sync && each.role).sort()
  await expect.poll(roles, patiently).toEqual(["following", "primary"])
  return (await service())?.owner ?? ""
}

let rows = 0
async function write(node: string): Promise<void> {
  await ask(node, "CREATE TABLE IF NOT EXISTS written (); INSERT INTO written DEFAULT VALUES")
  rows += 1
  expect(await ask(node, "SELECT count(*) FROM written")).toBe(String(rows))
}

describe("daily work", { timeout: 300_000 }, () => {
  it("[LC8] [RS32] settings are reloaded, and one command raises and lowers limits", async () => {
    const primary = await inSync()
    await write(primary)
    const started = await ask(primary, "SELECT pg_postmaster_start_time()")
    const changed = (await activeText()).replace('"5MB"', '"8MB", max_locks_per_transaction = "80"')
    expect(await apply(changed.replace('"50"', '"40"'))).toContain("service db keeps running")
    for (const node of ["a1", "a2"])
      await expect.poll(() => ask(node, "SHOW work_mem"), patiently).toBe("8MB")
    expect(await ask(primary, "SELECT pg_postmaster_start_time()")).toBe(started)
    await expect
      .poll(() => output("status"), patiently)
      .toContain("restart pending for max_connections, max_locks_per_transaction")
    const { epoch } = (await service()) ?? {}
    const printed = await run("service restart db")
    process.stdout.write(printed)
    expect(printed.match(/restarting the \w+/g)?.map((line) => line.slice(15))).toEqual([
      "replica",
      "primary",
      "replica",
    ])
    for (const node of ["a1", "a2"]) {
      expect(await ask(node, "SHOW max_connections")).toBe("40")
      expect(await ask(node, "SHOW max_locks_per_transaction")).toBe("80")
    }
    expect(await service()).toMatchObject({ epoch, owner: primary, failures: [] })
    expect(await output("status")).not.toContain("restart pending")
    await write(primary)
  })

  it("[RS31] in maintenance both servers are stopped and started by hand, and a failover works later", async () => {
    const primary = await inSync()
    await run("maintenance on db")
    byHand(other(primary), "stop")
    await expect.poll(() => output("status"), patiently).toContain("its replica is stopped")
    byHand(other(primary), "start")
    await inSync()
    byHand(primary, "stop")
    await expect
      .poll(() => output("status"), patiently)
      .toMatch(/a service is down.*takes no writes: it is stopped/s)
    byHand(primary, "start")
    await expect.poll(() => output("status"), patiently).toContain("1 of 1 running")
    await write(primary)
    await run("maintenance off db")
    // The agent restarts the replica, which listens only on localhost.
    await expect
      .poll(() => ask(other(primary), "SHOW listen_addresses").catch(String), patiently)
      .toContain(",")
    await lab.cluster.healthy(patiently.timeout)
    await run(`service restart db ${primary}`)
    await write(primary)
    await lab.agent(primary).kill()
    const survivor = lab.agent(other(primary))
    await expect
      .poll(async () => (await survivor.status())?.status.services[0], patiently)
      .toMatchObject({ state: "running", owner: survivor.name })
    await write(survivor.name)
  })

  it("[S17] a primary that is still stopped when maintenance ends is recovered", async () => {
    const primary = await inSync()
    await run("maintenance on db")
    byHand(primary, "stop")
    await run("maintenance off db")
    await expect.poll(async () => (await service())?.failures.length, patiently).toBe(1)
    await write(await inSync())
    await run("service cleanup db")
  })

  it("[RS33] reinit replaces a replica that is in sync, damaged, or another database", async () => {
    const primary = await inSync()
    const replica = other(primary)
    const machine = lab.machines.of(replica)
    expect(await output(`service reinit db ${primary} --yes`)).toContain("has the primary")
    expect(await output(`service reinit db ${replica}`)).toContain("no failover is possible")
    machine.run("install", "--owner=postgres", "/dev/null", `${data}/stray`)
    const interrupted = start(`service reinit db ${replica} --yes`)
    await expect
      .poll(async () => (await service())?.replicas?.some((each) => !each.in_sync), patiently)
      .toBe(true)
    interrupted.child.kill("SIGKILL")
    await inSync()
    expect(existsSync(machine.path(`${data}/stray`))).toBe(false)
    const initdb = `runuser -u postgres -- /usr/lib/postgresql/15/bin/initdb --no-sync ${data}`
    for (const damage of [
      `echo >${data}/global/pg_control`,
      `rm -r ${data}/* && ${initdb} && rm ${data}/*hba.conf ${data}/postgresql.conf`,
    ]) {
      await run("maintenance on db")
      byHand(replica, "stop")
      machine.run("sh", "-c", damage)
      await write(primary)
      await run("maintenance off db")
      await sleep(2_000)
      expect(await run(`service reinit db ${replica} --yes`)).toContain(`${replica}: copied, in sync`)
      expect(await ask(replica, "SELECT count(*) FROM written")).toBe(String(rows))
    }
  })

  it("[RS34] after service remove only the primary takes writes, and adding it again keeps them", async () => {
    const primary = await inSync()
    const text = await activeText()
    const printed = await run("service remove db --yes")
    process.stdout.write(printed)
    expect(printed).toContain(`${primary}: stopped, and now an ordinary writable server`)
    expect(printed).toContain(`${other(primary)}: stopped, and still a read-only standby`)
    byHand(primary, "start")
    await write(primary)
    byHand(primary, "stop")
    expect(readFileSync(lab.machines.of(other(primary)).path(`${data}/standby.signal`), "utf8")).toBe("")
    // The old standby is ready long before the node with the newer writes.
    await lab.agent(primary).stop(patiently.timeout)
    const at = lab.agent(other(primary))
    const version = Number(/^version = (\d+)/m.exec(text)?.[1]) + 2
    const file = join(workplace.directory, "again.toml")
    writeFileSync(file, text.replace(/^version = \d+/m, `version = ${version}`))
    expect(await startCommand(workplace.program, at, `config apply ${file} --yes`).ended).toMatchObject({
      status: 0,
    })
    await expect.poll(async () => (await lab.presentStatusOf(at)).services[0]?.down, patiently).toBe(true)
    lab.agent(primary).start()
    await lab.settled()
    expect(await inSync()).toBe(primary)
    await write(primary)
  })
})
