/** The pages of the witness: who may see and do what. */
import { createExecutionContext } from "cloudflare:test"
import * as jose from "jose"
import { afterEach, describe, expect, it, vi } from "vitest"
import { kinds } from "../../node-agent/resources/kinds.ts"
import { parseConfig } from "../../protocol/configuration/read.ts"
import { outlineOf } from "../../protocol/configuration/registration.ts"
import type { Environment } from "../../worker/common/environment.ts"
import worker from "../../worker/index.ts"
import { environment, operatorCredential, TestCluster } from "./witness-client.ts"

const origin = "https://witness.example"

async function browse(
  path: string,
  init: RequestInit = {},
  env: Environment = environment,
): Promise<Response> {
  const headers = { host: "witness.example", ...Object.fromEntries(new Headers(init.headers)) }
  const request = new Request(`${origin}${path}`, { redirect: "manual", ...init, headers })
  return worker.fetch(request, env, createExecutionContext())
}

async function signIn(cluster: string, credential: string, from = origin): Promise<Response> {
  const body = new URLSearchParams({ name: "Ada", cluster, credential })
  return browse("/dashboard/sign-in", { method: "POST", body, headers: { origin: from } })
}

const cookieOf = (response: Response): string => response.headers.get("set-cookie")?.split(";")[0] ?? ""

afterEach(() => vi.restoreAllMocks())

describe("the dashboard of the witness", () => {
  it("gives a session for a credential, as a cookie that no script can read", async () => {
    const cluster = await TestCluster.create()
    const answer = await signIn(cluster.name, operatorCredential)
    expect(answer.status).toBe(303)
    expect(answer.headers.get("set-cookie")).toMatch(/; Path=\/dashboard; .*HttpOnly; SameSite=Lax; Secure$/)
    expect(answer.headers.get("set-cookie")).not.toContain(operatorCredential)
    const cookie = cookieOf(answer)
    const page = await browse(`/dashboard/${cluster.name}/`, { headers: { cookie } })
    expect(page.status).toBe(200)
    expect(page.headers.get("content-security-policy")).toContain("default-src 'none'")
    expect(await page.text()).toContain('data-condition="never-heard"')
    const all = await browse("/dashboard/", { headers: { cookie } })
    expect(await all.text()).toContain(`href="${cluster.name}/"`)
  })

  it.each([
    { what: "no cookie", cookie: "" },
    { what: "a forged cookie", cookie: "quorumbeat-session=sealed.1.witness.AAAA.AAAA" },
  ])("shows nothing with $what", async ({ cookie }) => {
    const cluster = await TestCluster.create()
    const page = await browse(`/dashboard/${cluster.name}/incidents`, { headers: { cookie } })
    expect(page.status).toBe(401)
    expect(await page.text()).toContain("Sign in")
    expect(
      (await browse(`/dashboard/${cluster.name}/data?page=overview`, { headers: { cookie } })).status,
    ).toBe(401)
  })

  it("shows no control character or change of direction that a user has typed", async () => {
    const cluster = await TestCluster.create()
    const headers = { cookie: cookieOf(await signIn(cluster.name, operatorCredential)), origin }
    const body = JSON.stringify({ match: 'site="a"', hours: "1", reason: "new\x1b[2J\u202edisks" })
    const path = `/dashboard/${cluster.name}/silences`
    await browse(path, { method: "POST", body, headers })
    const page = await (await browse(path, { headers })).text()
    expect(page).toContain("new [2J disks")
    for (const character of ["\x1b", "\u202e"]) expect(page).not.toContain(character)
  })

  it("refuses a wrong credential, and another site's form", async () => {
    const cluster = await TestCluster.create()
    expect((await signIn(cluster.name, "wrong")).status).toBe(403)
    expect((await signIn(cluster.name, operatorCredential, "https://elsewhere.example")).status).toBe(403)
  })

  it("ends a session when its credential is revoked, and lets each do what its scope allows", async () => {
    const cluster = await TestCluster.create()
    const made = await cluster.ask<{ id: string; credential: string }>("POST", "/credentials", {
      name: "screen",
      scope: "read",
    })
    const cookie = cookieOf(await signIn(cluster.name, made.credential))
    const headers = { cookie, origin, "content-type": "application/json" }
    const silence = { method: "POST", body: '{"match":"site=\\"a\\"","hours":"1","reason":"x"}' }
    const path = `/dashboard/${cluster.name}/silences`
    expect(await (await browse(path, { ...silence, headers })).json()).toMatchObject({ isDone: false })
    const own = cookieOf(await signIn(cluster.name, operatorCredential))
    const elsewhere = { ...headers, cookie: own, origin: "https://elsewhere.example" }
    expect((await browse(path, { ...silence, headers: elsewhere })).status).toBe(403)
    const done = await browse(path, { ...silence, headers: { ...headers, cookie: own } })
    expect(await done.json()).toEqual({ message: "Silence added for 1 h", isDone: true, warnings: [] })
    const { changes } = await cluster.ask<{ changes: { by: string; what: string }[] }>("GET", "/changes")
    expect(changes.map(({ by, what }) => `${by} ${what}`)).toEqual([
      "Ada silence",
      "operator create-credential",
      "operator register",
    ])
    await cluster.ask("DELETE", `/credentials/${made.id}`)
    expect((await browse(`/dashboard/${cluster.name}/`, { headers: { cookie } })).status).toBe(401)
  })

  it("admits users authenticated by Cloudflare Access, and nobody else", async () => {
    const cluster = await TestCluster.create()
    const { privateKey, publicKey } = await jose.generateKeyPair("RS256")
    const keys = { keys: [{ ...(await jose.exportJWK(publicKey)), kid: "one", alg: "RS256" }] }
    vi.spyOn(globalThis, "fetch").mockImplementation(async () => Response.json(keys))
    const access = { ...environment, ACCESS_TEAM: "pumps", ACCESS_AUDIENCE: "the-dashboard" }
    const token = (audience: string, issuer = "https://pumps.cloudflareaccess.com") =>
      new jose.SignJWT({ email: "ada@example.com" })
        .setProtectedHeader({ alg: "RS256", kid: "one" })
        .setIssuer(issuer)
        .setAudience(audience)
        .setExpirationTime("1h")
        .sign(privateKey)
    const visit = async (assertion: string, env: Environment = access) =>
      (
        await browse(
          `/dashboard/${cluster.name}/`,
          { headers: { "cf-access-jwt-assertion": assertion } },
          env,
        )
      ).status
    expect(await visit(await token("the-dashboard"))).toBe(200)
    expect(await visit(await token("another"))).toBe(401)
    expect(await visit(await token("the-dashboard", "https://others.cloudflareaccess.com"))).toBe(401)
    expect(await visit(await token("the-dashboard"), environment)).toBe(401)
  })

  it("lets operators try what fails once it has the whole configuration, without programs", async () => {
    const cluster = await TestCluster.create()
    const cookie = cookieOf(await signIn(cluster.name, operatorCredential))
    const page = async () =>
      (await browse(`/dashboard/${cluster.name}/what-if`, { headers: { cookie } })).text()
    expect(await page()).toContain("does not have this cluster&#39;s full configuration yet")
    const { configuration } = await cluster.ask<{ configuration: { version: number } }>("GET", "")
    const nodes = [...cluster.nodes.values()].map(({ id, key }) => ({
      ...{ id, name: `a${id}`, site: "north", links: [`10.0.0.${id}`], public_key: key.publicKey },
    }))
    const secret = ["/usr/bin/start", "--password=hush"]
    const resource = { kind: "command", name: "d", start: secret, stop: secret, monitor: secret }
    const plain = {
      ...{ cluster: "pumps", version: 1, site: [{ name: "north" }], node: nodes },
      service: [
        { name: "pump", proof: "operator", resource: [resource] },
        { name: "proxy", clone: true, resource: [resource] },
      ],
    }
    const config = parseConfig(plain, kinds, () => "0".repeat(64))
    if (config.kind === "error") throw new Error("expected a valid configuration")
    const deflated = new Blob([JSON.stringify(outlineOf(config.value, kinds))])
      .stream()
      .pipeThrough(new CompressionStream("deflate-raw"))
    const bytes = new Uint8Array(await new Response(deflated).arrayBuffer())
    const simulated = btoa(String.fromCharCode(...bytes))
    await cluster.ask("PUT", "", { ...configuration, version: configuration.version + 1, simulated })
    const html = await page()
    expect(html).toContain("Fail node a2")
    expect(html).toContain('"name":"pump"')
    expect(html).not.toContain("hush")
  })
})
