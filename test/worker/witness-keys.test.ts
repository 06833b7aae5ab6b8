/** [W20] The witness gets another key while clusters of both keys use it. */
import { env } from "cloudflare:workers"
import * as jose from "jose"
import { afterAll, beforeAll, expect, it } from "vitest"
import { encodePost } from "../../protocol/witness/summaries.ts"
import {
  environment,
  generateKey,
  operatorCredential,
  send,
  TestCluster,
  type TestKey,
} from "./witness-client.ts"

let previous = ""
let next: TestKey
let changing = environment

beforeAll(async () => {
  next = await generateKey()
  changing = { ...environment, WITNESS_KEY_NEXT: JSON.stringify(await jose.exportJWK(next.privateKey)) }
  previous = (await (await send("/v1/witness")).json<{ public_key: string }>()).public_key
})

afterAll(() => {
  Reflect.deleteProperty(env, "RECEIVER_KEY")
})

async function opens(document: string, publicKey: string): Promise<boolean> {
  const key = await jose.importJWK({ kty: "OKP", crv: "Ed25519", x: publicKey }, "Ed25519")
  return jose.compactVerify(document, key).then(
    () => true,
    () => false,
  )
}

/** Posts a document of a node that knows `witnessKey`, and returns the signed reply. */
async function post(cluster: TestCluster, node: number, witnessKey: string | undefined, secrets = changing) {
  const document = await cluster.node(node).sign(cluster.node(node).summary())
  const answer = await send(
    `/v1/clusters/${cluster.name}/summaries`,
    {
      method: "POST",
      headers: { "content-type": "application/json" },
      body: encodePost([document], witnessKey),
    },
    secrets,
  )
  const { replies } = await answer.json<{ replies: readonly string[] }>()
  return replies[0] ?? ""
}

interface Use {
  readonly cluster: string
  readonly nodes: readonly string[]
  readonly receivers: boolean
}

async function keyUse(cluster: TestCluster, secrets = changing): Promise<Use | undefined> {
  const headers = { authorization: `Bearer ${operatorCredential}` }
  const clusters: Use[] = []
  for (let after: string | undefined = ""; after !== undefined;) {
    const answer = await send(`/v1/witness/clusters?limit=1&after=${after}`, { headers }, secrets)
    expect(answer.status).toBe(200)
    const page: { clusters: Use[]; next?: string } = await answer.json()
    clusters.push(...page.clusters)
    after = page.next
  }
  return clusters.find(({ cluster: name }) => name === cluster.name)
}

it("signs each reply with the key that the sender knows, and with the old one for older agents", async () => {
  const cluster = await TestCluster.create()
  expect(await opens(await post(cluster, 1, next.publicKey), next.publicKey)).toBe(true)
  for (const known of [previous, undefined, "unknown"])
    expect(await opens(await post(cluster, 1, known), previous)).toBe(true)
})

it("signs the list of its keys with each of them, so that a cluster can take the next one", async () => {
  const answer = await send("/v1/witness", {}, changing)
  const { public_key, keys } = await answer.json<{ public_key: string; keys: readonly string[] }>()
  expect(public_key, "older agents and new clusters of them know this one").toBe(previous)
  const both = { public_keys: [previous, next.publicKey] }
  for (const [index, key] of [previous, next.publicKey].entries()) {
    expect(await opens(keys[index] ?? "", key)).toBe(true)
    expect(JSON.parse(atob((keys[index] ?? "").split(".")[1] ?? ""))).toEqual(both)
  }
})

it("continues with the current key if the next one cannot be used, or is the same one", async () => {
  const cluster = await TestCluster.create()
  for (const WITNESS_KEY_NEXT of ["no key", environment.WITNESS_KEY ?? ""]) {
    const secrets = { ...environment, WITNESS_KEY_NEXT }
    expect(await opens(await post(cluster, 1, previous, secrets), previous)).toBe(true)
    const { keys } = await (await send("/v1/witness", {}, secrets)).json<{ keys: readonly string[] }>()
    expect(keys).toHaveLength(1)
  }
})

it("knows which nodes still need the old key", async () => {
  const cluster = await TestCluster.create()
  await post(cluster, 1, previous)
  expect((await keyUse(cluster))?.nodes).toEqual(["1", "2", "11", "12"])
  for (const node of [1, 2, 11]) await post(cluster, node, next.publicKey)
  expect((await keyUse(cluster))?.nodes, "this one is away").toEqual(["12"])
  await post(cluster, 12, next.publicKey)
  expect(await keyUse(cluster)).toBeUndefined()
  await post(cluster, 2, previous)
  expect((await keyUse(cluster))?.nodes, "an old file was restored").toEqual(["2"])
  expect(await keyUse(cluster, environment), "there is one key only").toBeUndefined()
  expect((await send("/v1/witness/clusters", {}, changing)).status).toBe(401)
})

it("knows whose receivers' secrets would be lost with the old key, until there is a RECEIVER_KEY", async () => {
  const cluster = await TestCluster.create()
  await cluster.rules(`[[receiver]]
name = "pager"
kind = "pagerduty"
routing_key = "e93facc04764012d7bfb002500d5d1a6"
[[route]]
receivers = ["pager"]
`)
  for (const node of [1, 2, 11, 12]) await post(cluster, node, next.publicKey)
  expect(await keyUse(cluster)).toEqual({ cluster: cluster.name, nodes: [], receivers: true })
  Object.assign(env, { RECEIVER_KEY: `1:${btoa("r".repeat(32))}` })
  expect(await keyUse(cluster)).toBeUndefined()
})
