// PostgreSQL with real agents, prepared as docs/tutorial/postgresql.md says: a pair at one site, a machine at another, and the witness.
// Each machine is a container, whose first process is the agent. When that is killed, everything on the machine dies immediately.

import { setTimeout as sleep } from "node:timers/promises"
import { afterAll, expect, it } from "vitest"
import type { StatusAnswer } from "../../../node-agent/status/report/answer.ts"
import { nodeId, serviceName, siteId, ticketName } from "../../../protocol/units.ts"
import { now, waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { dataDirectory as data, databaseDisks, installServers } from "../../support/postgresql/machines.ts"
import { connect, joinsSoon, Writer } from "../../support/postgresql/servers.ts"
import { quickSites, useLab } from "../lab.ts"

const db = serviceName("db")
const port = 5544

/** Room for a 40 MB database, its WAL, and the saved data of an old primary. */
const diskMegabytes = 600
const settings = {
  shared_buffers: "16MB",
  wal_keep_size: "128MB",
  max_wal_size: "64MB",
  min_wal_size: "32MB",
}

const workplace = await createWorkplace("postgresql", [joinsSoon])

const lab = useLab({
  name: "postgresql",
  program: workplace.program,
  sites: [
    { name: "a", nodes: ["a1", "a2"] },
    { name: "b", nodes: ["b1"] },
  ],
  hasWitness: true,
  timings: quickSites,
  machines: { isContainer: true, disks: databaseDisks(diskMegabytes) },
  tickets: { main: ["a", "b"], data: ["a", "b"] },
  services: [
    {
      name: db,
      keys: { ticket: "data", replicas: true },
      resources: [
        { kind: "postgresql", name: "data", data, port, settings },
        { kind: "ip", name: "address", address: "10.98.0.50/24" },
      ],
    },
  ],
  companions: ({ machines }) => {
    machines.addGuest("client")
    installServers(machines.all, port)
  },
})
afterAll(() => removeWorkplace(workplace))

/** Time in ms for a first copy on a busy machine. */
const timeout = 90_000

type Shown = StatusAnswer["status"]["services"][number]

/** By pictures of the cluster that are newer than this call. */
function shown(what: string, holds: (service: Shown) => boolean): Promise<string> {
  const from = now()
  let last = ""
  const instead = (): string => last
  return waitFor({ what, limit: timeout, interval: 200, instead }, async () => {
    for (const agent of lab.cluster.agents) {
      const asked = now()
      const { status, age_ms = 0 } = (await agent.status()) ?? {}
      if (asked - age_ms <= from) continue
      const service = status?.services.find(({ name }) => name === db)
      // A machine that was cut off shows what it knew before, until it is back.
      if (service === undefined || status?.rights.voice.held !== true) continue
      last = JSON.stringify([service.state, service.reason, service.replicas])
      if (service.owner !== undefined && holds(service)) return service.owner
    }
    return undefined
  })
}

/** All nodes of the site that has the service. */
const isInSync = ({ state, owner = "", replicas = [] }: Shown): boolean =>
  state === "running" &&
  replicas.filter((each) => each.in_sync).length === (owner.startsWith("a") ? 2 : 1) &&
  replicas.every(({ role }) => role === "primary" || role === "following")

const clientOf = (machine: string) => connect(lab.machines.of(machine).folder("sockets"), port)

let series = 0
/** The first number for a new client, above those of all earlier clients. */
function nextNumber(): number {
  series += 1
  return series * 1_000_000
}

/** On a busy machine the server may just be starting again, as a replica. */
function numbersOn(machine: string): Promise<readonly number[]> {
  let refusal = ""
  const instead = (): string => refusal
  return waitFor({ what: `an answer of ${machine}`, limit: timeout, instead }, async () => {
    const client = clientOf(machine)
    try {
      const rows = await client.query("SELECT number FROM written")
      return rows.map(([number]) => Number(number))
    } catch (cause) {
      refusal = String(cause)
      return undefined
    } finally {
      client.close()
    }
  })
}

it("[RS3] [RS9] no acknowledged write is lost with the machine of the primary, which returns as a replica", async () => {
  const first = await shown("the data on all nodes", isInSync)
  const client = clientOf(first)
  await client.query("CREATE TABLE written (number int)")
  const writer = new Writer(client, 1)
  await waitFor({ what: "writes", limit: timeout }, () => writer.acknowledged.length > 50 || undefined)
  const from = now()
  await lab.agent(first).kill()
  await writer.end()
  const second = await shown("another primary", ({ state, owner }) => state === "running" && owner !== first)
  process.stdout.write(`a new primary ${Math.round(now() - from)} ms after the loss of a machine\n`)
  expect(await numbersOn(second)).toEqual(expect.arrayContaining(writer.acknowledged))
  lab.agent(first).start()
  await shown("the machine is back and in sync", isInSync)
  expect(await numbersOn(first)).toEqual(await numbersOn(second))
  await shown("the same timeline on both, and no lag", ({ replicas = [] }) => {
    const [one, other] = replicas.filter(({ node }) => node.startsWith("a"))
    const isLevel = one?.timeline === other?.timeline && replicas.some(({ behind }) => behind === 0)
    return one?.timeline !== undefined && one.timeline > 1 && isLevel
  })
})

it("[RS14] a switchover within the site, under load, loses nothing", async () => {
  const owner = await shown("all in sync", isInSync)
  const writer = new Writer(clientOf(owner), nextNumber())
  const target = neighbour(owner)
  await waitFor({ what: "writes", limit: timeout }, () => writer.acknowledged.length > 50 || undefined)
  await lab.agent(owner).command({ kind: "service-move", service: db, to: nodeId(lab.agent(target).node.id) })
  await shown("the service moved", (service) => service.state === "running" && service.owner === target)
  // Otherwise it returns there after each of the following faults.
  await lab.agent(owner).command({ kind: "service-automatic", service: db })
  await writer.end()
  expect(await numbersOn(target)).toEqual(expect.arrayContaining(writer.acknowledged))
  await shown("all in sync again", isInSync)
})

it("[RS14] [RS21] a ticket takes all writes to another site, and back", async () => {
  for (const site of ["b", "a"]) {
    const owner = await shown("all in sync", isInSync)
    const writer = new Writer(clientOf(owner), nextNumber())
    await waitFor({ what: "writes", limit: timeout }, () => writer.acknowledged.length > 50 || undefined)
    const from = now()
    await lab.agent(owner).command({ kind: "ticket-move", ticket: ticketName("data"), to: siteId(site) })
    const next = await shown(
      "the ticket moved",
      ({ state, owner: at = "" }) => state === "running" && at.startsWith(site),
    )
    process.stdout.write(`site ${site} after ${Math.round(now() - from)} ms\n`)
    await writer.end()
    expect(await numbersOn(next)).toEqual(expect.arrayContaining(writer.acknowledged))
  }
})

const neighbour = (machine: string): string => (machine === "a1" ? "a2" : "a1")
const isElsewhere = (previous: string) => (service: Shown) =>
  service.state === "running" && service.owner !== previous

interface Fault {
  readonly title: string
  readonly done: (owner: string) => unknown
  readonly seen: (owner: string) => Promise<unknown>
  readonly undone?: (owner: string) => void
}

/** Whether a client in the network reaches the server at the machine's own address. */
function isReached(machine: string): boolean {
  const { address } = lab.machines.of(machine)
  const connected = `exec 3<>/dev/tcp/${address}/${port}`
  return lab.machines.of("client").succeeds("timeout", "1", "bash", "-c", connected)
}

const faults: readonly Fault[] = [
  {
    title: "the server of the primary is killed",
    done: (owner) => lab.machines.of(owner).run("sh", "-c", `kill -9 "$(head -n 1 ${data}/postmaster.pid)"`),
    seen: (owner) => shown("another primary", isElsewhere(owner)),
  },
  {
    title: "the cable of the primary is pulled",
    done: (owner) => lab.cluster.cutOff(owner),
    seen: (owner) => shown("another primary", isElsewhere(owner)),
    undone: (owner) => lab.cluster.connect(owner),
  },
  {
    title: "[G9] the agent of the primary hangs, and no client reaches the server",
    done: (owner) => {
      expect([isReached(owner), isReached(neighbour(owner))]).toEqual([true, true])
      lab.agent(owner).signal("SIGSTOP")
    },
    seen: async (owner) => {
      expect(await shown("another primary", isElsewhere(owner))).toBe(neighbour(owner))
      expect([isReached(owner), isReached(neighbour(owner))]).toEqual([false, true])
    },
    undone: (owner) => lab.agent(owner).wake(),
  },
]

it.each(faults)("no acknowledged write is lost when $title", async ({ done, seen, undone }) => {
  const owner = await shown("all in sync", isInSync)
  const writer = new Writer(clientOf(owner), nextNumber())
  await waitFor({ what: "writes", limit: timeout }, () => writer.acknowledged.length > 20 || undefined)
  await done(owner)
  await seen(owner).finally(() => undone?.(owner))
  const next = await shown("all in sync again", isInSync)
  await writer.end()
  expect(await numbersOn(next)).toEqual(expect.arrayContaining(writer.acknowledged))
})

/** Writes more than the preallocated WAL files hold, like clients that keep retrying. */
async function writeMuch(machine: string): Promise<void> {
  const client = clientOf(machine)
  const statement = "SELECT pg_logical_emit_message(false, 'test', repeat('x', 1000000))"
  for (let count = 0; count < 100; count += 1) await client.query(statement).catch(() => undefined)
  client.close()
}

it("no acknowledged write is lost when the disk of the primary is full, and operators learn why it moves", async () => {
  const owner = await shown("all in sync", isInSync)
  const writer = new Writer(clientOf(owner), nextNumber())
  await waitFor({ what: "writes", limit: timeout }, () => writer.acknowledged.length > 20 || undefined)
  lab.machines.of(owner).disk("data").fill()
  await writeMuch(owner)
  const next = await shown("another primary", isElsewhere(owner))
  await writer.end()
  expect(await numbersOn(next)).toEqual(expect.arrayContaining(writer.acknowledged))
  await shown("the reason", ({ unable }) =>
    unable.some(({ node, detail }) => node === owner && /no space left in/.test(detail)),
  )
  lab.machines.of(owner).disk("data").free()
  await shown("all in sync again", isInSync)
})

it("writes continue when the disk of a replica is full", async () => {
  const owner = await shown("all in sync", isInSync)
  const replica = neighbour(owner)
  const writer = new Writer(clientOf(owner), nextNumber())
  lab.machines.of(replica).disk("data").fill()
  await writeMuch(owner)
  await shown("the replica is dropped", ({ replicas = [] }) =>
    replicas.some(({ node, in_sync }) => node === replica && !in_sync),
  )
  const before = writer.acknowledged.length
  await waitFor(
    { what: "more writes", limit: timeout },
    () => writer.acknowledged.length > before + 20 || undefined,
  )
  await writer.end()
  lab.machines.of(replica).disk("data").free()
  expect(await shown("all in sync again", isInSync)).toBe(owner)
})

it("[RS3] both machines are lost, and the one that comes back first has old data", async () => {
  const owner = await shown("all in sync", isInSync)
  const replica = neighbour(owner)
  await lab.agent(replica).kill()
  await shown(
    "the replica is dropped",
    ({ replicas = [] }) => replicas.filter((each) => each.in_sync).length === 1,
  )
  const writer = new Writer(clientOf(owner), nextNumber())
  await waitFor({ what: "writes", limit: timeout }, () => writer.acknowledged.length > 20 || undefined)
  await lab.agent(owner).kill()
  await writer.end()
  lab.agent(replica).start()
  await waitFor({ what: "the replica waits", limit: timeout, interval: 200 }, async () => {
    const services = (await lab.agent(replica).status())?.status.services
    const { state, reason = "" } = services?.find(({ name }) => name === db) ?? {}
    return (state !== "running" && /acknowledged writes/.test(reason)) || undefined
  })
  lab.agent(owner).start()
  expect(await shown("the last primary is back", isInSync)).toBe(owner)
  expect(await numbersOn(owner)).toEqual(expect.arrayContaining(writer.acknowledged))
})

it("[H3] a client stays connected to the primary while the control process is replaced", async () => {
  const owner = await shown("all in sync", isInSync)
  const writer = new Writer(clientOf(owner), nextNumber())
  lab.agent(owner).signalControl("SIGKILL")
  // Long enough for a new one to find the server, and for the others to notice a primary that stopped.
  await sleep(5_000)
  const before = writer.acknowledged.length
  await waitFor(
    { what: "more writes", limit: timeout },
    () => writer.acknowledged.length > before || undefined,
  )
  expect(await shown("all still in sync", isInSync)).toBe(owner)
  await writer.end()
})
