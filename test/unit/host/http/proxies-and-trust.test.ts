import { execFileSync } from "node:child_process"
import { generateKeyPairSync, type X509Certificate } from "node:crypto"
import dns from "node:dns"
import { readFileSync, writeFileSync } from "node:fs"
import { createServer } from "node:http"
import { createServer as createHttpsServer } from "node:https"
import { syncBuiltinESMExports } from "node:module"
import { join } from "node:path"
import { buffer } from "node:stream/consumers"
import { describe, expect, it, onTestFinished, vi } from "vitest"
import { proxyFor, proxyVariables } from "../../../../node-agent/host/http/proxy.ts"
import { askWitness, fetchWitness } from "../../../../node-agent/host/witness/api.ts"
import { isPinned, pinOf } from "../../../../node-agent/host/witness/certificate-pin.ts"
import { Authority } from "../../../support/equipment/certificates.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"
import { answering, clientWith, listen, NameServer, proxyTo } from "./servers.ts"

/** A server with a self-signed certificate for no name, which a new witness key vouches for. */
async function pinnedServer() {
  const witness = generateKeyPairSync("ed25519")
  const pair = generateKeyPairSync("ec", { namedCurve: "P-256" })
  const key = pair.privateKey.export({ type: "pkcs8", format: "pem" })
  const file = join(temporaryDirectory(), "tls.key")
  writeFileSync(file, key)
  const name = `subjectAltName=URI:${pinOf(pair.publicKey, witness.privateKey)}`
  const cert = execFileSync("openssl", ["req", "-x509", "-key", file, "-subj", "/CN=x", "-addext", name])
  const received: Buffer[] = []
  const server = createHttpsServer({ key, cert }, answering("pinned"))
  server.on("secureConnection", (socket) => socket.on("data", (chunk: Buffer) => received.push(chunk)))
  const publicKey = String(witness.publicKey.export({ format: "jwk" }).x)
  return { ...(await listen(server)), publicKey, received }
}

const pinnedBy = (key: string) => (certificate: X509Certificate) => isPinned(certificate, [key])
const otherKey = String(generateKeyPairSync("ed25519").publicKey.export({ format: "jwk" }).x)

describe("a certificate", () => {
  it("is trusted by a command that knows the witness key, and other commands send nothing", async () => {
    const { port, publicKey, received } = await pinnedServer()
    const api = { url: `https://127.0.0.1:${port}`, cluster: "a", credential: "secret" }
    const call = { method: "GET", path: "" } as const
    for (const [key, text] of [
      [undefined, "does not trust the authority"],
      [otherKey, "another witness answers at this address"],
    ] as const)
      expect(await askWitness({ ...api, publicKey: key }, call)).toMatchObject({
        error: expect.stringContaining(text),
      })
    expect(received).toEqual([])
    expect(await askWitness({ ...api, publicKey }, call)).toMatchObject({ value: { text: "pinned" } })
    expect(String(Buffer.concat(received))).toContain("secret")
  })

  it("is checked through a proxy too", async () => {
    const { port, publicKey } = await pinnedServer()
    const proxy = await proxyTo(port)
    const proxies = { HTTPS_PROXY: proxy.url }
    const url = "https://witness.test/"
    expect(await clientWith({ proxies, isPinned: pinnedBy(publicKey) }).get(url)).toBe("pinned")
    expect(await clientWith({ proxies, isPinned: pinnedBy(otherKey) }).get(url)).toBe(
      "certificate-other-witness",
    )
    expect(new Set(proxy.seen)).toEqual(new Set(["CONNECT witness.test:443"]))
  })

  it("from a trusted authority must be for the host's name", async () => {
    const authority = new Authority(temporaryDirectory())
    const { port } = await listen(createHttpsServer(authority.issue("witness.test"), answering("ok")))
    const { get } = clientWith({ authorities: [readFileSync(authority.file, "utf8")] })
    expect(await get(`https://witness.test:${port}`)).toBe("ok")
    expect(await get(`https://other.test:${port}`)).toBe("certificate-wrong-name")
    expect(await get(`https://127.0.0.1:${port}`)).toBe("certificate-wrong-name")
  })
})

describe("a proxy", () => {
  it("gets whole URLs for plain HTTP, also if it is named without a scheme", async () => {
    const proxy = await proxyTo(1)
    const { get } = clientWith({ proxies: { http_proxy: proxy.url.replace("http://", "") } })
    expect(await get("http://witness.test/a?b")).toBe("")
    expect(proxy.seen).toEqual(["GET http://witness.test/a?b"])
  })

  it.each([
    ["proxy-password", "https://witness.test", "http://ha:wrong@127.0.0.1:PORT"],
    ["proxy-password", "http://witness.test", "http://127.0.0.1:PORT"],
    ["proxy-refused", "https://forbidden.test", "http://ha:p%40ss@127.0.0.1:PORT"],
    ["proxy-unreachable", "https://witness.test", "http://127.0.0.1:1"],
    ["proxy-invalid", "https://witness.test:1", "socks5://127.0.0.1:PORT"],
    ["proxy-invalid", "https://witness.test:1", "http://localhost:1#ss@127.0.0.1:PORT"],
    ["proxy-invalid", "https://witness.test:1", "http://localhost:1/ss@127.0.0.1:PORT"],
  ])("causes %s for %s if it is %s", async (fault, url, setting) => {
    const value = setting.replace("PORT", String((await proxyTo(1)).port))
    expect(await clientWith({ proxies: { http_proxy: value, https_proxy: value } }).get(url)).toBe(fault)
  })

  it("of Proxmox is used if there is no direct path", async () => {
    const { port, publicKey } = await pinnedServer()
    const proxy = await proxyTo(port)
    const datacenterFile = join(temporaryDirectory(), "datacenter.cfg")
    writeFileSync(datacenterFile, `keyboard: de\nhttp_proxy: ${proxy.url}/\n`)
    const { get } = clientWith({
      datacenterFile,
      isPinned: pinnedBy(publicKey),
      lookup: new NameServer().lookup,
    })
    expect(await get("https://witness.test")).toBe("pinned")
    expect(proxy.seen).toEqual(["CONNECT witness.test:443"])
  })

  it.each([
    [true, "https://127.0.0.1:8787", ""],
    [true, "https://[::1]", ""],
    [true, "https://a.example.org", "other, .example.org"],
    [true, "https://a.example.org", "example.org"],
    [true, "https://a.example.org", "a.example.org:443"],
    [true, "https://10.1.2.3", "10.0.0.0/8"],
    [true, "https://10.1.2.3", "10.1.2.1-10.1.2.9"],
    [true, "https://a.example.org", "*"],
    [false, "https://badexample.org", "example.org"],
    [false, "https://a.example.org", "a.example.org:8443"],
    [false, "https://11.1.2.3", "10.0.0.0/8,11.0.0.0/99,11.0.0.0/"],
  ])("is bypassed (%s) for %s with no_proxy=%s", (isExempt, url, no_proxy) => {
    expect(proxyFor(new URL(url), { https_proxy: "proxy:3128", no_proxy }) === "exempt").toBe(isExempt)
  })

  it("of the systemd units is used by a command that has none of its own", () => {
    const file = join(temporaryDirectory(), "quorumbeat")
    writeFileSync(file, '# https_proxy=old\nHTTPS_PROXY="http://unit:3128"\nNO_PROXY=lan\n')
    const hostFor = (url: string, own = {}) => {
      const proxy = proxyFor(new URL(url), proxyVariables(own, file))
      return typeof proxy === "object" ? proxy.url.host : proxy
    }
    expect(hostFor("https://witness.test")).toBe("unit:3128")
    expect(hostFor("https://witness.lan")).toBe("exempt")
    expect(hostFor("https://witness.test", { https_proxy: "http://shell:1" })).toBe("shell:1")
  })
})

describe("a request of a command", () => {
  it("has a User-Agent, and may have a binary body", async () => {
    const server = createServer(async (request, response) =>
      response.end(`${request.headers["user-agent"]} ${(await buffer(request)).toString("hex")}`),
    )
    const { port } = await listen(server)
    const request = { method: "PUT", body: Uint8Array.of(0, 255) }
    expect(await fetchWitness(`http://127.0.0.1:${port}`, request)).toMatchObject({
      value: { text: expect.stringMatching(/^quorumbeat\/\d\S+ 00ff$/) },
    })
  })

  it.each([
    ["resets at 00:00 UTC", 429, {}, "error code: 1027"],
    ["resets at 00:00 UTC", 429, {}, '<h1><span class="cf-error-code">1027</span></h1>'],
    ["Bypass policy", 302, { location: "https://team.cloudflareaccess.com/cdn-cgi/access/login/w" }, ""],
    ["Bot Fight Mode", 403, { "cf-mitigated": "challenge" }, "<html>"],
    ["Browser Integrity Check", 403, {}, "error code: 1010"],
    ["security events", 403, {}, "error code: 1020"],
    ["redirects to http://127.0.0.1:1/", 307, { location: "http://127.0.0.1:1/" }, ""],
  ])("says %j after status %i with %j %s", async (advice, status, headers, body) => {
    const { port } = await listen(
      createServer((_, response) => response.writeHead(status, headers).end(body)),
    )
    expect(await fetchWitness(`http://127.0.0.1:${port}`, { method: "GET", redirect: "follow" })).toEqual({
      kind: "error",
      error: expect.stringContaining(advice),
    })
  })
})

describe("a command on a node", () => {
  async function asked(stored: string, names: NameServer) {
    const { port, publicKey } = await pinnedServer()
    const file = join(temporaryDirectory(), "addresses.json")
    const text = JSON.stringify({ "witness.test": [stored] })
    writeFileSync(file, text)
    vi.stubEnv("no_proxy", "*")
    const lookup = vi.spyOn(dns, "lookup").mockImplementation(names.lookup as typeof dns.lookup)
    syncBuiltinESMExports()
    onTestFinished(() => {
      lookup.mockRestore()
      syncBuiltinESMExports()
      vi.unstubAllEnvs()
    })
    const request = { method: "GET", publicKey, addressFiles: [`${file}.missing`, file] }
    const answer = await fetchWitness(`https://witness.test:${port}`, request)
    expect(readFileSync(file, "utf8"), "the file belongs to the agent").toBe(text)
    return answer
  }

  it("uses the agent's addresses, and starts no lookup that would delay its exit", async () => {
    const names = new NameServer()
    expect(await asked("127.0.0.1", names)).toMatchObject({ value: { text: "pinned" } })
    expect(names.lookups).toBe(0)
  })

  it("asks the name server if they are outdated", async () => {
    expect(await asked("127.0.0.2", new NameServer("127.0.0.1"))).toMatchObject({ value: { text: "pinned" } })
  })
})
