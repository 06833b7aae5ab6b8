// Routine work on machines with systemd, while a client counts its failed requests.

import { afterAll, beforeAll, it } from "vitest"
import { SystemdCluster } from "../../support/first-year/systemd-cluster.ts"

let cluster: SystemdCluster

beforeAll(async () => {
  cluster = await SystemdCluster.create("routine-page")
  await cluster.start()
}, 400_000)
afterAll(() => cluster.end(), 60_000)

it("the service moves when its owner reboots", async () => {
  await cluster.countRequests("reboot of the owner", async () => {
    await cluster.of("a1").shutDown("reboot")
    await cluster.servedBy("a2")
    await cluster.of("a1").turnOn()
    await cluster.healthy("a1", "a2")
  })
}, 300_000)
