// A pair with `alone = "wait"` runs PostgreSQL and an application that has to commit in order to start.
import { afterAll, expect, it } from "vitest"
import { serviceName } from "../../../protocol/units.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"
import { dataDirectory as data, databaseDisks, installServers } from "../../support/postgresql/machines.ts"
import { connect, programs } from "../../support/postgresql/servers.ts"
import { useLab } from "../lab.ts"

const db = serviceName("db")
const port = 5544
/** Time in ms for a first copy on a busy machine. */
const limit = 90_000

const workplace = await createWorkplace("blocked-start")
/** Runs in a folder that each machine has for itself. */
const shell = (script: string): string[] => ["/bin/sh", "-c", `cd /run/postgresql && { ${script}; }`]
const psql = `setpriv --reuid=postgres ${programs}/psql --host=/run/postgresql --port=${port}`

const lab = useLab({
  name: "blocked-start",
  program: workplace.program,
  sites: [{ name: "a", nodes: ["a1", "a2"] }],
  hasWitness: true,
  machines: { isContainer: true, disks: databaseDisks(600) },
  services: [
    {
      name: db,
      keys: { replicas: true, proof: "gate", alone: "wait" },
      resources: [
        { kind: "postgresql", name: "data", data, port, settings: { shared_buffers: "16MB" } },
        {
          kind: "command",
          name: "application",
          start: shell(`${psql} --command='CREATE TABLE started AS SELECT 1' && touch application`),
          stop: shell("rm -f application"),
          monitor: shell("test -e application || exit 7"),
          start_timeout_ms: limit,
        },
        { kind: "ip", name: "address", address: "10.98.0.50/24" },
      ],
    },
  ],
  companions: ({ machines }) => installServers(machines.all, port),
})
afterAll(() => removeWorkplace(workplace))

it("[RS43] the standby gets its first copy while the application's commit waits for it", async () => {
  const { failures } = await waitFor({ what: "the start", limit, interval: 200 }, async () => {
    const shown = (await lab.agent("a1").status())?.status.services[0]
    return shown?.state === "running" ? shown : undefined
  })
  expect(failures).toEqual([])
  for (const machine of lab.machines.all) {
    const client = connect(machine.folder("sockets"), port)
    const rows = waitFor({ what: "the table", limit }, () =>
      client.query("TABLE started").catch(() => undefined),
    )
    expect(await rows.finally(() => client.close())).toEqual([["1"]])
  }
})
