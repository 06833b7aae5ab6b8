import { chmodSync, renameSync, writeFileSync } from "node:fs"
import { createServer, type IncomingMessage, type RequestListener } from "node:http"
import type { AddressInfo } from "node:net"
import { join } from "node:path"
import { Webhook } from "standardwebhooks"
import { describe, expect, it, onTestFinished } from "vitest"
import { checkedLookup, DirectPages } from "../../../node-agent/control/direct-pages.ts"
import { wallNow } from "../../../node-agent/host/kernel/clock.ts"
import type { NodeStatus } from "../../../node-agent/status/report/status.ts"
import { nodeId, siteId } from "../../../protocol/units.ts"
import { incidentId } from "../../../worker/portable/alerts/incident.ts"
import { clusterConfig, eventually, temporaryDirectory } from "./fixtures.ts"

const secret = `whsec_${Buffer.alloc(32, 7).toString("base64")}`

interface Logged {
  readonly level: string
  readonly event: string
  readonly fields: Readonly<Record<string, unknown>>
}

/** A webhook on loopback. It gives the configured answers and keeps the requests. */
async function hook(answer: RequestListener = (_request, response) => response.writeHead(204).end()) {
  const came: { readonly body: string; readonly headers: IncomingMessage["headers"] }[] = []
  const server = createServer(async (request, response) => {
    const chunks: Buffer[] = []
    for await (const chunk of request) chunks.push(chunk)
    came.push({ body: Buffer.concat(chunks).toString(), headers: request.headers })
    answer(request, response)
  })
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve))
  onTestFinished(() => {
    server.close()
    server.closeAllConnections()
  })
  return { came, url: `http://localhost:${(server.address() as AddressInfo).port}/hook` }
}

const rules = (url: string) => `group_wait = "1ms"
[[receiver]]
name = "ops"
kind = "webhook"
url = "${url}"
secret = "${secret}"
`

function pagesWith(text: string, mode = 0o400) {
  const file = join(temporaryDirectory(), "alerts.toml")
  writeFileSync(file, text, { mode })
  const log: Logged[] = []
  const config = clusterConfig()
  const pages = new DirectPages({
    config,
    file,
    log: (level, event, fields = {}) => log.push({ level, event, fields }),
    unusable: (reason) => log.push({ level: "error", event: "file-unusable", fields: { reason } }),
  })
  onTestFinished(() => pages.close())
  return { pages, file, log, config }
}

function status(events: NodeStatus["events"], witness: NodeStatus["witness"]["state"] = "none"): NodeStatus {
  const voice = { held: true, by: "majority", remaining_ms: undefined, epoch: 0 }
  return {
    cluster: "lab",
    node: { id: 1, name: "a1", site: "a", incarnation: 1 },
    rights: { ring_lease_ms: undefined, active_in_ms: 0, voice, mandates: [] },
    witness: { state: witness, reporter: undefined, last_reply_ms: undefined, reason: undefined },
    ...{ ring: undefined, services: [], sites: [] },
    events,
  } as unknown as NodeStatus
}

const nodeDown = (): NodeStatus["events"][number] => {
  return {
    id: "1-1-1",
    kind: "node-down",
    subject: "a2",
    severity: "warning",
    at_ms: wallNow(),
    detail: "left the ring",
  }
}

describe("direct pages", () => {
  it("reach the receiver, signed, with the id that the witness would use", async () => {
    const { came, url } = await hook()
    const { pages, log } = pagesWith(rules(url))
    pages.see(status([nodeDown()]))
    const [{ body, headers }] = await eventually(() => came.length > 0 && (came as [(typeof came)[0]]))
    const verified = new Webhook(secret).verify(body, headers as Record<string, string>)
    const id = incidentId("lab", "node-down", "node a2", "1-1-1")
    expect(verified).toMatchObject({
      type: "incident.opened",
      data: { id, dedup_key: `lab:${id}`, cluster: "lab", site: "a", node: "a2", title: "node a2 is down" },
    })
    const page = await eventually(() => log.find(({ event }) => event === "page"))
    expect(page).toMatchObject({
      level: "info",
      fields: { receiver: "ops", action: "trigger", ending: "told" },
    })
    expect(JSON.stringify(log)).not.toContain(secret)
  })

  it("[H21] name the site of a node that a live change has added", async () => {
    const { came, url } = await hook()
    const { pages, config } = pagesWith(rules(url))
    const added = config.nodes
      .slice(0, 1)
      .map((node) => ({ ...node, id: nodeId(4), name: "b1", site: siteId("b") }))
    pages.configure({ ...config, nodes: [...config.nodes, ...added] })
    pages.see(status([{ ...nodeDown(), subject: "b1" }]))
    const { body } = await eventually(() => came[0])
    expect(JSON.parse(body)).toMatchObject({ data: { site: "b", node: "b1" } })
  })

  it("are not sent while the witness can be reached", async () => {
    const { came, url } = await hook()
    const { pages, log } = pagesWith(rules(url))
    pages.see(status([nodeDown()], "ok"))
    pages.see(status([nodeDown()], "unreachable"))
    expect(log.map(({ fields }) => fields.mode)).toEqual(["waiting"])
    expect(came).toEqual([])
  })

  it("are tried again, and a redirect is not followed", async () => {
    const elsewhere = await hook()
    const { came, url } = await hook((_request, response) =>
      response.writeHead(307, { location: elsewhere.url }).end(),
    )
    const { pages, log } = pagesWith(rules(url))
    pages.see(status([nodeDown()]))
    const page = await eventually(() => log.find(({ event }) => event === "page"))
    expect(page).toMatchObject({
      level: "warn",
      fields: { ending: "again", reason: expect.stringContaining("status 307") },
    })
    expect([came.length, elsewhere.came.length]).toEqual([1, 0])
  })
})

describe("a receiver whose settings have just changed", () => {
  const refuse: RequestListener = (_request, response) => response.writeHead(401).end()
  const failure = [{ receiver: "ops", reason: expect.stringContaining("401") }]

  it("is failing as soon as its test has failed", async () => {
    const { pages, file } = pagesWith(rules((await hook()).url), 0o600)
    writeFileSync(file, `${rules((await hook(refuse)).url)}\n`)
    await Promise.all(pages.testNamed("ops", "a1"))
    expect(pages.failing).toEqual(failure)
    expect(pages.canPage).toBe(false)
  })

  it.each([204, 500])("stays failing if an earlier request is answered with %i afterwards", async (code) => {
    const late = Promise.withResolvers<void>()
    const slow = await hook((_request, response) => late.promise.then(() => response.writeHead(code).end()))
    const { pages, file } = pagesWith(rules(slow.url), 0o600)
    const earlier = Promise.all(pages.testNamed("ops", "a1"))
    writeFileSync(file, `${rules((await hook(refuse)).url)}\n`)
    pages.see(status([]))
    await Promise.all(pages.testNamed("ops", "a1"))
    late.resolve()
    await earlier
    expect(pages.failing).toEqual(failure)
  })
})

describe("the file", () => {
  it.each([
    ["that others may read", rules("http://localhost/"), 0o444, "accessible by group or others"],
    ["that is no TOML", "[[receiver", 0o400, "not TOML"],
    ["with a metadata address", rules("http://169.254.169.254/"), 0o400, "link-local"],
  ])("%s sends no pages and is reported once", (_what, text, mode, reason) => {
    const { pages, log } = pagesWith(text, mode)
    for (let overview = 0; overview < 3; overview += 1) pages.see(status([nodeDown()]))
    expect(log).toMatchObject([
      { level: "error", event: "file-unusable", fields: { reason: expect.stringContaining(reason) } },
    ])
    expect(JSON.stringify(log)).not.toContain(secret)
  })

  it("with rules that never match is used, and each warning is logged", () => {
    const { log } = pagesWith(
      `${rules("http://localhost/")}[[route]]\nreceivers = ["ops"]\nmatch = ['node="a9"']\n`,
    )
    expect(log).toMatchObject([
      {
        level: "warn",
        event: "alerts-file-doubtful",
        fields: { warning: expect.stringContaining('no node "a9"') },
      },
    ])
  })

  it("is read again after a correction", async () => {
    const { came, url } = await hook()
    const { pages, file } = pagesWith(rules(url), 0o444)
    pages.see(status([nodeDown()]))
    chmodSync(file, 0o600)
    pages.see(status([nodeDown()]))
    await eventually(() => came.length > 0)
  })
})

describe("addresses that a name resolves to", () => {
  const resolved = (host: string) =>
    new Promise((resolve) =>
      checkedLookup(host, { all: true }, (error, addresses) => resolve(error ?? addresses)),
    )

  it("are checked before a connection", async () => {
    expect(await resolved("127.0.0.1")).toEqual([{ address: "127.0.0.1", family: 4 }])
    expect(await resolved("169.254.169.254")).toMatchObject({
      message: expect.stringContaining("resolves to no allowed address"),
    })
    expect(await resolved("fe80::1")).toMatchObject({
      message: expect.stringContaining("resolves to no allowed address"),
    })
  })
})

it("a rules file that does not exist is no fault, and is loaded once it is created", () => {
  const { file, config } = pagesWith("not rules")
  const faults: string[] = []
  const later = `${file}.later`
  const pages = new DirectPages({
    config,
    file: later,
    log: () => undefined,
    unusable: (reason) => faults.push(reason),
  })
  onTestFinished(() => pages.close())
  pages.see(status([]))
  expect(faults).toEqual([])
  renameSync(file, later)
  pages.see(status([]))
  expect(faults).toEqual([expect.stringMatching(/^1:\d+: /)])
})
