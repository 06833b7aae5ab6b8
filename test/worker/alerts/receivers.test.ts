/** [A19] Adding, replacing and removing receivers in the real runtime. Requests are intercepted at `fetch`. */
import { evictDurableObject, runDurableObjectAlarm, runInDurableObject } from "cloudflare:test"
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest"
import { wallTime } from "../../../protocol/units.ts"
import { dump } from "../stored.ts"
import { TestCluster } from "../witness-client.ts"

beforeEach(() => {
  vi.useFakeTimers({ toFake: ["Date"], now: Date.UTC(2040, 0, 1) })
})
afterEach(() => {
  vi.restoreAllMocks()
  vi.useRealTimers()
})

const [oldKey, newKey] = ["a".repeat(32), "b".repeat(32)] as const
const pagerduty = (key: string) => `[[receiver]]\nname = "duty"\nkind = "pagerduty"\nrouting_key = "${key}"\n`
const hook = (more = "") =>
  `[[receiver]]\nname = "hook"\nkind = "webhook"\nurl = "https://hook.example.com/"\n${more}`

interface Caught {
  readonly url: string
  readonly headers: Headers
  readonly body: Record<string, string>
}

function intercepted(statusOf: (request: Caught) => number = () => 200): Caught[] {
  const caught: Caught[] = []
  vi.spyOn(globalThis, "fetch").mockImplementation(async (url, init) => {
    const request = {
      url: String(url),
      headers: new Headers(init?.headers),
      body: JSON.parse(String(init?.body)),
    }
    const status = statusOf(request)
    if (status < 300) caught.push(request)
    return Response.json({ id: "m1", data: { id: "77" } }, { status })
  })
  return caught
}

/** Lets time pass in an object that sleeps between its alarms. */
async function pass(cluster: TestCluster, ...steps: readonly number[]): Promise<void> {
  for (const seconds of steps) {
    vi.setSystemTime(Date.now() + seconds * 1_000)
    await evictDurableObject(cluster.stub)
    await runDurableObjectAlarm(cluster.stub)
  }
}

async function report(cluster: TestCluster, kind: string, subject: string): Promise<void> {
  const at = wallTime(Date.now())
  const event = { id: `${kind}-${subject}`, kind, subject, severity: "critical", at, detail: "" } as const
  await cluster.node(1).post([], { events: [event] })
}

/** A cluster whose receivers were sent one incident. */
async function paged(rules: string): Promise<TestCluster> {
  const cluster = await TestCluster.create({ dead_man_ms: 3_600_000 })
  await cluster.rules(rules)
  await report(cluster, "service-failed", "pump")
  await pass(cluster, 11)
  return cluster
}

const actions = (caught: readonly Caught[]) =>
  caught.map(({ body }) => `${body.event_action} ${body.routing_key?.[0]}`)
const live = async (cluster: TestCluster) => (await cluster.describe()).incidents.map(({ kind }) => kind)

function secretsLength(cluster: TestCluster): Promise<number> {
  return runInDurableObject(cluster.stub, (_, { storage }) => {
    return String(storage.sql.exec("SELECT text FROM settings WHERE name = 'secrets'").one().text).length
  })
}

describe("[A19] what is open at a receiver", () => {
  it("is resolved under a replaced routing key, with retries, and opens under the new one", async () => {
    let isDown = false
    const caught = intercepted(({ body }) => (isDown && body.routing_key === oldKey ? 503 : 202))
    const cluster = await paged(pagerduty(oldKey))
    const length = await secretsLength(cluster)
    isDown = true
    await cluster.rules(pagerduty(newKey))
    await pass(cluster, 1, 11, 200, 10)
    expect(await live(cluster), "the old key is no receiver that fails").toEqual(["service-failed"])
    expect(await secretsLength(cluster)).toBeGreaterThan(length)
    isDown = false
    await pass(cluster, 600)
    await report(cluster, "service-cleared", "pump")
    await pass(cluster, 31)
    expect(actions(caught)).toEqual(["trigger a", "trigger b", "resolve a", "resolve b"])
    const [first, second] = caught.map(({ body }) => body.dedup_key)
    expect(caught.map(({ body }) => body.dedup_key)).toEqual([first, second, first, second])
    expect(second, "both keys may belong to one service").not.toBe(first)
    expect(await secretsLength(cluster), "the old key is deleted").toBe(length)
  })

  it("is resolved when the receiver is removed, with the service's own id and without claiming recovery", async () => {
    const caught = intercepted()
    const cluster = await paged('[[receiver]]\nname = "phone"\nkind = "ntfy"\ntopic = "t"\n')
    expect(await cluster.rules("")).toContain("receiver phone is not in these rules")
    await pass(cluster, 1)
    expect(caught[1]?.body).toMatchObject({
      sequence_id: "m1",
      title: expect.stringContaining("no longer reported here: service pump has failed"),
    })
  })

  it("stays open when only a password changes", async () => {
    const caught = intercepted()
    const cluster = await paged(hook('username = "ann"\npassword = "one"\n'))
    await cluster.rules(hook('username = "ann"\npassword = "two"\n'))
    await pass(cluster, 1, 11)
    expect(caught).toHaveLength(1)
  })

  it("is not resolved under a key that never worked", async () => {
    const caught = intercepted(({ body }) => (body.routing_key === oldKey ? 403 : 202))
    const cluster = await paged(pagerduty(oldKey))
    await cluster.rules(pagerduty(newKey))
    await pass(cluster, 11, 4_000)
    expect(actions(caught).filter((each) => each !== "trigger b")).toEqual([])
    expect(await live(cluster)).not.toContain("delivery-failed")
    expect(caught).not.toEqual([])
  })
})

describe("[A19] a receiver that is added", () => {
  const add = (cluster: TestCluster, settings: object) => cluster.ask("POST", "/alerts/receivers", settings)
  const ntfy = { kind: "ntfy", url: "https://ntfy.example.com", topic: "t" }

  it("gets what is open, and the other receivers keep their secrets, routes and open groups", async () => {
    const caught = intercepted()
    const cluster = await paged(
      `${pagerduty(oldKey)}[[route]]\nreceivers = ["duty"]\nrepeat_interval = "10m"\n`,
    )
    expect(await add(cluster, ntfy)).toMatchObject({ name: "ntfy", change: "added", routed: true })
    await pass(cluster, 11, 600, 600)
    const [duty, phone] = ["https://events.pagerduty.com/v2/enqueue", "https://ntfy.example.com/"]
    expect(caught.map(({ url }) => url)).toEqual([duty, phone, duty, duty])
    expect(caught[3]?.body).toMatchObject({ routing_key: oldKey, dedup_key: caught[0]?.body.dedup_key })
  })

  it("is added once, keeps its credentials when repeated, and does not pass them to another server", async () => {
    const caught = intercepted()
    const cluster = await TestCluster.create()
    const tested = async (name: string) => {
      await cluster.ask("POST", `/alerts/receivers/${name}/test`)
      return caught.at(-1)?.headers.get("authorization")
    }
    const password = "a password with: ümlauts"
    await add(cluster, { ...ntfy, username: "ann", password })
    expect(await add(cluster, ntfy)).toMatchObject({ name: "ntfy", change: "unchanged", routed: false })
    expect(await tested("ntfy")).toBe("Basic YW5uOmEgcGFzc3dvcmQgd2l0aDogw7xtbGF1dHM=")
    expect(JSON.stringify([await cluster.ask("GET", "/alerts/rules"), await dump(cluster)])).not.toContain(
      "lauts",
    )
    expect(await add(cluster, { ...ntfy, token: "tk_12345678" })).toMatchObject({ change: "updated" })
    expect(await tested("ntfy")).toBe("Bearer tk_12345678")
    expect(await add(cluster, { ...ntfy, topic: "u" })).toMatchObject({ name: "ntfy-2", change: "added" })
    await add(cluster, { ...ntfy, name: "ntfy", url: "https://other.example.com" })
    expect(await tested("ntfy")).toBeNull()
  })

  it("is not lost if another one is added at the same time", async () => {
    const cluster = await TestCluster.create()
    await Promise.all(["a", "b", "c", "d"].map((topic) => add(cluster, { ...ntfy, topic })))
    expect(await cluster.ask("GET", "/alerts/rules")).toMatchObject({ receivers: { length: 4 } })
  })
})

describe("[A19] a receiver that is removed", () => {
  const remove = (cluster: TestCluster, name: string) => cluster.ask("DELETE", `/alerts/receivers/${name}`)
  const route = (names: string) => `[[route]]\nreceivers = [${names}]\nrepeat_interval = "10m"\n`

  it("takes its own route and its incident with it, and the others keep their secrets and groups", async () => {
    const caught = intercepted(({ url }) => (url.includes("mistyped") ? 404 : 202))
    const cluster = await paged(pagerduty(oldKey) + route('"duty"'))
    const before = await cluster.ask("GET", "/alerts/rules")
    await cluster.ask("POST", "/alerts/receivers", { kind: "slack", url: "https://mistyped.example.com/" })
    await pass(cluster, 11, 100, 100, 11)
    expect(await live(cluster)).toContain("receiver-failing")
    expect(await remove(cluster, "slack")).toMatchObject({ changed: true, receivers: ["duty"] })
    expect(await remove(cluster, "slack")).toMatchObject({ changed: false })
    expect(await cluster.ask("GET", "/alerts/rules")).toEqual(before)
    await pass(cluster, 600, 600)
    expect(await live(cluster)).not.toContain("receiver-failing")
    const same = caught.filter(({ body }) => body.dedup_key === caught[0]?.body.dedup_key)
    expect(actions(same)).toEqual(["trigger a", "trigger a", "trigger a"])
  })

  it("has its alerts resolved, unless a route would then notify nobody", async () => {
    const caught = intercepted()
    const cluster = await paged(pagerduty(oldKey) + hook() + route('"duty"'))
    await expect(remove(cluster, "duty")).rejects.toThrow("route[0] has no other receiver")
    await cluster.rules(pagerduty(oldKey) + hook() + route('"duty", "hook"'))
    expect(await remove(cluster, "duty")).toMatchObject({ receivers: ["hook"], warnings: [] })
    await pass(cluster, 1, 11)
    expect(actions(caught)).toContain("resolve a")
    expect(await remove(cluster, "hook")).toMatchObject({ warnings: [expect.stringContaining("nobody")] })
  })
})
