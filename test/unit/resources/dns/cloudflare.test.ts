// The driver of `kind = "dns"` against a local mock of Cloudflare's API.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, afterEach, beforeEach, expect, it, onTestFinished, vi } from "vitest"
import { CloudflareMock, failure } from "../../../support/dns/cloudflare-mock.ts"
import { attemptAt, drivenName } from "../../../support/dns/driven-name.ts"

const folder = mkdtempSync(join(tmpdir(), "quorumbeat-cloudflare-"))
const record = "web.example.com"
const [north, south] = ["10.1.0.50", "10.2.0.50"]
let api: CloudflareMock

beforeEach(async () => {
  for (const name of ["NO_PROXY", "no_proxy"]) vi.stubEnv(name, "127.0.0.1")
  api = new CloudflareMock()
  await api.listen()
})

afterEach(() => {
  api.close()
  vi.unstubAllEnvs()
})

afterAll(() => rmSync(folder, { recursive: true }))

function owner(addresses: readonly string[], token = api.token) {
  const file = join(mkdtempSync(join(folder, "node-")), "token")
  writeFileSync(file, `${token}\n`, { mode: 0o600 })
  const where = { cloudflare_zone: api.zone, cloudflare_url: api.url, secrets_file: file }
  const name = drivenName(folder, { kind: "dns", name: "name", record, addresses, ...where })
  onTestFinished(() => name.pointer.close?.())
  return name
}

const marker = (epoch: string): string => `"cluster=lab service=db epoch=${epoch}"`
const stored = (): readonly string[] => api.records.map(({ content }) => content).sort()

/** Delays the next batch. Resolves, once it has arrived, with the function that lets it continue. */
function holdBatch(): Promise<() => void> {
  return new Promise((held) => {
    api.intercept = (method) => {
      if (method !== "POST") return undefined
      api.intercept = () => undefined
      return new Promise((resume) => held(() => resume(undefined)))
    }
  })
}

it("[DN1] creates the records, patches an address in place, and leaves other types alone", async () => {
  api.add({ name: record, type: "MX", content: "mail.example.com", ttl: 1 })
  const first = owner([north, "fd00::50"])
  expect([await first.set("1.0"), await first.check("1.0")]).toEqual(["ok", "ok"])
  const address = api.records.find(({ type }) => type === "A")
  expect(await owner([south]).set("2.0")).toBe("ok")
  expect(stored()).toEqual([marker("2.0"), south, "mail.example.com"])
  expect(api.records).toContainEqual({ ...address, content: south, ttl: 60 })
  expect(await first.check("1.0")).toBe(`${record} has ${south} instead of ${north}, fd00::50`)
})

it("a proxied name stays proxied, with Cloudflare's TTL", async () => {
  api.add({ name: record, type: "A", content: north, ttl: 1, proxied: true })
  const name = owner([south, "fd00::50"])
  expect([await name.set("1.0"), await name.check("1.0")]).toEqual(["ok", "ok"])
  expect(api.records.filter(({ name }) => name === record)).toMatchObject(
    Array(2).fill({ ttl: 1, proxied: true }),
  )
})

it("[DN3] a late batch fails on the id of the marker", async () => {
  await owner([north]).set("1.0")
  const held = holdBatch()
  const late = owner([south]).set("2.0")
  const resume = await held
  await owner([north]).set("3.0")
  resume()
  expect(await late).toMatch(/was set at epoch 3\.0/)
  expect(stored()).toEqual([marker("3.0"), north])
})

it("if two first writes succeed, the higher epoch repairs the name", async () => {
  const [old, current] = [owner([south]), owner([north])]
  const held = holdBatch()
  const late = old.set("1.0")
  const resume = await held
  await current.set("2.0")
  resume()
  expect(await late).toBe("ok")
  expect(await old.set("1.0")).toMatch(/was set at epoch 2\.0/)
  expect(await current.check("2.0")).not.toBe("ok")
  expect(await current.set("2.0")).toBe("ok")
  expect(stored()).toEqual([marker("2.0"), north])
})

it("[DN4] sends no batch once the lease has expired", async () => {
  const requireLease = (): never => {
    throw new Error("no lease")
  }
  expect(await owner([north]).set("1.0", { requireLease })).toBe("no lease")
  expect(api.requests).toEqual(["GET", "GET"])
})

it("a stop ends a request that is under way", async () => {
  const stop = new AbortController()
  void holdBatch().then(() => stop.abort())
  expect(await owner([north]).set("1.0", { signal: stop.signal })).toBe("cancelled")
  expect(api.requests).toEqual(["GET", "GET", "POST"])
})

it("[DN5] a probe changes nothing, and finds a token that may only read", async () => {
  await owner([north]).set("1.0")
  const before = api.records
  expect(await owner([south]).probe()).toBe("ok")
  expect(await owner([south], api.readOnlyToken).probe()).toMatch(
    /HTTP 403: .* needs the permission DNS Write/,
  )
  expect(await owner([south], `token = ${api.token}`).probe()).toMatch(
    /: expected a Cloudflare API token and nothing else$/,
  )
  expect(api.records).toEqual(before)
})

it("[DN2] the marker of a forced quorum is replaced once no rival can be left, and no other is", async () => {
  const isUnrivalled = true
  await owner([south]).set("9.0")
  expect(await owner([north]).set("2.0", { isUnrivalled })).toMatch(/lost its state/)
  await owner([south]).set("1027.1024")
  expect(await owner([north]).set("2.0")).toMatch(/follows once all nodes are back/)
  expect(await owner([north]).set("2.0", { isUnrivalled })).toBe("ok")
  expect(stored()).toEqual([marker("2.0"), north])
  api.add({
    name: `_quorumbeat.${record}`,
    type: "TXT",
    content: '"cluster=other service=db epoch=2000"',
    ttl: 1,
  })
  expect(await owner([north]).set("3.0", { isUnrivalled })).toMatch(/of cluster other/)
})

it("[DN7] existing records are shown beforehand, and logged before they are replaced", async () => {
  api.add({ name: record, type: "A", content: "192.0.2.25", ttl: 300 })
  api.add({ name: record, type: "AAAA", content: "2001:db8::25", ttl: 1, proxied: true })
  const old = "A 192.0.2.25 (TTL 300), AAAA 2001:db8::25 (proxied)"
  const name = owner([north])
  expect((await name.doctor()).warnings.join()).toContain(old)
  const held = holdBatch()
  const set = name.set("1.0")
  const resume = await held
  expect(name.logged.join()).toContain(old)
  resume()
  expect(await set).toBe("ok")
  expect((await name.doctor()).warnings).toEqual([])
})

it("an activation does not repeat a write that has arrived", async () => {
  for (const name of [owner([north]), owner([north])]) expect(await name.set("1.0")).toBe("ok")
  expect(api.requests).toEqual(["GET", "GET", "POST", "GET", "GET"])
})

it("refuses a CNAME", async () => {
  api.add({ name: record, type: "CNAME", content: "other.example.com", ttl: 1 })
  expect(await owner([north]).set("1.0")).toMatch(/is a CNAME/)
  expect((await owner([north]).doctor()).warnings.join()).toMatch(/^clients would not follow: .* is a CNAME/)
})

it.each([
  [429, { "retry-after": "7" }, 7],
  [503, { "retry-after": "2" }, 2],
  [429, {}, 300],
  [429, { "retry-after": "soon" }, 300],
  [429, { "retry-after": "Fri, 01 Jan 2100 00:00:00 GMT" }, 3_600],
])("HTTP %i with %j asks for a pause of %i s", async (status, headers, seconds) => {
  api.intercept = () => ({ status, headers, body: "" })
  await expect(owner([north]).pointer.set(attemptAt("1.0"))).rejects.toMatchObject({ after: 1_000 * seconds })
  expect(api.requests).toHaveLength(1)
})

const foreign = { id: "1", name: "mail.example.com", type: "A", content: north, ttl: 1 }

it.each([
  [502, "<html>Bad gateway</html>", /malformed answer \(HTTP 502\)/],
  [200, "null", /malformed answer \(HTTP 200\)/],
  [200, '{"success":true,"result":[{"id":1}]}', /malformed answer: expected the records of/],
  [200, JSON.stringify({ success: true, result: [foreign] }), /malformed answer: expected the records of/],
  [200, '{"success":false}', /answers HTTP 200$/],
  [200, " ".repeat(300_000), /no valid answer .*: oversized/],
])("a malformed answer is reported, and the next attempt succeeds (%#)", async (status, body, reason) => {
  const name = owner([north])
  api.intercept = () => ({ status, body })
  expect(await name.set("1.0")).toMatch(reason)
  api.intercept = () => undefined
  expect(await name.set("1.0")).toBe("ok")
})

it("an error that quotes the token is shown without it", async () => {
  api.intercept = () => failure(400, 6003, `Invalid header:\n\u001bBearer ${api.token}`)
  expect(await owner([north]).set("1.0")).toBe(
    "Cloudflare's API answers HTTP 400: Invalid header: Bearer *** (6003)",
  )
})
