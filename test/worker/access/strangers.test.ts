/** Requests of somebody who knows only the witness's URL and the name of a cluster. */
import { evictDurableObject, runInDurableObject } from "cloudflare:test"
import { afterEach, describe, expect, it, vi } from "vitest"
import { encodePost } from "../../../protocol/witness/summaries.ts"
import { type ClusterWitness, registryName } from "../../../worker/cluster/cluster.ts"
import type { Environment } from "../../../worker/common/environment.ts"
import { doubtLimit, postLimit, requestLimit } from "../../../worker/http/rate-limit.ts"
import { environment, generateKey, send, sendAsOperator, TestCluster } from "../witness-client.ts"

afterEach(() => void vi.useRealTimers())

/** An environment that records the name of each object that the Worker calls. */
function watched(): { readonly secrets: Environment; readonly called: string[] } {
  const called: string[] = []
  const getByName = (name: string): DurableObjectStub<ClusterWitness> => {
    called.push(name)
    return environment.CLUSTER.getByName(name)
  }
  return { secrets: { ...environment, CLUSTER: { getByName } } as unknown as Environment, called }
}

function posting(documents: readonly string[]): RequestInit {
  return { method: "POST", headers: { "content-type": "application/json" }, body: encodePost(documents) }
}

function bearing(credential: string): RequestInit {
  return { headers: { authorization: `Bearer ${credential}` } }
}

const guessed = `qb_${"0".repeat(8)}_${"0".repeat(64)}`

/** Stops the clock, so that no bucket refills. Each test begins at another time than the one before. */
let now = Date.now()
function stopClock(laterMs = 60_000): void {
  now += laterMs
  vi.useFakeTimers({ toFake: ["Date"], now })
}

async function forgedBy(cluster: TestCluster): Promise<string> {
  return cluster.node(1).sign(cluster.node(1).summary(), {}, (await generateKey()).privateKey)
}

describe("[W21] a stranger", () => {
  it("does not use up the rate limit for posts", async () => {
    stopClock()
    const cluster = await TestCluster.create()
    const forged = await forgedBy(cluster)
    for (let post = 0; post <= postLimit.burst; post += 1)
      expect((await cluster.postRaw([forged])).status).toBe(401)
    await cluster.node(1).post()
  })

  it("does not use up the rate limit for operators", async () => {
    stopClock()
    const path = `/v1/clusters/${(await TestCluster.create()).name}`
    for (let request = 0; request <= requestLimit.burst; request += 1)
      expect((await send(path, bearing(guessed))).status).toBe(403)
    expect((await sendAsOperator(path)).status).toBe(200)
  })

  it("wakes no cluster, and the registry only at a limited rate", async () => {
    stopClock()
    const cluster = await TestCluster.create()
    const { secrets, called } = watched()
    const forged = await forgedBy(cluster)
    const attempt = async (name: string): Promise<void> => {
      const answers = [
        await send(`/v1/clusters/${name}/summaries`, posting([forged]), secrets),
        await send(`/v1/clusters/${name}/metrics`, bearing(guessed), secrets),
      ]
      for (const { status } of answers) expect([401, 403, 404]).toContain(status)
    }
    for (let round = 0; round < 20; round += 1) {
      await attempt(cluster.name)
      await attempt(`made-up-${round}`)
    }
    expect(called).toEqual(Array(doubtLimit.burst).fill(registryName))
    stopClock(5_000)
    await attempt(cluster.name)
    expect(called).toEqual(Array(doubtLimit.burst + 1).fill(registryName))
  })

  it("keeps a key that another isolate registered out for five seconds at most", async () => {
    stopClock()
    const cluster = await TestCluster.create()
    const forged = await forgedBy(cluster)
    for (let post = 0; post <= doubtLimit.burst; post += 1) await cluster.postRaw([forged])
    const key = await generateKey()
    const nodes = [{ node: 1, site: "a", public_key: key.publicKey }]
    const changed = cluster.configuration({ version: 2, sites: ["a"], nodes })
    expect(await cluster.stub.configure(cluster.name, JSON.stringify(changed))).toMatchObject({
      kind: "configured",
    })
    stopClock(5_000)
    await cluster.postRaw([forged])
    await cluster.post([await cluster.node(1).sign(cluster.node(1).summary(), {}, key.privateKey)])
  })

  it("does not keep a new key out after the clock was set back", async () => {
    stopClock(3_600_000)
    const cluster = await TestCluster.create()
    const forged = await forgedBy(cluster)
    for (let post = 0; post <= doubtLimit.burst; post += 1) await cluster.postRaw([forged])
    stopClock(-1_800_000)
    const key = await generateKey()
    const nodes = [{ node: 1, site: "a", public_key: key.publicKey }]
    const changed = cluster.configuration({ version: 2, sites: ["a"], nodes })
    await cluster.stub.configure(cluster.name, JSON.stringify(changed))
    await cluster.post([await cluster.node(1).sign(cluster.node(1).summary(), {}, key.privateKey)])
  })

  it("with a revoked node key or credential is a stranger after one attempt", async () => {
    stopClock()
    const cluster = await TestCluster.create()
    const path = `/v1/clusters/${cluster.name}`
    const made = { name: "old", scope: "read" }
    const { id, credential } = await cluster.ask<{ id: string; credential: string }>(
      "POST",
      "/credentials",
      made,
    )
    expect((await send(path, bearing(credential))).status).toBe(200)
    await cluster.ask("DELETE", `/credentials/${id}`)
    await cluster.ask("POST", "/nodes/1/revoke")
    const stolen = await cluster.node(1).sign(cluster.node(1).summary())
    const { secrets, called } = watched()
    for (let round = 0; round < 10; round += 1) {
      expect((await send(`${path}/summaries`, posting([stolen]), secrets)).status).toBe(401)
      expect((await send(path, bearing(credential), secrets)).status).toBe(403)
    }
    expect(called.filter((name) => name === cluster.name).length).toBeLessThanOrEqual(2)
  })
})

describe("the registry's copy of a cluster's keys", () => {
  const registry = (): DurableObjectStub<ClusterWitness> => environment.CLUSTER.getByName(registryName)

  it("is made when a cluster of an earlier release first posts", async () => {
    stopClock()
    const cluster = await TestCluster.create()
    for (const object of [registry(), cluster.stub])
      await runInDurableObject(object, (_instance, { storage }) => {
        storage.sql.exec("DELETE FROM settings WHERE name IN (?, 'access_sent')", `access:${cluster.name}`)
      })
    await evictDurableObject(cluster.stub)
    await cluster.postRaw([await forgedBy(cluster)])
    await cluster.node(1).post()
    expect((await registry().placeOf(cluster.name))?.access?.keys).toHaveLength(4)
  })

  it("is restored when the cluster is registered again", async () => {
    stopClock()
    const cluster = await TestCluster.create()
    await registry().noteAccess(cluster.name, { keys: [], credentials: [] })
    await cluster.configure()
    await cluster.node(1).post()
  })

  it("is restored by the cron trigger within a day if the registry has lost it", async () => {
    stopClock()
    const cluster = await TestCluster.create()
    await registry().noteAccess(cluster.name, { keys: [], credentials: [] })
    stopClock(86_400_000)
    await cluster.stub.visit()
    expect((await registry().placeOf(cluster.name))?.access?.keys).toHaveLength(4)
  })
})
