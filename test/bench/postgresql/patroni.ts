/**
 * Patroni with a three-member etcd. Its documentation names the keys, their defaults and their minimum values: "Dynamic
 * Configuration Settings" and "Replication modes", on patroni.readthedocs.io.
 *
 * At one site, etcd has machines of its own. With two sites, each has a member, and the third location has the leader. That
 * is Patroni's best case: no fault causes an election, and no request goes to a member that is lost or cut off.
 */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { run } from "../../support/cluster/child.ts"
import { type Layout, launch, port, replicasOf, type Stage, type System } from "./system.ts"

export interface PatroniPlan extends Pick<System, "name" | "title"> {
  readonly layout: Layout
  readonly timings: {
    readonly ttl: number
    readonly loop_wait: number
    readonly retry_timeout: number
    readonly primary_start_timeout: number
  }
  /** Of PostgreSQL. */
  readonly parameters?: Readonly<Record<string, string>>
}

export function patroni(plan: PatroniPlan): System {
  const { name, title, layout, timings } = plan
  const { databases, helpers } = layout
  const configuration = (stage: Stage, machine: string): string => join(stage.directory, `${machine}.json`)
  return {
    name,
    title,
    layout,
    period: timings.loop_wait * 1_000,
    addresses: ({ machines }) => databases.map((each) => machines.of(each).address),
    async begin(stage) {
      // Patroni reads YAML, and JSON is a part of it.
      for (const machine of databases)
        writeFileSync(configuration(stage, machine), JSON.stringify(settings(stage, machine, plan)))
      for (const machine of [...helpers, ...databases]) await this.boot(stage, machine)
    },
    async boot(stage, machine) {
      if (etcdOf(layout).includes(machine)) launchEtcd(stage, layout, machine)
      // As `Restart=on-failure` of systemd, because Patroni ends if it meets an etcd that has just been created.
      const restarted = ["sh", "-c", 'until patroni "$0"; do sleep 1; done', configuration(stage, machine)]
      if (databases.includes(machine)) launch(stage, machine, restarted)
    },
    async switchover(stage, primary) {
      const order = ["switchover", "--force", "--leader", primary, scope]
      await run([
        ...stage.machines.of(primary).inside,
        "patronictl",
        "-c",
        configuration(stage, primary),
        ...order,
      ])
    },
    async isWhole(stage, primary) {
      const machine = stage.machines.of(primary)
      if ((await replicasOf(machine)).streaming < databases.length - 1) return false
      // Patroni promotes only a replica that etcd names as synchronous. That is later than PostgreSQL waits for it.
      const list = ["patronictl", "-c", configuration(stage, primary), "list", "--format", "json"]
      return (await run([...machine.inside, ...list])).includes("Sync Standby")
    },
  }
}

const scope = "bench"

function etcdOf({ databases, helpers, sites }: Layout): readonly string[] {
  return sites === undefined ? helpers : [...databases, ...helpers]
}

function launchEtcd(stage: Stage, layout: Layout, name: string): void {
  // The member with the shortest timeout wins the election, and with pre-votes a member that returns causes none.
  const election = [
    "--pre-vote",
    "--initial-election-tick-advance=false",
    "--election-timeout",
    layout.helpers.includes(name) ? "1000" : "5000",
  ]
  const at = (member: string, own: number): string => `http://${stage.machines.of(member).address}:${own}`
  launch(stage, name, [
    ...["etcd", "--name", name, "--data-dir", "/var/lib/postgresql/etcd"],
    ...["--listen-peer-urls", at(name, 2380), "--initial-advertise-peer-urls", at(name, 2380)],
    ...["--listen-client-urls", at(name, 2379), "--advertise-client-urls", at(name, 2379)],
    ...[
      "--initial-cluster",
      etcdOf(layout)
        .map((member) => `${member}=${at(member, 2380)}`)
        .join(),
    ],
    ...(layout.sites === undefined ? [] : election),
  ])
}

function settings(
  { machines, segmentMegabytes }: Stage,
  name: string,
  { layout, timings, parameters }: PatroniPlan,
): unknown {
  const members = etcdOf(layout).filter((each) => each === name || layout.helpers.includes(each))
  const { address } = machines.of(name)
  return {
    scope,
    name,
    restapi: { listen: `${address}:8008`, connect_address: `${address}:8008` },
    etcd3: {
      hosts: members.map((member) => `${machines.of(member).address}:2379`),
      // Patroni then does not look for the other members.
      use_proxies: layout.sites !== undefined,
    },
    bootstrap: {
      dcs: {
        ...timings,
        maximum_lag_on_failover: 1_048_576,
        // Without it Patroni does not promise that no acknowledged write is lost.
        synchronous_mode: true,
        postgresql: { use_pg_rewind: true, use_slots: true, parameters },
      },
      initdb: [{ encoding: "UTF8" }, "data-checksums", { "wal-segsize": String(segmentMegabytes) }],
    },
    postgresql: {
      listen: `0.0.0.0:${port}`,
      connect_address: `${address}:${port}`,
      data_dir: "/var/lib/postgresql/data",
      bin_dir: "/usr/lib/postgresql/15/bin",
      pgpass: "/var/lib/postgresql/pgpass",
      authentication: {
        superuser: { username: "postgres", password: "superuser" },
        replication: { username: "replicator", password: "replicator" },
      },
      use_unix_socket: true,
      parameters: { unix_socket_directories: "/run/postgresql" },
      pg_hba: [
        "local all all trust",
        "host all all 127.0.0.1/32 trust",
        "host all all 10.98.0.0/16 trust",
        "local replication all trust",
        "host replication all 127.0.0.1/32 trust",
        "host replication all 10.98.0.0/16 trust",
      ],
    },
  }
}
