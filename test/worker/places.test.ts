/** The location of cluster objects: how they are created, kept, and moved without a second witness. */
import {
  createExecutionContext,
  evictDurableObject,
  listDurableObjectIds,
  runInDurableObject,
} from "cloudflare:test"
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest"
import { encodePost } from "../../protocol/witness/summaries.ts"
import type { ClusterWitness } from "../../worker/cluster/cluster.ts"
import type { Environment } from "../../worker/common/environment.ts"
import worker from "../../worker/index.ts"
import { mandate, tag } from "../unit/worker/arbiter/builder.ts"
import { environment, operatorCredential, send, TestCluster } from "./witness-client.ts"

// No receiver is ever reached.
beforeEach(() => {
  vi.spyOn(globalThis, "fetch").mockImplementation(async () => new Response("{}", { status: 202 }))
})
afterEach(() => vi.restoreAllMocks())

type Namespace = Environment<ClusterWitness>["CLUSTER"]

/** The real namespace, which notes where objects are asked for. Outside of Cloudflare there are no jurisdictions. */
function noted(asked: string[], jurisdiction = ""): Namespace {
  const { CLUSTER } = environment
  return Object.assign(Object.create(CLUSTER), {
    getByName(name: string, options?: DurableObjectNamespaceGetDurableObjectOptions) {
      if (!name.startsWith(":"))
        asked.push([jurisdiction, name, options?.locationHint].filter(Boolean).join(" "))
      return CLUSTER.getByName(`${jurisdiction}${name}`)
    },
    jurisdiction: (named: string) => noted(asked, named),
  })
}

async function put(
  cluster: TestCluster,
  query: string,
  settings: Partial<Environment>,
  asked: string[] = [],
): Promise<{
  status: number
  body: Record<string, unknown> & { error?: { reason: string; message: string } }
}> {
  const response = await send(
    `/v1/clusters/${cluster.name}${query}`,
    {
      method: "PUT",
      headers: { authorization: `Bearer ${operatorCredential}`, "content-type": "application/json" },
      body: JSON.stringify(cluster.configuration()),
    },
    { ...environment, CLUSTER: noted(asked), ...settings } as Environment,
  )
  return { status: response.status, body: await response.json() }
}

describe("a new cluster's object", () => {
  it("is created in the region and jurisdiction that were asked for, and stays there", async () => {
    const cluster = await TestCluster.unregistered()
    const asked: string[] = []
    const created = await put(cluster, "?location=weur&jurisdiction=eu", { JURISDICTION: "eu" }, asked)
    expect(created).toMatchObject({ status: 201, body: { location: "weur", jurisdiction: "eu" } })
    expect(asked).toEqual([`eu ${cluster.name} weur`])
    const again = await put(cluster, "?location=apac", { JURISDICTION: "eu" }, asked)
    expect(again).toMatchObject({ status: 200, body: { location: "weur", jurisdiction: "eu" } })
    expect(new Set(asked)).toEqual(new Set([`eu ${cluster.name} weur`]))
  })

  it("is not created outside of the jurisdiction that the operator names", async () => {
    const cluster = await TestCluster.unregistered()
    const before = await listDurableObjectIds(environment.CLUSTER)
    const refused = await put(cluster, "?jurisdiction=eu", {})
    expect(refused).toMatchObject({ status: 409, body: { error: { reason: "jurisdiction-differs" } } })
    expect(refused.body.error?.message).toContain("set JURISDICTION first")
    expect((await put(cluster, "?location=moon", {})).body.error?.message).toContain(
      "location must be one of wnam,",
    )
    expect((await put(cluster, "", { JURISDICTION: "moon" })).body.error?.reason).toBe("jurisdiction-invalid")
    expect(await listDurableObjectIds(environment.CLUSTER)).toHaveLength(before.length)
  })

  it("stays where it is when the deployment gets a jurisdiction later", async () => {
    const cluster = await TestCluster.create()
    const asked: string[] = []
    expect(await put(cluster, "", { JURISDICTION: "eu" }, asked)).toMatchObject({ status: 200 })
    expect(asked).toEqual([cluster.name])
    const refused = await put(cluster, "?jurisdiction=eu", { JURISDICTION: "eu" })
    expect(refused.body.error?.message).toContain("quorumbeat witness move")
  })
})

describe("[W18] a cluster that moves to another object", () => {
  it("keeps its leases, its rules and the trust of its nodes", async () => {
    const cluster = await TestCluster.create()
    await cluster.rules(
      '[[receiver]]\nname = "a"\nkind = "pagerduty"\nrouting_key = "e93facc04764012d7bfb002500d5d1a6"\n',
    )
    const granted = await cluster.node(1).claim(mandate("a", 7))
    expect(granted).toMatchObject({ kind: "granted", epoch: 7, seq: 1 })
    expect(await cluster.ask("POST", "/move?location=apac")).toMatchObject({ moved: true, location: "apac" })
    const renewed = await cluster.node(1).post([mandate("a", 7, { seen: tag(7, 1) })])
    expect(renewed.witness, "no node has to accept a new witness").toBe(cluster.witness)
    expect(renewed.answers).toMatchObject([{ kind: "renewed", epoch: 7, seq: 2 }])
    expect((await cluster.node(11).claim(mandate("b", 8))).kind).toBe("refused")
    expect(await cluster.ask("GET", "/alerts/rules")).toMatchObject({ receivers: [{ name: "a" }] })
  })

  it("is handed to the runtime, which finishes it when its client has gone", async () => {
    const cluster = await TestCluster.create()
    const context = createExecutionContext()
    const headers = { authorization: `Bearer ${operatorCredential}` }
    const request = new Request(`https://witness.example/v1/clusters/${cluster.name}/move`, {
      method: "POST",
      headers,
    })
    const kept = vi.spyOn(context, "waitUntil")
    expect((await worker.fetch(request, environment, context)).status).toBe(200)
    expect(await kept.mock.calls[0]?.[0]).toMatchObject([{ value: { kind: "ok" } }])
  })

  it("leaves an object behind that has nothing and never begins again", async () => {
    const cluster = await TestCluster.create()
    const previous = cluster.stub
    await cluster.node(1).claim(mandate("a", 7))
    await cluster.ask("POST", "/move")
    for (const _ of [1, 2]) {
      expect(await previous.describe()).toBeUndefined()
      expect(await previous.post([])).toEqual({
        kind: "unknown-cluster",
        successor: { object: `${cluster.name}@1` },
      })
      // Another request may have looked for the object just before it was sealed.
      const late = await previous.configure(cluster.name, JSON.stringify(cluster.configuration()))
      expect(late).toMatchObject({ kind: "refused", detail: "the cluster has moved" })
      await evictDurableObject(previous)
    }
    const rows = await runInDurableObject(previous, (_instance, { storage }) =>
      handedOver(storage).flatMap((table) => storage.sql.exec(`SELECT * FROM ${table}`).toArray()),
    )
    expect(rows).toMatchObject([{ name: "successor" }])
  })

  it("hands over every table", async () => {
    const cluster = await TestCluster.create()
    const [tables, handover] = await runInDurableObject(cluster.stub, async (instance, { storage }) => [
      handedOver(storage),
      Object.keys((await instance.seal()) ?? {}),
    ])
    expect(handover.toSorted()).toEqual(tables)
  })

  it("can be registered again if it was deleted before it moved", async () => {
    const cluster = await TestCluster.create()
    await cluster.stub.remove()
    const headers = { authorization: `Bearer ${operatorCredential}` }
    expect((await send(`/v1/clusters/${cluster.name}/move`, { method: "POST", headers })).status).toBe(404)
    expect((await cluster.configure()).status).toBe(201)
    await cluster.ask("POST", "/move")
    expect((await cluster.configure()).status).toBe(200)
  })

  /** All tables but those of the registry and those about the object itself. */
  function handedOver({ sql }: DurableObjectStorage): readonly string[] {
    const own = ["migrations", "clusters", "places", "seal"]
    return sql
      .exec("SELECT name FROM sqlite_master WHERE type = 'table' ORDER BY name")
      .toArray()
      .map(({ name }) => String(name))
      .filter((name) => !own.includes(name) && !name.startsWith("_cf_"))
  }

  it("can be moved again, and is served by isolates that knew its old object", async () => {
    const cluster = await TestCluster.create()
    await cluster.node(1).claim(mandate("a", 7))
    await cluster.ask("POST", "/move")
    await cluster.ask("POST", "/move")
    expect(await cluster.node(1).claim(mandate("a", 7, { seen: tag(7, 1) }))).toMatchObject({ seq: 2 })
  })

  it.each([
    ["beginMove", 200],
    ["seal", 503],
    ["adopt", 503],
    ["endMove", 200],
  ] as const)(
    "goes on after a move that failed after `%s`, and a post got %i until then",
    async (last, meanwhile) => {
      const cluster = await TestCluster.create()
      await cluster.node(1).claim(mandate("a", 7))
      const failing = failingAfter(last)
      const headers = { authorization: `Bearer ${operatorCredential}` }
      const move = { method: "POST", headers }
      const failed = await send(`/v1/clusters/${cluster.name}/move`, move, {
        ...environment,
        CLUSTER: failing,
      } as never)
      expect(failed.status).toBe(503)
      const document = await cluster.node(1).sign(cluster.node(1).summary())
      expect((await cluster.postRaw([document])).status).toBe(meanwhile)
      await cluster.ask("POST", "/move")
      expect(await cluster.node(1).claim(mandate("a", 7, { seen: tag(7, 1) }))).toMatchObject({ seq: 2 })
    },
  )

  /** A namespace whose objects do what they are asked, but the answer to `method` is lost. */
  function failingAfter(method: "beginMove" | "seal" | "adopt" | "endMove"): Namespace {
    const { CLUSTER } = environment
    return Object.assign(Object.create(CLUSTER), {
      getByName(name: string) {
        const object = CLUSTER.getByName(name)
        return new Proxy(object, {
          get(target, property) {
            if (property !== method) return Reflect.get(target, property)
            return async (...parameters: readonly never[]) => {
              await (target[method] as (...all: readonly never[]) => Promise<unknown>)(...parameters)
              throw new Error("the connection was lost")
            }
          },
        })
      },
    })
  }

  it("needs the scope admin, and a cluster", async () => {
    const headers = { authorization: `Bearer ${operatorCredential}` }
    expect((await send("/v1/clusters/nobody/move", { method: "POST", headers })).status).toBe(404)
    const cluster = await TestCluster.create()
    const { credential } = await cluster.ask<{ credential: string }>("POST", "/credentials", {
      name: "x",
      scope: "operate",
    })
    const operator = { method: "POST", headers: { authorization: `Bearer ${credential}` } }
    expect((await send(`/v1/clusters/${cluster.name}/move`, operator)).status).toBe(403)
  })
})

it("a post for an unknown cluster asks no object of that name", async () => {
  const asked: string[] = []
  const response = await send(
    "/v1/clusters/stranger/summaries",
    { method: "POST", headers: { "content-type": "application/json" }, body: encodePost(["a.b.c"]) },
    { ...environment, CLUSTER: noted(asked) } as Environment,
  )
  expect([response.status, asked]).toEqual([404, []])
})
