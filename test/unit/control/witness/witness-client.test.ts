import { generateKeyPairSync, type KeyObject } from "node:crypto"
import { copyFileSync, existsSync, rmSync } from "node:fs"
import { createServer, type IncomingMessage, type ServerResponse } from "node:http"
import { createServer as createHttpsServer } from "node:https"
import { createServer as createTcpServer, type Server, type Socket } from "node:net"
import { join } from "node:path"
import { CompactSign, compactVerify } from "jose"
import { describe, expect, it, onTestFinished, vi } from "vitest"
import type { ControlEvent } from "../../../../node-agent/control/messages.ts"
import { postsMax, WitnessClient } from "../../../../node-agent/control/witness/witness-client.ts"
import { createNodeKey, readNodeKey } from "../../../../node-agent/host/files/key.ts"
import { answerBytesMax } from "../../../../node-agent/host/http/http-post.ts"
import { incarnation, millis, nodeId } from "../../../../protocol/units.ts"
import {
  encodePostReplies,
  encodeReply,
  type Reply,
  replyType,
} from "../../../../protocol/witness/summaries.ts"
import { Authority } from "../../../support/equipment/certificates.ts"
import { proxyTo } from "../../host/http/servers.ts"
import { clusterConfig, eventually, inMilliseconds, summaryOf, temporaryDirectory } from "../fixtures.ts"

const witnessPair = generateKeyPairSync("ed25519")
const strangerKey = generateKeyPairSync("ed25519").privateKey

describe("a summary posted to the witness", () => {
  it("is signed by the node, and its verified reply comes back", async () => {
    const { client, outcome, posts, nodePublicKey } = await witness((_body, send) =>
      send(200, replies(signed({}))),
    )
    await client.post(postSummary(1))
    expect(await outcome(1)).toEqual({ kind: "witness-replied", post: 1, reply: replyOf({}) })
    const [document = ""] = JSON.parse(posts[0]?.body ?? "{}").documents
    const { protectedHeader, payload } = await compactVerify(document, nodePublicKey)
    expect(posts[0]?.url).toBe("/w/v1/clusters/lab/summaries")
    expect(protectedHeader).toEqual({ alg: "Ed25519", typ: "quorumbeat-summary+json", kid: "lab/1" })
    expect(JSON.parse(Buffer.from(payload).toString())).toMatchObject({ cluster: "lab", node: 1, counter: 1 })
  })

  it.each<[string, Answering]>([
    [
      "refused:unknown-cluster",
      (_, send) => send(404, '{"error":{"reason":"unknown-cluster","message":"no"}}'),
    ],
    ["http-503", (_, send) => send(503, "<html>busy</html>")],
    ["cloudflare-quota", (_, send) => send(429, "error code: 1027")],
    ["cloudflare-quota", (_, send) => send(503, '{"error":{"reason":"quota-exceeded","message":"no"}}')],
    ["http-302", (_, send) => send(302, "")],
    ["garbage", (_, send) => send(200, "<html>a captive portal</html>")],
    ["garbage", (_, send) => send(200, '{"replies":[]}')],
    ["refused:counter-not-rising", (_, send) => send(200, refusedReply("counter-not-rising"))],
    ["not-signed", (_, send) => send(200, replies("not.a.jws"))],
    ["wrong-signature", (_, send) => send(200, replies(signed({}, { key: strangerKey })))],
    ["wrong-type", (_, send) => send(200, replies(signed({}, { typ: "quorumbeat-summary+json" })))],
    ["wrong-type", (_, send) => send(200, replies(signed({}, { kid: "other/witness" })))],
    ["malformed", (_, send) => send(200, replies(signed({}, { payload: "{}" })))],
    ["other-cluster", (_, send) => send(200, replies(signed({ cluster: "other" })))],
    ["other-addressee", (_, send) => send(200, replies(signed({ node: nodeId(2) })))],
    ["other-echo", (_, send) => send(200, replies(signed({ counter: 99 })))],
    ["other-echo", (_, send) => send(200, replies(signed({ incarnation: incarnation(99) })))],
    ["oversized", (_, send) => send(200, "x".repeat(answerBytesMax + 1))],
    ["connection-lost", (response) => response.destroy()],
    [
      "connection-lost",
      (response) => {
        response.writeHead(200, { "content-length": "1000" })
        response.write("half")
        setImmediate(() => response.destroy())
      },
    ],
  ])("fails with %s", async (reason, answering) => {
    const { client, outcome } = await witness(answering)
    await client.post(postSummary(1))
    expect(await outcome(1)).toEqual({ kind: "witness-failed", post: 1, reason })
  })

  it.each([
    [["witness-failed", "witness-replied"], {}],
    [["witness-failed"], { key: strangerKey }],
  ])("[W17] fails with timeout at the given instant, and a late answer gives %j", async (kinds, forgery) => {
    const waiting: Send[] = []
    const { client, outcome, events, posts } = await witness((_, send) =>
      posts.length === 2 ? waiting.push(send) : send(200, replies(signed({ counter: posts.length }))),
    )
    await client.post(postSummary(1))
    await client.post(postSummary(2, 200))
    expect(await outcome(2)).toEqual({ kind: "witness-failed", post: 2, reason: "timeout" })
    const send = await eventually(() => waiting[0])
    send(200, await replies(signed({ counter: 2 }, forgery)))
    await client.post(postSummary(3))
    const second = () => events.filter((event) => "post" in event && event.post === 2)
    await expect.poll(() => second().map(({ kind }) => kind)).toEqual(kinds)
  })

  it("[W28] carries the pass of the last verified answer, also after a restart, except every fourth retry", async () => {
    const seen: unknown[] = []
    const { port } = await witness((response, send) => {
      seen.push(response.req.headers["witness-pass"])
      response.setHeader("witness-pass", ["first", "not a pass"][seen.length - 1] ?? "unverified")
      send(200, replies(signed({}, seen.length > 2 ? { key: strangerKey } : {})))
    })
    const directory = temporaryDirectory()
    const started = () => clientFor(`http://127.0.0.1:${port}`, undefined, directory).client
    await started().post(postSummary(1))
    await eventually(() => existsSync(join(directory, "witness-pass")))
    const client = started()
    for (let post = 0; post < 6; post += 1) await client.post(postSummary(1))
    expect(seen).toEqual([undefined, "first", "first", "first", "first", undefined, "first"])
  })

  it("fails with timeout when the answer trickles in too slowly", async () => {
    const { client, outcome } = await witness((response) => {
      response.writeHead(200)
      const drip = setInterval(() => response.write(" "), 10)
      response.on("close", () => clearInterval(drip))
    })
    await client.post(postSummary(1, 100))
    expect(await outcome(1)).toMatchObject({ reason: "timeout" })
  })

  it("goes through a proxy that the environment names", async () => {
    const authority = new Authority(temporaryDirectory())
    const server = createHttpsServer(authority.issue("witness.test"), async (_request, response) => {
      response.end(await replies(signed({})))
    })
    const proxy = await proxyTo(await listenOn(server))
    onTestFinished(() => void vi.unstubAllEnvs())
    vi.stubEnv("https_proxy", proxy.url)
    const { client, outcome } = clientFor("https://witness.test/w", authority.file)
    await client.post(postSummary(1))
    expect(await outcome(1)).toMatchObject({ kind: "witness-replied" })
    expect(proxy.seen).toContain("CONNECT witness.test:443")
  })

  it("fails with connection-refused if no program listens", async () => {
    const { client, outcome } = clientFor("http://127.0.0.1:1")
    await client.post(postSummary(1))
    expect(await outcome(1)).toMatchObject({ reason: "connection-refused" })
  })

  it("fails with tls if the other side does not use TLS", async () => {
    const port = await listenTcp((socket) => socket.end("HTTP/1.1 400 Bad Request\r\n\r\n"))
    const { client, outcome } = clientFor(`https://127.0.0.1:${port}`)
    await client.post(postSummary(1))
    expect(await outcome(1)).toMatchObject({ reason: "tls" })
  })

  it("fails with certificate-unknown-issuer until the authority's file has the right certificate", async () => {
    const directory = temporaryDirectory()
    const [authority, previous] = [new Authority(directory), new Authority(directory, "former")]
    const server = createHttpsServer(authority.issue("localhost"), (_, response) => {
      response.writeHead(503).end()
    })
    const url = `https://localhost:${await listenOn(server)}`
    const { client, outcome } = clientFor(url, previous.file)
    await client.post(postSummary(1))
    expect(await outcome(1)).toMatchObject({ reason: "certificate-unknown-issuer" })
    copyFileSync(authority.file, previous.file)
    await client.post(postSummary(2))
    await client.post(postSummary(3))
    expect(await outcome(3)).toMatchObject({ reason: "http-503" })
  })

  it("comes back although the configuration has no witness any more", async () => {
    const { client, config, outcome } = await witness((_, send) => {
      client.configure({ ...config, witness: undefined })
      send(200, replies(signed({})))
    })
    await client.post(postSummary(1))
    expect(await outcome(1)).toEqual({ kind: "witness-replied", post: 1, reply: replyOf({}) })
  })

  it("fails with busy if too many posts wait", async () => {
    const { client, events } = await witness(() => undefined)
    for (let post = 1; post <= postsMax + 1; post += 1) void client.post(postSummary(post, 300))
    await eventually(() => events.length === postsMax + 1)
    const reasons = events.map((event) => ("reason" in event ? event.reason : event.kind))
    expect(reasons.toSorted()).toEqual(["busy", ...Array.from({ length: postsMax }, () => "timeout")])
  })

  it("is posted again if a kept connection has been closed", async () => {
    const sockets: Socket[] = []
    const { client, outcome, posts } = await witness((response, send) => {
      if (response.socket !== null) sockets.push(response.socket)
      if (posts.length === 2) response.destroy()
      else send(200, replies(signed({ counter: posts.length > 1 ? 2 : 1 })))
    })
    await client.post(postSummary(1))
    await outcome(1)
    await client.post(postSummary(2))
    expect(await outcome(2)).toMatchObject({ kind: "witness-replied" })
    expect(posts[1]?.body).toBe(posts[2]?.body)
  })

  it("[LC10] goes to another URL once the configuration says so", async () => {
    const previous = await witness(() => undefined)
    const present = await witness((_, send) => send(200, replies(signed({}))))
    const { client, outcome, events, config } = previous
    client.watch()
    client.configure({
      ...config,
      witness: { url: `http://127.0.0.1:${present.port}/w`, publicKey: config.witness?.publicKey ?? "" },
    })
    await client.post(postSummary(1))
    expect(await outcome(1)).toMatchObject({ kind: "witness-replied" })
    expect([previous.posts, present.posts].map(({ length }) => length)).toEqual([0, 1])
    expect(events.map(({ kind }) => kind)).toEqual(["witness-replied"])
  })

  it.each(["signature-invalid", "unknown-key"])(
    "[LC15] is signed with the key in the file once the witness refuses the old one: %s",
    async (reason) => {
      const { client, outcome, posts, keyFile } = await witness((_, send) =>
        send(200, posts.length === 1 ? refusedReply(reason) : replies(signed({ counter: 2 }))),
      )
      rmSync(keyFile)
      createNodeKey(keyFile)
      const key = readNodeKey(keyFile)
      if (key.kind === "error") throw new Error(key.error)
      await client.post(postSummary(1))
      expect(await outcome(1)).toMatchObject({ reason: `refused:${reason}` })
      await client.post(postSummary(2))
      expect(await outcome(2)).toMatchObject({ kind: "witness-replied" })
      const [document = ""] = JSON.parse(posts[1]?.body ?? "{}").documents
      const present = { kty: "OKP", crv: "Ed25519", x: key.value.publicKey, alg: "Ed25519" }
      await expect(compactVerify(document, present)).resolves.toBeDefined()
    },
  )
})

it("without a witness in the configuration every post fails", async () => {
  const events: ControlEvent[] = []
  const config = clusterConfig()
  const [self] = config.nodes
  if (self === undefined) throw new Error("a cluster has nodes")
  const client = new WitnessClient({
    ...{ config, self, key: undefined, authorityFile: undefined, log },
    emit: (event) => events.push(event),
  })
  await client.post(postSummary(1))
  expect(events).toEqual([{ kind: "witness-failed", post: 1, reason: "no-witness" }])
})

const log = (): void => undefined

type Send = (status: number, body: string | Promise<string>) => void
type Answering = (response: ServerResponse, send: Send) => void

/** A witness with the given answers, and its client. */
describe("[W17] the check of the path", () => {
  const timeout = millis(15_000)

  it.each<[string | undefined, string, Answering]>([
    [undefined, "the witness answers", (_, send) => send(200, '{"status":"ok"}')],
    [undefined, "a proxy refuses only this route", (_, send) => send(404, "")],
    [undefined, "the edge challenges only this route", (_, send) => send(403, "error code: 1010")],
    ["cloudflare-quota", "the quota is used up", (_, send) => send(429, "error code: 1027")],
    ["http-502", "a proxy has lost the witness", (_, send) => send(502, "")],
    ["connection-lost", "a tunnel has lost the witness", (response) => response.destroy()],
  ])("gives %s if %s", async (fault, _, answering) => {
    const { client, posts } = await witness(answering)
    expect(await client.checkPath(timeout)).toBe(fault)
    expect(posts[0]?.url).toBe("/w/v1/health")
  })

  it("times out if a tunnel accepts the connection and forwards nothing", async () => {
    const { client } = await witness(() => undefined)
    expect(await client.checkPath(millis(200))).toBe("timeout")
  })

  it.each([
    [1, { "cf-ray": "8a1b2c3d4e5f6789-FRA" }],
    [3, { "cf-ray": "8a1b2c3d4e5f6789-FRA", "witness-host": "own" }],
    [3, {}],
  ])(
    "calls the Worker %i times in three checks if answers have the headers %j",
    async (expected, headers) => {
      const authority = new Authority(temporaryDirectory())
      let requests = 0
      const server = createHttpsServer(authority.issue("localhost"), ({ url }, response) => {
        if (url !== "/cdn-cgi/trace") requests += 1
        response.writeHead(200, headers).end()
      })
      const { client } = clientFor(`https://localhost:${await listenOn(server)}`, authority.file)
      for (let check = 0; check < 3; check += 1) expect(await client.checkPath(timeout)).toBeUndefined()
      expect(requests).toBe(expected)
    },
  )

  it("notices that a proxy which ends TLS has lost Cloudflare", async () => {
    const authority = new Authority(temporaryDirectory())
    let isCut = false
    const server = createHttpsServer(authority.issue("localhost"), (_, response) => {
      response.writeHead(isCut ? 502 : 200, isCut ? {} : { "cf-ray": "8a1b2c3d4e5f6789-FRA" }).end()
    })
    const { client } = clientFor(`https://localhost:${await listenOn(server)}`, authority.file)
    expect(await client.checkPath(timeout)).toBeUndefined()
    isCut = true
    expect(await client.checkPath(timeout)).toBe("http-502")
  })
})

async function witness(answering: Answering) {
  const posts: { readonly url: string | undefined; readonly body: string }[] = []
  const server = createServer((request: IncomingMessage, response) => {
    let body = ""
    request.on("data", (part) => {
      body += part
    })
    request.on("end", () => {
      posts.push({ url: request.url?.replace(/^http:\/\/[^/]*/, ""), body })
      answering(response, (status, answer) => {
        void Promise.resolve(answer).then((text) => {
          response.writeHead(status, { "content-type": "application/json" })
          response.end(text)
        })
      })
    })
  })
  const port = await listenOn(server)
  return { ...clientFor(`http://127.0.0.1:${port}/w`), posts, port }
}

function clientFor(url: string, authorityFile?: string, stateDirectory?: string) {
  const path = join(temporaryDirectory(), "node.key")
  createNodeKey(path)
  const key = readNodeKey(path)
  if (key.kind === "error") throw new Error(key.error)
  const config = clusterConfig({
    witness: { url, public_key: String(witnessPair.publicKey.export({ format: "jwk" }).x) },
  })
  const [self] = config.nodes
  if (self === undefined) throw new Error("a cluster has nodes")
  const events: ControlEvent[] = []
  const client = new WitnessClient({
    ...{ config, self, key: key.value, authorityFile, log },
    ...(stateDirectory && { stateDirectory }),
    readKey: () => {
      const read = readNodeKey(path)
      return read.kind === "ok" ? read.value : undefined
    },
    emit: (event) => events.push(event),
  })
  onTestFinished(() => client.close())
  const outcome = (post: number) =>
    eventually(() => events.find((event) => "post" in event && event.post === post))
  const nodePublicKey = { kty: "OKP", crv: "Ed25519", x: key.value.publicKey, alg: "Ed25519" }
  return { client, events, outcome, nodePublicKey, config, keyFile: path }
}

function postSummary(post: number, timeout = 15_000) {
  return { kind: "post-summary", post, summary: summaryOf(post), timeout: inMilliseconds(timeout) } as const
}

function replyOf(more: Partial<Reply>): Reply {
  return {
    cluster: "lab",
    node: nodeId(1),
    incarnation: incarnation(5),
    counter: 1,
    witness: "w".repeat(32),
    leases: [],
    answers: [],
    interval: millis(2_000),
    quotaPercent: 3,
    ...more,
  }
}

interface Forgery {
  readonly key?: KeyObject
  readonly typ?: string
  readonly kid?: string
  readonly payload?: string
}

function signed(reply: Partial<Reply>, forgery: Forgery = {}): Promise<string> {
  return new CompactSign(Buffer.from(forgery.payload ?? encodeReply(replyOf(reply))))
    .setProtectedHeader({
      alg: "Ed25519",
      typ: forgery.typ ?? replyType,
      kid: forgery.kid ?? "lab/witness",
    })
    .sign(forgery.key ?? witnessPair.privateKey)
}

async function replies(document: string | Promise<string>): Promise<string> {
  return encodePostReplies([{ kind: "signed", document: await document }])
}

function refusedReply(reason: string): string {
  return encodePostReplies([{ kind: "refused", reason, message: "no" }])
}

function listenTcp(connected: (socket: Socket) => void): Promise<number> {
  return listenOn(createTcpServer(connected))
}

function listenOn(server: Server): Promise<number> {
  const sockets: Socket[] = []
  server.on("connection", (socket) => sockets.push(socket))
  onTestFinished(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  return new Promise((resolve) => {
    server.listen(0, "127.0.0.1", () => {
      const address = server.address()
      resolve(typeof address === "object" && address !== null ? address.port : 0)
    })
  })
}
