// Real agents and servers, and a standby that goes back to a snapshot. Node a3 only votes.
import { execFileSync } from "node:child_process"
import { setTimeout as sleep } from "node:timers/promises"
import { afterAll, expect, it } from "vitest"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { databaseDisks } from "../../support/postgresql/machines.ts"
import { connect, joinsSoon, programs } from "../../support/postgresql/servers.ts"
import { quickSites, useLab } from "../lab.ts"

const port = 5544
const settings = { shared_buffers: "16MB", unix_socket_directories: "/run/postgresql" }
const workplace = await createWorkplace("rolled-back", [joinsSoon])

const lab = useLab({
  name: "rolled-back",
  program: workplace.program,
  sites: [{ name: "a", nodes: ["a1", "a2", "a3"] }],
  hasWitness: false,
  timings: quickSites,
  machines: { isContainer: true, disks: databaseDisks(600) },
  services: [
    {
      name: "db",
      keys: { replicas: true, nodes: ["a1", "a2"], patience_ms: 10_000 },
      resources: [
        {
          kind: "postgresql",
          name: "data",
          data: "/var/lib/postgresql/db",
          bin_dir: programs,
          port,
          settings,
        },
        { kind: "ip", name: "address", address: "10.98.0.50/24" },
      ],
    },
  ],
})
afterAll(() => removeWorkplace(workplace))

const patiently = { timeout: 90_000, interval: 200 }
const shown = () => expect.poll(async () => (await lab.agent("a3").status())?.status.services[0], patiently)

const inSync = () =>
  shown().toMatchObject({
    state: "running",
    replicas: [{ role: "primary" }, { role: "following", in_sync: true }],
  })

function ask(node: string, query: string) {
  const client = connect(lab.machines.of(node).folder("sockets"), port)
  return client.query(query).finally(() => client.close())
}

const onDisk = (script: string) =>
  execFileSync("sh", ["-ec", script], { cwd: lab.machines.of("a2").folder("data") })

it("[I9] [RS37] a standby that went back to a snapshot is not promoted", { timeout: 300_000 }, async () => {
  await inSync()
  // The set stays as it is from here on, so the snapshot is above its floor.
  await sleep(3_000)
  onDisk("cp --archive db snapshot")
  await ask("a1", "CREATE TABLE written AS SELECT generate_series(1, 100)")
  await sleep(5_000)
  await Promise.all([lab.agent("a1").kill(), lab.agent("a2").kill()])
  onDisk("rm -r db; mv snapshot db")
  lab.agent("a2").start()
  await shown().toMatchObject({ down: true, replicas: [{ role: "away" }, { flaw: "rolled-back" }] })
  lab.agent("a1").start()
  await inSync()
  for (const node of ["a1", "a2"])
    await expect.poll(() => ask(node, "SELECT count(*) FROM written"), patiently).toEqual([["100"]])
})
