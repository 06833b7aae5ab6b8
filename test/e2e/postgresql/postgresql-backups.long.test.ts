// The commands of docs/how-to/postgresql/backups.md, with pgBackRest and real agents. The machines have no systemd, so the test
// starts and stops the agents itself. The repository is a directory that both machines mount.

import { execFileSync } from "node:child_process"
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, expect, it } from "vitest"
import { fetchConfigurationText } from "../../../node-agent/cli/agent-client.ts"
import { serviceName } from "../../../protocol/units.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { blocksOf } from "../../support/pages/pages.ts"
import { dataDirectory as data, databaseDisks, installServers } from "../../support/postgresql/machines.ts"
import { connect, joinsSoon } from "../../support/postgresql/servers.ts"
import { useLab } from "../lab.ts"
import { startCommand } from "../rehearse/operator.ts"

const [configuration = "", toml = "", setUp = "", backUp = "", ...restores] = blocksOf(
  "docs/how-to/postgresql/backups.md",
).map(({ text }) => text)
const [stop = "", restore = "", handOver = "", reinit = "", elsewhere = ""] = restores

const port = 5432
const patiently = { timeout: 120_000, interval: 200 }
const workplace = await createWorkplace("backups", [joinsSoon])
const repository = join(workplace.directory, "repository")
mkdirSync(repository)
execFileSync("chown", ["postgres:", repository])

const lab = useLab({
  name: "backups",
  program: workplace.program,
  sites: [{ name: "a", nodes: ["a1", "a2"] }],
  hasWitness: true,
  hasLedger: false,
  machines: {
    disks: {
      ...databaseDisks(600),
      pgbackrest: { place: "/etc/pgbackrest" },
      pgbackrestLog: { place: "/var/log/pgbackrest", owner: "postgres" },
    },
    setup: `mount --bind '${repository}' /var/lib/pgbackrest`,
  },
  services: [
    {
      name: serviceName("accounts"),
      keys: { replicas: true },
      resources: [{ kind: "postgresql", name: "data", data, settings: { shared_buffers: "16MB" } }],
    },
  ],
  companions: ({ machines }) => installServers(machines.all, port, 1),
})
afterAll(() => removeWorkplace(workplace))

const other = (node: string): string => (node === "a1" ? "a2" : "a1")

async function quorumbeat(node: string, line: string): Promise<void> {
  const { status, output } = await startCommand(workplace.program, lab.agent(node), line).ended
  expect(status, `${line}: ${output}`).toBe(0)
}

/** Runs a block of the page on a node. */
async function run(node: string, block: string): Promise<void> {
  for (const part of block.split(/^((?:quorumbeat|systemctl) .*)\n/m).filter((each) => each !== "")) {
    if (part.startsWith("quorumbeat ")) await quorumbeat(node, part.slice("quorumbeat ".length))
    else if (part === "systemctl stop quorumbeat") await lab.agent(node).stop(patiently.timeout)
    else if (part === "systemctl start quorumbeat") {
      lab.agent(node).start()
      await lab.settled()
    } else {
      const shell = lab.machines.of(node).start("shell", ["sh", "-ec", `cd /\n${part}`])
      await shell.ended
      expect(shell.fate, `${part}${readFileSync(shell.logFile, "utf8")}`).toBe("ended with status 0")
    }
  }
}

async function ask(node: string, statement: string): Promise<string> {
  const client = connect(lab.machines.of(node).folder("sockets"), port)
  return (await client.query(statement).finally(() => client.close()))[0]?.[0] ?? ""
}

const service = async (node: string) => (await lab.presentStatusOf(lab.agent(node))).services[0]

async function runsOn(node: string): Promise<void> {
  await expect.poll(() => service(node), patiently).toMatchObject({ state: "running", owner: node })
}

/** Returns the primary. */
async function inSync(): Promise<string> {
  const roles = async () => (await service("a1"))?.replicas?.map((each) => each.in_sync && each.role).sort()
  await expect.poll(roles, patiently).toEqual(["following", "primary"])
  return (await service("a1"))?.owner ?? ""
}

/** Each event gets a WAL segment of its own. */
async function write(node: string, event: string): Promise<void> {
  await ask(node, `INSERT INTO events (name) VALUES ('${event}')`)
  await ask(node, "SELECT pg_switch_wal()")
}

const events = (node: string): Promise<string> =>
  ask(node, "SELECT string_agg(name, ', ' ORDER BY id) FROM events")

/** pgBackRest fails on a node whose repository path is wrong. */
function configure(node: string, isReachable = true): void {
  // The machines share /tmp, where the locks are by default.
  const text = `${configuration}lock-path=/run/postgresql/pgbackrest\n`
  const file = join(lab.machines.of(node).folder("pgbackrest"), "pgbackrest.conf")
  writeFileSync(file, isReachable ? text : text.replace("/var/lib/pgbackrest", "/nowhere"))
}

async function failOver(from: string): Promise<void> {
  await lab.machines.of(from).turnOff()
  await runsOn(other(from))
}

async function bringBack(node: string): Promise<void> {
  configure(node)
  await lab.machines.of(node).turnOn()
  lab.agent(node).start()
  await lab.settled()
  await inSync()
}

it("[PG13] [RS17] a backup is restored across a switchover and a failover", {
  timeout: 900_000,
}, async () => {
  const first = await inSync()
  const second = other(first)
  for (const node of [first, second]) configure(node)
  const active = await fetchConfigurationText(lab.agent(first).node.runtimeDirectory)
  const next = active
    .replace(/^settings = .*\n/m, toml.slice(toml.indexOf("settings = ")))
    .replace(/^version = (\d+)/m, (_, version) => `version = ${Number(version) + 1}`)
  writeFileSync(join(workplace.directory, "next.toml"), next)
  await quorumbeat(first, `config apply ${join(workplace.directory, "next.toml")} --yes`)
  await run(first, setUp)
  await ask(first, "CREATE TABLE events (id serial, name text)")
  for (const node of [second, first]) await run(node, backUp)

  // Neither primary can archive its last segments.
  configure(first, false)
  await write(first, "before the switchover")
  await inSync()
  await quorumbeat(first, `service move accounts ${second} --once`)
  await runsOn(second)
  configure(first)
  await inSync()
  configure(second, false)
  await write(second, "before the failover")
  const status = async () => (await startCommand(workplace.program, lab.agent(first), "status").ended).output
  await expect.poll(status, patiently).toContain("archiving fails")
  await failOver(second)
  await write(first, "after the failover")
  const target = await ask(first, "SELECT now()")
  await write(first, "the mistake")
  await bringBack(second)

  const kept = "before the switchover, before the failover, after the failover"
  // The standby gets the backup, so the other node is the one with the newest data.
  const copied = await inSync()
  const restored = other(copied)
  await run(copied, stop)
  await run(restored, restore.replace(/--target=".*?"/, `--target="${target}"`))
  expect(await events(restored)).toBe(kept)
  await run(restored, handOver.replace("a1", restored))
  await runsOn(restored)
  await run(restored, reinit.replace("a2", copied))
  await inSync()
  await run(restored, backUp)

  // The restore's settings are now on both nodes.
  expect(readFileSync(lab.machines.of(copied).path(`${data}/postgresql.auto.conf`), "utf8")).toMatch(
    /^restore_command = '.+/m,
  )
  await write(restored, "after the restore")
  await failOver(restored)
  expect(await events(copied)).toBe(`${kept}, after the restore`)
  await bringBack(restored)
  await lab.cluster.healthy(patiently.timeout)

  // The standby's machine stands in for one outside the cluster.
  const primary = await inSync()
  const spare = other(primary)
  await run(primary, stop.split("\n")[0] ?? "")
  await lab.agent(spare).stop(patiently.timeout)
  const histories = () =>
    readdirSync(join(repository, "archive/accounts/15-1")).filter((name) => name.endsWith(".history"))
  const before = histories()
  await run(spare, `rm -f ${data}/postmaster.pid\n${elsewhere}`)
  await expect.poll(() => ask(spare, "SELECT pg_is_in_recovery()"), patiently).toBe("f")
  await write(spare, "elsewhere")
  expect(await events(spare)).toBe(`${kept}, after the restore, elsewhere`)
  await run(spare, "pg_ctlcluster 15 main stop")
  expect(histories()).toEqual(before)
})
