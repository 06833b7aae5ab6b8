/** A new Worker in front of an object that still answers as in 0.3.0. */
import { afterEach, expect, it, vi } from "vitest"
import { ClusterWitness } from "../../worker/cluster/cluster.ts"
import { healthyCluster, scrape } from "./quota/visitors.ts"
import { endClusters, sendAsOperator } from "./witness-client.ts"

afterEach(async () => {
  vi.restoreAllMocks()
  await endClusters()
})

it("a scraper and the operator get the metrics", async () => {
  vi.spyOn(globalThis, "fetch").mockImplementation(async () => new Response("{}", { status: 202 }))
  const healthy = await healthyCluster()
  const old = vi.spyOn(ClusterWitness.prototype, "scrape").mockImplementation(async function (
    this: ClusterWitness,
    credential = "",
  ) {
    const answer = await this.authorize(credential)
    return {
      ...answer,
      ...(answer?.kind === "granted" && { described: (await this.describe("live")) ?? "" }),
    }
  })
  expect(await scrape(healthy)).toContain("quorumbeat_")
  expect((await sendAsOperator(`/v1/clusters/${healthy.cluster.name}/metrics`)).status).toBe(200)
  expect(old).toHaveBeenCalledTimes(2)
})
