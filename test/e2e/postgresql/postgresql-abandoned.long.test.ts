// The agent of a primary is killed, and comes back with a file in which the database is for the other nodes.

import { readFileSync, writeFileSync } from "node:fs"
import { expect, it } from "vitest"
import { signalAll } from "../../support/cluster/child.ts"
import {
  databaseDisks,
  dataDirectory,
  installServers,
  postmasterOf,
  serverProcesses,
} from "../../support/postgresql/machines.ts"
import { useLab } from "../lab.ts"

const port = 5544
const timeout = 90_000

const lab = useLab({
  name: "abandoned",
  sites: [{ name: "a", nodes: ["a1", "a2", "a3"] }],
  hasWitness: false,
  machines: { disks: databaseDisks(400) },
  services: [
    {
      name: "db",
      keys: { replicas: true, nodes: ["a1", "a2"] },
      resources: [{ kind: "postgresql", name: "data", data: dataDirectory, port }],
    },
  ],
  companions: ({ machines }) => {
    machines.addGuest("client")
    installServers(machines.all.slice(0, 2), port)
  },
})

it("[GB5] the old primary is stopped, and no client reaches it meanwhile", async () => {
  const agent = lab.agent("a1")
  const { machine } = agent
  const isReached = () =>
    lab.machines.network.succeeds("client", "timeout", [
      "1",
      "bash",
      "-c",
      `: </dev/tcp/${machine.address}/${port}`,
    ])
  const database = async () => (await agent.status())?.status.services.find(({ name }) => name === "db")
  await expect.poll(database, { timeout }).toMatchObject({ state: "running", owner: "a1" })
  await expect.poll(isReached, { timeout }).toBe(true)
  for (const each of lab.cluster.agents) await each.kill()
  // This delays the stop. The kernel still accepts connections.
  const postmaster = postmasterOf(machine)
  signalAll([postmaster], "SIGSTOP")
  const { configFile } = lab.cluster.layout
  writeFileSync(
    configFile,
    readFileSync(configFile, "utf8").replace(/nodes = \[ ?"a1", ?"a2" ?\]/, 'nodes = ["a2", "a3"]'),
  )
  agent.start({ options: ["--take-file"] })
  await expect.poll(database, { timeout }).toBeDefined()
  expect(isReached()).toBe(false)
  signalAll([postmaster], "SIGCONT")
  await expect.poll(() => serverProcesses(machine), { timeout }).toEqual([])
  await expect.poll(async () => (await agent.status())?.host.gate.kind, { timeout }).toBe("none")
})
