// Every HTTP server of Quorumbeat gets malformed, oversized and aborted requests. None may crash a process or cause an internal error.

import { readFileSync, writeFileSync } from "node:fs"
import { connect } from "node:net"
import { join } from "node:path"
import type { Duplex } from "node:stream"
import { connect as connectTls } from "node:tls"
import { afterAll, describe, expect, it, onTestFinished } from "vitest"
import { apiSocketPath } from "../../../node-agent/control/api/local-api.ts"
import { JoinServer, sealed, tokenIdentity } from "../../../node-agent/host/joining/server.ts"
import { err } from "../../../protocol/result.ts"
import { protocolVersions } from "../../../protocol/version.ts"
import { apiRoutes } from "../../../worker/http/api.ts"
import { Child } from "../../support/cluster/child.ts"
import { serviceName as service } from "../../support/cluster/cluster-toml.ts"
import { reservePorts } from "../../support/cluster/layout.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { bytesOf, exchange, fuzzCases, type Sample } from "../../support/equipment/http-fuzzer.ts"
import { isLongRun } from "../../support/long-run.ts"
import { timeout, useLab } from "../lab.ts"

const seed = Number(process.env.SEED ?? 1)
const cases = isLongRun ? 1_000 : 200

const { basePort, release } = await reservePorts(undefined)
const [metricsPort, dashboardPort, doorPort] = [basePort + 1, basePort + 2, basePort + 3]
afterAll(release)

const lab = useLab({
  name: "http-fuzz",
  sites: [{ name: "a", nodes: ["a1", "a2"] }],
  hasWitness: true,
  profile: "relaxed",
  agentOptions: () => ["--metrics", `127.0.0.1:${metricsPort}`],
})

type Connect = () => Duplex
const atPort = (port: number) => (): Duplex => connect(port, "127.0.0.1")
const send = (open: Connect, sample: Sample, until?: string) =>
  exchange(open(), { bytes: bytesOf(sample), leaves: false }, until)
const get = (target: string, headers = {}): Sample => ({ method: "GET", target, headers })
const post = (target: string, body: unknown, headers = {}): Sample => ({
  method: "POST",
  target,
  headers,
  body,
})

/** Follows `Retry-After`. A path that ends in `*` counts twice, so faster retries of it would never pass. */
const rateLimit = { what: "the rate limit passes", limit: timeout, interval: 1_000 }

/** Fails with the requests that the server answered with an error of its own. */
async function fuzz(open: Connect, samples: readonly Sample[]): Promise<void> {
  const failed: string[] = []
  for (const each of fuzzCases(samples, seed, cases)) {
    const { status, text } = await waitFor(rateLimit, async () => {
      const answer = await exchange(open(), each)
      return answer.status === 429 ? undefined : answer
    })
    // 501 is for a method that the server does not know.
    if (status !== undefined && status >= 500 && status !== 501)
      failed.push(`${status} ${text.slice(-200)} for ${each.bytes.toString("latin1", 0, 900)}`)
  }
  expect(failed, `SEED=${seed}`).toEqual([])
}

async function expectLimit(open: Connect, sample: Sample, bytesMax: number): Promise<void> {
  const message = `the body is too large: expected at most ${bytesMax} bytes`
  for (const framing of [{}, { "transfer-encoding": "chunked" }]) {
    const large = { ...sample, headers: { ...sample.headers, ...framing }, body: "x".repeat(bytesMax + 1) }
    expect(await send(open, large, " bytes")).toEqual({ status: 413, text: expect.stringContaining(message) })
  }
}

const cookieIn = (text: string): string => /set-cookie: ([^;]+)/i.exec(text)?.[1] ?? ""
const controlPids = () => lab.cluster.agents.map((agent) => agent.controlPid)

/** Commands that change nothing in a healthy cluster. */
const commands = [
  { kind: "service-cleanup", service },
  { kind: "service-move", service: "none", to: 1, once: true },
  { kind: "node-online", node: 1 },
  { kind: "maintenance-off", service },
  { kind: "ticket-move", ticket: "none", to: "a" },
]

describe("damaged requests do no harm to", { timeout: 300_000 }, () => {
  it("the agent's socket", async () => {
    const before = controlPids()
    const open = () => connect(apiSocketPath(lab.agent("a1").node.runtimeDirectory))
    const others = [
      { kind: "configure", document: "none", destroyed: ["none"] },
      { kind: "ping", node: 2, size: 64 },
      { kind: "ask", node: 2, text: "none" },
    ]
    const command = post("/v1/commands", commands[0], { "quorumbeat-user": "100%" })
    expect((await send(open, command)).status).toBe(400)
    await expectLimit(open, command, 404_000)
    await fuzz(open, [
      ...["status?often", "configuration/file", "history?since_ms=0"].map((path) => get(`/v1/${path}`)),
      ...[...commands, ...others].map((each) => post("/v1/commands", each)),
    ])
    expect((await send(open, get("/v1/status"))).status).toBe(200)
    expect(controlPids()).toEqual(before)
  })

  it("the metrics", async () => {
    const before = controlPids()
    const open = atPort(metricsPort)
    await expectLimit(open, get("/metrics"), 0)
    await fuzz(open, [get("/metrics?a=b")])
    expect((await send(open, get("/metrics"))).status).toBe(200)
    expect(controlPids()).toEqual(before)
  })

  it("the dashboard of a node", async () => {
    const logFile = join(lab.cluster.layout.directory, "dashboard.log")
    const options = [
      "--listen",
      `127.0.0.1:${dashboardPort}`,
      "--runtime-dir",
      lab.agent("a1").node.runtimeDirectory,
    ]
    const child = new Child({
      name: "dashboard",
      program: [process.execPath, lab.program, "dashboard", ...options],
      logFile,
    })
    onTestFinished(() => child.kill())
    const link = await waitFor({ what: "the dashboard prints its link", limit: timeout }, () =>
      /\/\?token=\S+\n/.exec(readFileSync(logFile, "utf8"))?.[0].trim(),
    )
    const open = atPort(dashboardPort)
    expect((await send(open, get("//"))).status).toBe(401)
    expect((await send(open, get(`/?token=${"%C3%A4".repeat(32)}`))).status).toBe(403)
    const own = { cookie: cookieIn((await send(open, get(link), "\r\n\r\n")).text), origin: "http://server" }
    await expectLimit(open, post("/commands", "", own), 8_192)
    expect((await send(open, post("/links", { "a\0": { toString: null } }, own))).status).toBe(200)
    const pages = ["", "?token=x", "timeline?since=1h", "changes", "live?page=overview", "assets/style.css"]
    await fuzz(open, [
      ...pages.map((page) => get(`/${page}`, own)),
      ...commands.map((each) => post("/commands", each, own)),
    ])
    expect((await send(open, get("/", own))).status).toBe(200)
    expect(readFileSync(logFile, "utf8").trim().split("\n")).toHaveLength(1)
  })

  it("the join server", async () => {
    const welcome = () => ({
      ...{ program: "0", nodes: [], sites: [], node: "a1", site: "a" },
      versions: protocolVersions,
      ring: { host: "127.0.0.1", port: doorPort },
    })
    const joinServer = new JoinServer(
      {
        welcome,
        reachesWitness: async () => false,
        arrived: async () => 0,
        testPath: async () => err("no"),
        plan: async () => ({ before: "", after: "", down: [] }),
        admit: async () => err("no"),
      },
      () => undefined,
    )
    const psk = Buffer.alloc(32, 1)
    joinServer.know(tokenIdentity, psk)
    await joinServer.open({ host: "127.0.0.1", port: doorPort })
    onTestFinished(() => joinServer.close())
    const open = () =>
      connectTls({
        ...{ ...sealed, host: "127.0.0.1", port: doorPort, checkServerIdentity: () => undefined },
        pskCallback: () => ({ psk, identity: tokenIdentity }),
      })
    const samples = [
      ...[get("/welcome"), get("/arrived"), post("/probe", { port: null }), post("/joined", '"a3"')],
      post("/path", { index: 0, to: { host: "127.0.0.1", port: doorPort } }),
      post("/node", { name: "a3", site: "a", links: ["none"], publicKey: "x" }),
    ]
    await expectLimit(open, post("/node", ""), 10_000)
    await fuzz(open, samples)
    // Without TLS.
    await fuzz(atPort(doorPort), samples)
    expect((await send(open, get("/welcome"))).status).toBe(200)
  })

  it("the witness", async () => {
    const { witnessPort, witnessUrl, directory, configFile, credentialFile, name } = lab.cluster.layout
    // The requests change rules and revoke keys, so they get a cluster of their own.
    const copy = join(directory, "fuzzed.toml")
    writeFileSync(copy, readFileSync(configFile, "utf8").replace(`"${name}"`, '"fuzzed"'))
    await lab.cluster.quorumbeat(
      "witness",
      "register",
      "--config",
      copy,
      "--url",
      witnessUrl,
      "--credential-file",
      credentialFile,
    )
    const open = atPort(witnessPort)
    const credential = readFileSync(credentialFile, "utf8").trim()
    const form = { origin: "http://server", "content-type": "application/x-www-form-urlencoded" }
    const signIn = post("/dashboard/sign-in", `name=Ada&cluster=fuzzed&credential=${credential}`, form)
    const own = { cookie: cookieIn((await send(open, signIn, "\r\n\r\n")).text), origin: "http://server" }
    const silence = post("/dashboard/fuzzed/silences", { match: 'site="a"', hours: "1", reason: "x" }, own)
    for (const sample of [signIn, silence, post("/nowhere", "")]) await expectLimit(open, sample, 65_536)
    const bearer = { authorization: `Bearer ${credential}` }
    const pages = ["", "incidents?id=x", "silences", "timeline?since=1h", "changes", "data?page=deliveries"]
    await fuzz(open, [
      ...[signIn, signIn, signIn, silence, silence, get("/dashboard/", own), get("/assets/style.css")],
      ...pages.map((page) => get(`/dashboard/fuzzed/${page}`, own)),
      ...["witness", "witness/clusters?limit=1"].map((path) => get(`/v1/${path}`, bearer)),
      ...["", "/events?limit=1&after=1", "/metrics"].map((path) => get(`/v1/clusters/fuzzed${path}`, bearer)),
      post("/v1/clusters/fuzzed/summaries", { documents: ["a.b.c"] }),
      { method: "PUT", target: "/v1/clusters/fuzzed?location=weur", headers: bearer, body: { version: 1 } },
      ...apiRoutes.map((route) => sampleOf(route, bearer)),
    ])
    expect((await send(open, get("/v1/health", { host: "%" }))).status).toBe(400)
    expect((await send(open, get("/dashboard/", own))).status).toBe(200)
  })
})

const bodies: Readonly<Record<string, unknown>> = {
  acknowledgeIncident: { by: "Ada" },
  resolveIncident: { by: "Ada" },
  createSilence: { match: ['site="a"'], author: "Ada", reason: "x", starts_at_ms: 1, ends_at_ms: 4e12 },
  replayDeadDeliveries: { receiver: "none" },
  createCredential: { name: "screen", scope: "read", expires_in_days: 1 },
}
/** Without receivers, so the witness sends nothing. */
const rules = 'group_wait="1s"\n[[time]]\nname="day"\nzone="UTC"\n[kind.node-down]\nseverity="info"\n'

function sampleOf({ id, method, path, query, body }: (typeof apiRoutes)[number], headers: object): Sample {
  const search = Object.keys(query ?? {}).map((name) => `${name}=1`)
  return {
    method: method.toUpperCase(),
    target: `/v1/clusters/fuzzed${path.replaceAll(/\{\w+\}/g, "1")}?${search.join("&")}`,
    headers: { ...headers, "content-type": `application/${body?.kind ?? "json"}` },
    body: body?.kind === "toml" ? rules : bodies[id],
  }
}
