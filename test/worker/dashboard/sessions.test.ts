/** Signing in to the witness's dashboard, and out of it. */
import { env } from "cloudflare:workers"
import { afterEach, expect, it, vi } from "vitest"
import { wallTime } from "../../../protocol/units.ts"
import { registryName } from "../../../worker/cluster/cluster.ts"
import { signOut } from "../../../worker/http/dashboard/session.ts"
import { pages } from "../../../worker/http/dashboard/views.ts"
import { Platform } from "../quota/platform.ts"
import { healthyCluster, receiver, watchPager } from "../quota/visitors.ts"
import { environment, operatorCredential, TestCluster } from "../witness-client.ts"
import { browse, cookieOf, origin, signIn, submit } from "./browser.ts"

afterEach(() => {
  vi.restoreAllMocks()
  Reflect.deleteProperty(env, "PUBLIC_URL")
})

it("the link in a notification leads to its incident, also through the sign-in and a typing error", async () => {
  Object.assign(env, { PUBLIC_URL: origin })
  const sent = watchPager()
  const { cluster, credential } = await healthyCluster(`group_wait = "0s"\n${receiver}`)
  const event = { id: "1-1-1", kind: "service-failed", subject: "pump", severity: "critical" } as const
  await cluster.node(1).post([], { events: [{ ...event, at: wallTime(Date.now()), detail: "" }] })
  const body = await vi.waitUntil(() => sent.find((each) => each.includes(cluster.name)), 20_000)
  expect(body).toContain(origin)
  const [link = ""] = /https:\/\/witness\.example[^"]+/.exec(body) ?? []
  const nextIn = async (page: Response): Promise<string> =>
    /name="next" value="([^"]*)"/.exec(await page.text())?.[1] ?? ""
  const form = { cluster: cluster.name, next: await nextIn(await browse(link)) }
  const refused = await submit("/dashboard/sign-in", { ...form, credential: "wrong" })
  const signedIn = await submit("/dashboard/sign-in", { ...form, credential, next: await nextIn(refused) })
  expect(origin + signedIn.headers.get("location")).toBe(link)
  expect(signedIn.headers.get("set-cookie"), "sent with a link from another site").toContain("SameSite=Lax")
  const page = await (await browse(link, cookieOf(signedIn))).text()
  expect(page).toContain('"kind":"incident"')
  expect(page).toContain("pump")
})

it.each([
  "https://elsewhere.example/dashboard/a/",
  "//elsewhere.example/dashboard/a/",
  "/dashboard/../\\elsewhere.example",
  "/dashboard/a/../..//elsewhere.example",
  "/dashboard/a/?x\r\nset-cookie: a=b",
  "/v1/witness",
])("the sign-in does not lead to %j", async (next) => {
  const answer = await submit("/dashboard/sign-in", { credential: operatorCredential, next })
  expect(answer.headers.get("location")).toBe("/dashboard/")
})

/** The statuses of all pages, their polls and an operation. */
async function statuses({ name }: TestCluster, cookie: string): Promise<readonly number[]> {
  const paths = pages.flatMap(({ name: page, href }) => [href, `data?page=${page}`])
  const all = new Set<number>()
  for (const path of paths) all.add((await browse(`/dashboard/${name}/${path}`, cookie)).status)
  const body = JSON.stringify({ match: 'site="a"', hours: "1", reason: "disks" })
  const post = { method: "POST", body, headers: { origin } }
  return [...all.add((await browse(`/dashboard/${name}/silences`, cookie, post)).status)]
}

it.each(["the operator", "a cluster"])(
  "[W21] signing out ends a session of %s for all isolates, also after the objects have slept",
  async (who) => {
    const [cluster, unvisited] = [await TestCluster.create(), await TestCluster.create()]
    const own = await cluster.ask<{ credential: string }>("POST", "/credentials", {
      name: "ada",
      scope: "operate",
    })
    const credential = who === "a cluster" ? own.credential : operatorCredential
    const platform = await Platform.watch(cluster)
    const [cookie, other] = [await signIn(cluster.name, credential), await signIn(cluster.name, credential)]
    expect(await statuses(cluster, cookie)).toEqual([200])
    const crossSite = { method: "POST", headers: { origin: "https://elsewhere.example" } }
    expect((await browse("/dashboard/sign-out", cookie, crossSite)).status).toBe(403)
    expect((await submit("/dashboard/sign-out", {}, cookie)).headers.get("set-cookie")).toContain("Max-Age=0")
    await platform.sleep()
    // This isolate remembers the session, which another one does not.
    const forgetful = vi.spyOn(Set.prototype, "has")
    forgetful.mockImplementation(function (this: Set<unknown>, value) {
      return !/^\d{13}-/.test(String(value)) && [...this].includes(value)
    })
    for (const each of [cluster, unvisited]) expect(await statuses(each, cookie)).toEqual([401])
    expect(await (await browse("/dashboard/", cookie)).text()).not.toContain(cluster.name)
    forgetful.mockRestore()
    expect((await platform.costOf(() => statuses(cluster, cookie))).requests).toBe(0)
    expect(await statuses(cluster, other)).toEqual([200])
  },
)

it("[W21] a session ends in more clusters than signing out can call", async () => {
  const cluster = await TestCluster.create()
  const session = `${Date.now() + 60_000}-many` as const
  for (let count = 0; count < 20; count += 1)
    await environment.CLUSTER.getByName(registryName).joinSession(session, `deleted-${count}`)
  expect(await cluster.stub.describe("live", session)).toBeDefined()
  await signOut(environment, session)
  expect(await cluster.stub.describe("live", session)).toBeUndefined()
})

it("[A5] a poll costs no request and no written row for its session, and nothing without one", async () => {
  const { cluster, credential } = await healthyCluster()
  const platform = await Platform.watch(cluster)
  const costOf = async (cookie: string): Promise<readonly number[]> => {
    const poll = (): Promise<Response> => browse(`/dashboard/${cluster.name}/data?page=overview`, cookie)
    await poll()
    const { requests, rowsWritten } = await platform.costOf(poll)
    return [requests, rowsWritten]
  }
  // Each request stores the day's usage.
  expect(await costOf(await signIn(cluster.name, operatorCredential))).toEqual([1, 1])
  expect(await costOf(await signIn(cluster.name, credential))).toEqual([2, 2])
  expect(await costOf("")).toEqual([0, 0])
  expect((await platform.costOf(() => submit("/dashboard/sign-out", {}))).requests).toBe(0)
})
