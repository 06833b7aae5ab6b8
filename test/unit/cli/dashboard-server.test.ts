/** The server of `quorumbeat dashboard` on loopback, with views that only count their calls. */
import { once } from "node:events"
import { request } from "node:http"
import type { AddressInfo } from "node:net"
import { setTimeout as sleep } from "node:timers/promises"
import { expect, it, onTestFinished, vi } from "vitest"
import { Operations } from "../../../node-agent/cli/dashboard/operations.ts"
import { createDashboard } from "../../../node-agent/cli/dashboard/server.ts"
import { Sessions } from "../../../node-agent/cli/dashboard/sessions.ts"
import type { Views } from "../../../node-agent/cli/dashboard/views.ts"
import { temporaryDirectory } from "../control/fixtures.ts"

async function dashboard() {
  const sessions = new Sessions(() => 0, false)
  // Always the same view, so only the first one is sent.
  const live = vi.fn(async () => ({ now: 1, age: 0 }))
  const folder = temporaryDirectory()
  const views = { live } as unknown as Views
  const server = createDashboard({
    sessions,
    views,
    operations: new Operations(folder),
    assets: folder,
    tls: undefined,
  })
  await once(server.listen(0, "127.0.0.1"), "listening")
  onTestFinished(() => {
    server.close()
    server.closeAllConnections()
  })
  const origin = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const [cookie = ""] = sessions.open(sessions.invite("ann"))?.split(";") ?? []
  return { origin, cookie, sessions, live }
}

it("a HEAD request does not use up a link", async () => {
  const { origin, sessions } = await dashboard()
  const link = `${origin}/?token=${sessions.invite("bob")}`
  expect((await fetch(link, { method: "HEAD" })).status).toBe(401)
  expect((await fetch(link)).headers.get("set-cookie")).toContain("quorumbeat-session=")
  expect((await fetch(link)).status).toBe(403)
})

it("an operation needs a session and a page of this server", async () => {
  const { origin, cookie } = await dashboard()
  const post = async (headers: Record<string, string>) =>
    (await fetch(`${origin}/commands`, { method: "POST", headers, body: "{}" })).status
  expect(await post({ origin })).toBe(401)
  expect(await post({ cookie })).toBe(403)
  expect(await post({ cookie, origin: "http://127.0.0.1:1" })).toBe(403)
  expect(await post({ cookie, origin })).toBe(200)
})

it("signing out ends the session and its live views, but only from a page of this server", async () => {
  const { origin, cookie } = await dashboard()
  const stream = await fetch(`${origin}/live?page=overview`, { headers: { cookie } })
  const signOut = (from: string): Promise<Response> =>
    fetch(`${origin}/sign-out`, { method: "POST", headers: { cookie, origin: from }, redirect: "manual" })
  expect((await signOut("http://127.0.0.1:1")).status).toBe(403)
  expect((await signOut(origin)).headers.get("set-cookie")).toContain("Max-Age=0")
  expect((await fetch(`${origin}/live?page=overview`, { headers: { cookie } })).status).toBe(401)
  expect(await stream.text(), "the stream ends").toContain("data:")
})

it("a method that the Fetch API does not support is refused", async () => {
  const { origin } = await dashboard()
  const [response] = await once(request(origin, { method: "TRACE" }).end(), "response")
  expect(response.statusCode).toBe(405)
})

it("the server stops asking the agent for live views when the browser has gone", async () => {
  const { origin, cookie, live } = await dashboard()
  const reader = (await fetch(`${origin}/live?page=overview`, { headers: { cookie } })).body?.getReader()
  expect(new TextDecoder().decode((await reader?.read())?.value)).toBe('data: {"now":1,"age":0}\n\n')
  await reader?.cancel()
  await vi.waitFor(
    async () => {
      live.mockClear()
      await sleep(600)
      expect(live).not.toHaveBeenCalled()
    },
    { timeout: 10_000 },
  )
})

it("a path may end with a slash", async () => {
  const { origin, cookie } = await dashboard()
  const response = await fetch(`${origin}/live/?page=overview`, { headers: { cookie } })
  expect(response.headers.get("content-type")).toContain("text/event-stream")
  await response.body?.cancel()
})
