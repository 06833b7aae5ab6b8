/** Votes and pages while parts of the platform fail. The failures are mocked, with Cloudflare's texts. */
import { runInDurableObject } from "cloudflare:test"
import { afterEach, describe, expect, it, onTestFinished, vi } from "vitest"
import { passHeader } from "../../../protocol/witness/place.ts"
import { encodePost } from "../../../protocol/witness/summaries.ts"
import { registryName } from "../../../worker/cluster/cluster.ts"
import { DigestCopy } from "../../../worker/cluster/dashboard/digest.ts"
import type { Environment } from "../../../worker/common/environment.ts"
import { lookUp } from "../../../worker/http/clusters.ts"
import { Tables } from "../../../worker/storage/schema.ts"
import { mandate } from "../../unit/worker/arbiter/builder.ts"
import { environment, generateKey, readReply, send, TestCluster } from "../witness-client.ts"

afterEach(() => void vi.restoreAllMocks())

async function passOf(cluster: TestCluster): Promise<string> {
  const node = cluster.node(1)
  return (await cluster.postRaw([await node.sign(node.summary())])).headers.get(passHeader) ?? ""
}

/** Node 1 claims the ticket at an isolate that does not know the cluster, while the registry fails. */
async function claim(cluster: TestCluster, pass: string, key?: CryptoKey) {
  const empty = { CLUSTER: { getByName: () => ({ placeOf: async () => undefined }) } }
  await lookUp(empty as unknown as typeof environment, cluster.name)
  const called: string[] = []
  const getByName = (name: string) => {
    called.push(name)
    if (name === registryName) throw new Error("Durable Object is overloaded.")
    return environment.CLUSTER.getByName(name)
  }
  const node = cluster.node(1)
  const body = encodePost([await node.sign(node.summary([mandate("a", 4)]), {}, key)])
  const response = await send(
    `/v1/clusters/${cluster.name}/summaries`,
    { method: "POST", headers: { "content-type": "application/json", [passHeader]: pass }, body },
    { ...environment, CLUSTER: { getByName } } as unknown as Environment,
  )
  const { replies: [document] = [] }: { replies?: string[] } = await response.json()
  const reply =
    document === undefined ? undefined : await readReply(cluster.name, { kind: "signed", document })
  return { called, answer: reply?.answers[0]?.kind, pass: response.headers.get(passHeader) ?? "" }
}

describe("[W28] while the registry fails", () => {
  it("a node with a pass gets the vote from its cluster's object alone", async () => {
    const cluster = await TestCluster.create()
    const pass = await passOf(cluster)
    expect(await claim(cluster, "")).toMatchObject({ answer: undefined })
    expect(await claim(cluster, pass)).toEqual({ answer: "granted", called: [cluster.name], pass })
  })

  it("a pass from before two moves leads to the new object, and is replaced", async () => {
    const cluster = await TestCluster.create()
    const old = await passOf(cluster)
    for (const location of ["weur", "enam"]) await cluster.ask("POST", `/move?location=${location}`)
    const current = `${cluster.name}@2`
    onTestFinished(async () => void (await environment.CLUSTER.getByName(current).remove()))
    const { answer, pass } = await claim(cluster, old)
    expect(answer).toBe("granted")
    expect((await claim(cluster, pass)).called).toEqual([current])
  })

  it("[W21] a pass reaches no object if it is damaged, of another cluster, or without its key", async () => {
    const [cluster, other] = [await TestCluster.create(), await TestCluster.create()]
    const pass = await passOf(cluster)
    const attempts = [
      await claim(cluster, pass.replace(/\..*/, `.${"0".repeat(32)}`)),
      await claim(cluster, await passOf(other), other.node(1).key.privateKey),
      await claim(cluster, pass, (await generateKey()).privateKey),
    ]
    expect(attempts.flatMap(({ called }) => called).filter((name) => name !== registryName)).toEqual([])
    expect((await claim(cluster, pass)).answer).toBe("granted")
  })

  it.each([
    ["a revoked key", "POST", "/nodes/1/revoke"],
    ["a deleted cluster", "DELETE", ""],
  ])("[W21] the pass of %s gets no vote, and reaches the object once", async (_, method, path) => {
    const cluster = await TestCluster.create()
    const pass = await passOf(cluster)
    await cluster.ask(method, path)
    expect((await claim(cluster, pass)).answer).toBeUndefined()
    expect((await claim(cluster, pass)).called).not.toContain(cluster.name)
  })

  it("the alarm ends although the registry hangs, so that the next one can page", async () => {
    const cluster = await TestCluster.create()
    const copy = vi.spyOn(DigestCopy.prototype, "keep").mockImplementation(() => new Promise(() => undefined))
    await runInDurableObject(cluster.stub, (instance) => instance.alarm())
    expect(copy).toHaveBeenCalled()
  })
})

describe("[W17] an exhausted quota", () => {
  const daily = (limit: string) => [limit, `Exceeded allowed ${limit} in Durable Objects free tier.`] as const

  it.each([
    ...["volume of requests", "duration", "rows read", "rows written"].map(daily),
    ["spending cap", "Exceeded the account's spending cap for Durable Objects"] as const,
  ])("is named: %s", async (limit, text) => {
    const cluster = await TestCluster.create()
    const node = cluster.node(1)
    vi.spyOn(Tables.prototype, "replaceRecord").mockImplementation(() => {
      throw new Error(text)
    })
    const response = await cluster.postRaw([await node.sign(node.summary([mandate("a", 4)]))])
    expect([response.status, response.headers.get("retry-after")]).toEqual([503, "60"])
    const error = { reason: "quota-exceeded", message: expect.stringContaining(`: ${limit};`) }
    expect(await response.json()).toEqual({ error })
  })

  it("fails a keepalive whose alarm cannot be set, but no vote that was written", async () => {
    const cluster = await TestCluster.create()
    const node = cluster.node(1)
    await node.post()
    await cluster.forgetAlarm()
    await runInDurableObject(cluster.stub, (_instance, { storage }) => {
      vi.spyOn(storage, "setAlarm").mockRejectedValue(new Error(daily("rows written")[1]))
    })
    const response = await cluster.postRaw([await node.sign(node.summary())])
    expect(await response.json()).toMatchObject({ error: { reason: "quota-exceeded" } })
    expect(await node.claim(mandate("a", 4))).toMatchObject({ kind: "granted" })
  })
})
