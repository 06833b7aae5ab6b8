// A running cluster of two sites switches to the metro timings and back.

import { expect, it } from "vitest"
import { GrowingCluster } from "../../support/pages/growing-cluster.ts"

const cluster = new GrowingCluster("wan-profile", [
  { name: "north", nodes: ["a1"] },
  { name: "south", nodes: ["b1"] },
])

it("a second site joins, and gets a service by a switchover", async () => {
  const { machines } = cluster
  await cluster.init()
  await machines.type("a1", "\u0003")
  await machines.must("b1", `quorumbeat join ${await cluster.invite("a1", "quorumbeat invite --site south")}`)
  for (const name of ["a1", "b1"] as const) await machines.must(name, "systemctl start quorumbeat")
  await cluster.healthy("a1", "b1")
  await machines.must("a1", "quorumbeat service add ip 10.98.1.50/24 web")
  await cluster.activation("a1", "web")
  await machines.must("a1", "quorumbeat ticket extend main south --address web=10.98.2.50/24 --yes")
  await cluster.activation("a1", "web")
  await cluster.until("a1", "quorumbeat ticket move main south")
  await cluster.until("own", "ping -c 1 -W 1 10.98.2.50")
}, 180_000)

it("the running cluster gets the metro timings and leaves them again, and its service keeps its epoch", async () => {
  const { machines } = cluster
  const run = (command: string) => machines.must("b1", `quorumbeat ${command}`)
  const checked = async () => JSON.parse(await run("config check /etc/quorumbeat/cluster.toml --json"))
  const before = await cluster.activation("b1", "web")
  expect(before).toMatch(/^b1 \d+\./)
  expect(await run("config wan-profile metro")).toContain("not applied yet")
  expect(await run("config wan-profile metro --yes")).toContain("take effect automatically about")
  expect(await run("config wan-profile metro --yes")).toContain("nothing has changed")
  expect(await checked()).toMatchObject({ warnings: [], between_sites: { wan_profile: "metro" } })
  expect(await run("doctor --only site-timings")).toMatch(
    /takes \d+ ms, and the timings allow 50 ms|took up to/,
  )
  await cluster.healthy("a1", "b1")
  // Refused until the leases of the old timings have expired.
  await machines.must(
    "b1",
    "for i in $(seq 30); do quorumbeat config wan-profile standard --yes && break; sleep 2; done",
  )
  expect(await checked()).toMatchObject({ between_sites: { wan_profile: "standard" } })
  await cluster.healthy("a1", "b1")
  expect(await cluster.activation("b1", "web")).toBe(before)
}, 150_000)
