// The commands of docs/how-to/migrate/patroni.md, with Debian's Patroni, its helper scripts and etcd. `systemctl` is
// a stand-in that starts Patroni's process and signals only that one, as Debian's unit does.

import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, it } from "vitest"
import { DatabasePair, type Node, nodes } from "../../support/pages/database-pair.ts"
import { blocksOf } from "../../support/pages/pages.ts"
import { doubled, longestPause } from "../../support/postgresql/writes.ts"

const [service = "", check = "", pause = "", stop = "", handOver = "", cleanUp = "", ...back] = blocksOf(
  "docs/how-to/migrate/patroni.md",
).map(({ text }) => text)
const [remove = "", cleanStandby = "", startLeader = "", startReplica = ""] = back

const systemctl = `systemctl() {
  case "$*" in
    "start patroni")
      setpriv --reuid postgres --regid postgres --init-groups env -C / patroni /etc/patroni/config.yml >>~/patroni.log 2>&1 &
      echo $! >~/patroni.pid ;;
    "stop patroni") kill $(cat ~/patroni.pid); while [ -e /proc/$(cat ~/patroni.pid) ]; do sleep 0.1; done ;;
    *) [ "$*" = "mask patroni" ] || [ "$*" = "unmask patroni" ] ;;
  esac
}\n`
const patronictl = "patronictl -c /etc/patroni/config.yml"

const pair = new DatabasePair("postgresql-from-patroni", { patroni: { place: "/etc/patroni" } })
const addressOf = (name: Node | "own"): string => pair.machines.of(name).address
const run = (node: Node, block: string) =>
  pair.machines.must(node, systemctl + block.replace("$(hostname)", addressOf(node)))

/** After Debian's /etc/patroni/config.yml.in. JSON is a part of YAML. */
function configurationOf(name: Node): unknown {
  const address = addressOf(name)
  const hba = ["local all all peer", "host all all 10.98.0.0/16 trust", "host replication all all md5"]
  const parameters = { max_connections: 60, work_mem: "7MB" }
  const postgresql = { use_pg_rewind: true, use_slots: true, parameters, pg_hba: hba }
  return {
    ...{ scope: "15-main", name, etcd3: { hosts: [`${addressOf("own")}:2379`] } },
    restapi: { listen: `${address}:8008`, connect_address: `${address}:8008` },
    bootstrap: {
      method: "pg_createcluster",
      pg_createcluster: { command: "/usr/share/patroni/pg_createcluster_patroni" },
      dcs: { ttl: 30, loop_wait: 2, retry_timeout: 10, synchronous_mode: true, postgresql },
    },
    postgresql: {
      create_replica_method: ["pg_clonecluster"],
      pg_clonecluster: { command: "/usr/share/patroni/pg_clonecluster_patroni" },
      ...{ listen: "*:5432", connect_address: `${address}:5432`, use_unix_socket: true },
      data_dir: "/var/lib/postgresql/15/main",
      bin_dir: "/usr/lib/postgresql/15/bin",
      config_dir: "/etc/postgresql/15/main",
      pgpass: "/var/lib/postgresql/15-main.pgpass",
      authentication: {
        replication: { username: "replicator", password: "replicator" },
        superuser: { username: "postgres" },
      },
      parameters: { unix_socket_directories: "/var/run/postgresql/" },
    },
  }
}

const answers = (node: Node, path: string) =>
  pair.until("own", `curl -fs http://${addressOf(node)}:8008${path}`)
const hasSyncStandby = (node: Node) => pair.until(node, `${patronictl} list | grep 'Sync Standby'`)

async function startPatroni(): Promise<void> {
  const url = `http://${addressOf("own")}:2379`
  await pair.machines.must("own", `etcd --listen-client-urls ${url} --advertise-client-urls ${url} &`)
  await pair.until("own", `curl -fs ${url}/health | grep true`)
  for (const node of nodes) {
    const file = join(pair.machines.of(node).folder("patroni"), "config.yml")
    writeFileSync(file, JSON.stringify(configurationOf(node)))
    await run(node, "systemctl start patroni")
    await answers("a1", "/primary")
  }
  await hasSyncStandby("a1")
}

it("[PG6] the agents take over from Patroni without a restart of the primary", {
  timeout: 600_000,
}, async () => {
  await startPatroni()
  await pair.startClient("a1", nodes.map(addressOf))
  await pair.form()
  const started = await pair.ask("a1", "SELECT pg_postmaster_start_time()")
  for (const node of nodes) {
    const { status, output } = await pair.machines.on(node, pair.editing(service) + check)
    const errors = output.split("\n").filter((line) => line.startsWith("service accounts, resource"))
    expect(errors).toEqual([expect.stringContaining("Patroni manages the server")])
    expect(status).not.toBe(0)
  }

  await run("a1", pause)
  await run("a2", stop)
  const began = pair.writes.at(-1)?.acknowledged ?? 0
  await run("a1", stop)
  const unanswered = performance.now()
  await run("a1", handOver)
  await answers("a1", "/primary")
  process.stdout.write(`no health checks for ${Math.round(performance.now() - unanswered)} ms\n`)
  await pair.inSync("a1")
  await pair.writesOn("a1")
  process.stdout.write(`no writes for ${Math.round(longestPause(pair.writes, began))} ms\n`)
  expect(await pair.ask("a1", "SELECT pg_postmaster_start_time()")).toBe(started)

  const slots = "SELECT string_agg(slot_name, ',') FROM pg_replication_slots"
  expect(await pair.ask("a1", slots)).toBe("a2")
  for (const node of nodes) await run(node, cleanUp)
  expect(await pair.ask("a1", slots)).toBe("")
  await answers("a2", "/sync")
  await pair.healthy(...nodes)

  await run("a1", "quorumbeat service move accounts a2")
  await pair.inSync("a2")
  await pair.writesOn("a2")
  for (const node of nodes)
    expect((await pair.ask(node, "SHOW max_connections")) + (await pair.ask(node, "SHOW work_mem"))).toBe(
      "607MB",
    )
  expect(await pair.lostOn("a2")).toEqual([])
})

it("[PG18] Patroni takes over again, with another leader than it last had", {
  timeout: 600_000,
}, async () => {
  expect(await run("a1", remove)).toContain("a2: stopped, and now an ordinary writable server")
  await run("a1", cleanStandby)
  await run("a2", startLeader)
  await run("a1", startReplica)
  await pair.writesOn("a2")
  await answers("a1", "/sync")
  await hasSyncStandby("a2")
  await run("a2", `${patronictl} switchover --force --leader a2 --candidate a1`)
  await pair.writesOn("a1")
  expect(await pair.lostOn("a1")).toEqual([])
  expect(doubled(pair.writes)).toEqual([])
})
