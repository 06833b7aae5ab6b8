// Machines join one after the other, as a script does it: no command waits until the cluster is healthy.

import { expect, it } from "vitest"
import { GrowingCluster } from "../../support/pages/growing-cluster.ts"
import type { MachineName } from "../../support/pages/machines.ts"

const names = ["a1", "a2", "a3", "b1"] as const
const cluster = new GrowingCluster("consecutive-joins", [{ name: "north", nodes: names }])

/** The agent of `previous` starts only after the next join has begun to wait for it, or has failed. */
async function joinAfter(previous: MachineName, name: MachineName): Promise<string> {
  const { machines } = cluster
  const token = await cluster.invite("a1", "quorumbeat invite")
  await machines.must(name, `quorumbeat join ${token} >join.log 2>&1 &`)
  await cluster.until(name, "grep -E 'waiting for|^quorumbeat:' join.log")
  await machines.must(previous, "systemctl start quorumbeat")
  await cluster.until(name, "grep -E 'is a node of cluster|^quorumbeat:' join.log")
  return machines.must(name, "cat join.log")
}

it("[LC23, V12] a join waits for the node that joined before it", async () => {
  const { machines } = cluster
  await cluster.init()
  await machines.type("a1", "\u0003")
  await machines.must("a1", "systemctl start quorumbeat")
  await cluster.healthy("a1")
  await machines.must("a2", `quorumbeat join ${await cluster.invite("a1", "quorumbeat invite")}`)
  // The second node leaves an unfinished change. Without the third one, a site of four would need the witness.
  expect(await joinAfter("a2", "a3")).toMatch(/waiting for the agent of a2.*a3 is a node of cluster/s)
  expect(await joinAfter("a3", "b1")).toMatch(/waiting for the agent of a3.*b1 is a node of cluster/s)
  await machines.must("b1", "systemctl start quorumbeat")
  await cluster.healthy(...names)
}, 300_000)
