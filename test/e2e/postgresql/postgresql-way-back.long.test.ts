// A pair runs PostgreSQL, a pooler and a virtual IP. The pooler cannot start on the target of a switchover.
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, expect, it } from "vitest"
import type { StatusAnswer } from "../../../node-agent/status/report/answer.ts"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { dataDirectory as data, databaseDisks, installServers } from "../../support/postgresql/machines.ts"
import { connect, Writer } from "../../support/postgresql/servers.ts"
import { useLab } from "../lab.ts"

const db = serviceName("db")
const port = 5544
/** Time in ms for a first copy on a busy machine. */
const limit = 90_000

const workplace = await createWorkplace("way-back")
/** Runs in a folder that each machine has for itself. */
const shell = (script: string): string[] => ["/bin/sh", "-c", `cd /run/postgresql && { ${script}; }`]

const lab = useLab({
  name: "way-back",
  program: workplace.program,
  sites: [{ name: "a", nodes: ["a1", "a2"] }],
  hasWitness: true,
  machines: { isContainer: true, disks: databaseDisks(600) },
  services: [
    {
      name: db,
      keys: { replicas: true, proof: "gate" },
      resources: [
        { kind: "postgresql", name: "data", data, port, settings: { shared_buffers: "16MB" } },
        {
          kind: "command",
          name: "pooler",
          start: shell("test ! -e pooler-broken && touch pooler"),
          stop: shell("rm -f pooler"),
          monitor: shell("test -e pooler || exit 7"),
        },
        { kind: "ip", name: "address", address: "10.98.0.50/24" },
      ],
    },
  ],
  companions: ({ machines }) => installServers(machines.all, port),
})
afterAll(() => removeWorkplace(workplace))

type Shown = StatusAnswer["status"]["services"][number]

function shown(what: string, holds: (service: Shown) => boolean): Promise<Shown> {
  let last: Shown | undefined
  return waitFor({ what, limit, interval: 200, instead: () => JSON.stringify(last) }, async () => {
    last = (await lab.agent("a1").status())?.status.services.find(({ name }) => name === db)
    return last?.state === "running" && holds(last) ? last : undefined
  })
}

const isOnOneTimeline = ({ replicas = [] }: Shown): boolean =>
  replicas.every(
    ({ in_sync, timeline }) => in_sync && timeline !== undefined && timeline === replicas[0]?.timeline,
  )
const clientOf = (machine: string) => connect(lab.machines.of(machine).folder("sockets"), port)

it("[RS41] [RS42] the database returns to the old primary with all writes", async () => {
  const { owner = "", replicas = [] } = await shown("both nodes in sync", isOnOneTimeline)
  const first = replicas[0]?.timeline ?? 0
  const target = owner === "a1" ? "a2" : "a1"
  const client = clientOf(owner)
  await client.query("CREATE TABLE written (number int)")
  const writer = new Writer(client, 1)
  await waitFor({ what: "writes", limit }, () => writer.acknowledged.length > 50 || undefined)
  writeFileSync(join(lab.machines.of(target).folder("sockets"), "pooler-broken"), "")
  await lab.agent(owner).command({ kind: "service-move", service: db, to: nodeId(lab.agent(target).node.id) })
  const back = await shown("the return", (service) => service.owner === owner && service.failures.length > 0)
  await writer.end()
  expect(back.failures).toMatchObject([{ node: target, count: 1 }])

  const reader = clientOf(owner)
  await reader.query("INSERT INTO written VALUES (0)")
  const rows = await reader.query("SELECT number FROM written").finally(() => reader.close())
  expect(rows.map(([number]) => Number(number))).toEqual(expect.arrayContaining(writer.acknowledged))
  // The old primary has followed the target's timeline, and began the next. So the target needs no full copy.
  await shown(
    "both nodes in sync, two timelines later",
    (service) => isOnOneTimeline(service) && service.replicas?.[0]?.timeline === first + 2,
  )
})
