// Debian's Patroni and real agents each run PostgreSQL with a primary, a synchronous and an asynchronous replica. Both
// get the same health checks.

import { join } from "node:path"
import { expect, it } from "vitest"
import { patroni } from "../../bench/postgresql/patroni.ts"
import { oneSite } from "../../bench/postgresql/system.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace, type Workplace } from "../../support/cluster/workplace.ts"
import { Machines } from "../../support/machines/machines.ts"
import { healthOf } from "../../support/ports/health.ts"
import { databaseDisks } from "../../support/postgresql/machines.ts"
import { QuorumbeatDatabase } from "../../support/postgresql/quorumbeat.ts"

const limit = 180_000
const layout = oneSite("etcd")
const paths = [
  ...[
    "/",
    "/primary",
    "/leader",
    "/master",
    "/read-write",
    "/primary/",
    "/standby-leader",
    "/standby_leader",
  ],
  ...["/replica", "/sync", "/synchronous", "/async", "/asynchronous"],
  ...["/read-only", "/read-only-sync", "/read-only-synchronous", "/health", "/quorum", "/unknown"],
  ...["/replica?lag=100MB", "/replica?lag=104857600", "/replica?lag=1.5GB", "/replica?lag=much"],
  ...["/async?lag=100MB", "/sync?lag=100MB", "/read-only?lag=100MB"],
  ...["/primary?tag_x=y", "/replica?tag_x=y", "/read-only?tag_x=y", "/health?tag_x=y", "/replica?tag_x="],
]
/** Patroni 3.0 knows these only for GET. */
const onlyGet = ["/liveness", "/readiness", "/patroni"]
const roles = ["/primary", "/sync", "/async"]

/** Once each role has its node: one line for each method and path, with the status of each role. */
async function answersOf(machines: Machines): Promise<readonly string[]> {
  const client = machines.addGuest("client")
  const hosts = layout.databases.map((name) => `${machines.of(name).address}:8008`)
  const ordered = await waitFor({ what: "each role has a node", limit, interval: 500 }, async () => {
    const found = await Promise.all(hosts.map((host) => healthOf(client, host, roles)))
    const holders = roles.flatMap((_, role) => hosts.filter((_, node) => found[node]?.[role] === 200))
    const isEach = roles.every((_, role) => found.some((each) => each[role] === 200))
    return isEach && holders.length === 3 && new Set(holders).size === 3 ? holders : undefined
  })
  const lines: string[] = []
  for (const method of ["GET", "HEAD", "OPTIONS"] as const) {
    const asked = method === "GET" ? [...paths, ...onlyGet] : paths
    const statuses = await Promise.all(ordered.map((host) => healthOf(client, host, asked, method)))
    lines.push(
      ...asked.map((path, index) => `${method} ${path} ${statuses.map((each) => each[index]).join(" ")}`),
    )
  }
  return lines
}

async function onMachines<Result>(
  name: string,
  names: readonly string[],
  work: (machines: Machines, workplace: Workplace) => Promise<Result>,
): Promise<Result> {
  const workplace = await createWorkplace(name)
  const machines = new Machines({
    names,
    folder: join(workplace.directory, "machines"),
    disks: databaseDisks(500),
  })
  const result = await work(machines, workplace).finally(() => machines.remove())
  removeWorkplace(workplace)
  return result
}

it("[H23] each role answers each health check as with Patroni", { timeout: 3 * limit }, async () => {
  const theirs = await onMachines(
    "patroni",
    [...layout.databases, ...layout.helpers],
    async (machines, { directory }) => {
      const timings = { ttl: 30, loop_wait: 2, retry_timeout: 10, primary_start_timeout: 300 }
      await machines.turnOn()
      await patroni({ name: "patroni", title: "Patroni", layout, timings }).begin({
        machines,
        directory,
        segmentMegabytes: 16,
      })
      return await answersOf(machines)
    },
  )
  const ours = await onMachines("agents", layout.databases, async (machines, workplace) => {
    await machines.turnOn()
    const { cluster } = await QuorumbeatDatabase.prepare({
      ...{ machines, ...workplace, profile: "relaxed", settings: {} },
      serviceKeys: { health_port: 8008, synchronous: 1, patience_ms: 5_000 },
    })
    cluster.startAgents()
    return await answersOf(machines).finally(() => cluster.end())
  })
  expect(theirs).toContain("OPTIONS /read-only-sync 200 200 503")
  expect(ours).toEqual(theirs)
})
