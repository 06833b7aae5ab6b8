import { existsSync, readFileSync, writeFileSync } from "node:fs"
import { createServer, type ServerResponse } from "node:http"
import { createServer as createHttpsServer } from "node:https"
import { createServer as createTcpServer, type Socket } from "node:net"
import { join } from "node:path"
import { describe, expect, it } from "vitest"
import type { HttpAnswer } from "../../../../node-agent/host/http/http-post.ts"
import { Authority } from "../../../support/equipment/certificates.ts"
import { eventually, temporaryDirectory } from "../../control/fixtures.ts"
import { answering, clientWith, listen, NameServer, proxyTo } from "./servers.ts"

/** Each request needs a new connection. */
function closing(text: string) {
  return createServer((_, response) => response.writeHead(200, { connection: "close" }).end(text))
}

function secureServer() {
  const authority = new Authority(temporaryDirectory())
  const server = createHttpsServer(authority.issue("witness.test"), answering("ok"))
  return { server, authorities: [readFileSync(authority.file, "utf8")] }
}

describe("a dead name server", () => {
  it("delays no request to a known server, also after a restart, and is asked only once", async () => {
    const url = `http://witness.test:${(await listen(closing("ok"))).port}`
    const names = new NameServer("127.0.0.1")
    const options = { lookup: names.lookup, addressFile: join(temporaryDirectory(), "addresses.json") }
    writeFileSync(options.addressFile, "damaged")
    const { get } = clientWith(options)
    expect(await get(url)).toBe("ok")
    names.isDead = true
    expect([await get(url), await get(url), await get(url)]).toEqual(["ok", "ok", "ok"])
    expect(names.lookups).toBe(2)
    await eventually(() => readFileSync(options.addressFile, "utf8").includes("127.0.0.1"))
    expect(await clientWith(options).get(url)).toBe("ok")
  })

  it("is named if no address is known, and its late answer is used", async () => {
    const url = `http://witness.test:${(await listen(closing("ok"))).port}`
    const names = new NameServer("127.0.0.1")
    names.isDead = true
    const { get } = clientWith({ lookup: names.lookup })
    expect(await get(url, 50)).toBe("name-not-resolved")
    names.revive()
    names.isDead = true
    expect(await get(url)).toBe("ok")
  })

  it("does not keep a request from a proxy whose address is on disk", async () => {
    const proxy = await proxyTo(1)
    const addressFile = join(temporaryDirectory(), "addresses.json")
    writeFileSync(addressFile, '{"localhost":["127.0.0.2"]}')
    const { port } = await listen(closing("stored"), "127.0.0.2", proxy.port)
    const { get } = clientWith({
      addressFile,
      lookup: undefined,
      proxies: { http_proxy: `localhost:${port}` },
    })
    expect(await get("http://witness.test")).toBe("stored")
  })
})

describe("a server's address", () => {
  it("is found again after a move", async () => {
    const old = await listen(closing("old"))
    await listen(closing("new"), "127.0.0.2", old.port)
    const names = new NameServer("127.0.0.1")
    const { get } = clientWith({ lookup: names.lookup })
    const url = `http://witness.test:${old.port}`
    expect(await get(url)).toBe("old")
    names.addresses = ["127.0.0.2"]
    old.stop()
    await expect.poll(() => get(url)).toBe("new")
  })

  it("is given up if it only answers with errors after a move", async () => {
    const { port } = await listen(createServer(answering("old", 502)))
    await listen(createServer(answering("new")), "127.0.0.2", port)
    const addressFile = join(temporaryDirectory(), "addresses.json")
    writeFileSync(addressFile, '{"witness.test":["127.0.0.1"]}')
    const { get } = clientWith({ addressFile, lookup: new NameServer("127.0.0.2").lookup })
    await expect.poll(() => get(`http://witness.test:${port}`)).toBe("new")
  })

  it("is kept if a name server answers with nothing, or with a wrong one", async () => {
    const url = `http://witness.test:${(await listen(closing("ok"))).port}`
    const names = new NameServer("127.0.0.1")
    const { get } = clientWith({ lookup: names.lookup })
    for (const addresses of [["127.0.0.1"], [], ["127.0.0.3"]]) {
      names.addresses = addresses
      expect([await get(url), await get(url)]).toEqual(["ok", "ok"])
    }
  })

  it("that stays silent gives way to the next, which is tried first from then on", async () => {
    const { server, authorities } = secureServer()
    const { port } = await listen(server)
    const silent = await listen(createTcpServer(), "127.0.0.2", port)
    const addressFile = join(temporaryDirectory(), "addresses.json")
    const { get } = clientWith({
      authorities,
      addressFile,
      lookup: new NameServer("127.0.0.2", "127.0.0.1").lookup,
    })
    expect(await get(`https://witness.test:${port}`)).toBe("ok")
    expect(silent.sockets).toHaveLength(1)
    await eventually(() => existsSync(addressFile))
    expect(JSON.parse(readFileSync(addressFile, "utf8"))).toEqual({
      "witness.test": ["127.0.0.1", "127.0.0.2"],
    })
  })
})

describe("a connection", () => {
  it("that opens too late for its request serves the next one", async () => {
    const { server, authorities } = secureServer()
    const { port, sockets } = await listen(createTcpServer({ pauseOnConnect: true }))
    const { get } = clientWith({ authorities })
    const url = `https://witness.test:${port}`
    expect(await get(url, 300)).toMatch(/timeout|name-not-resolved/)
    // Only this one ever gets a handshake.
    server.emit("connection", await eventually(() => sockets[0]))
    expect([await get(url), await get(url)]).toEqual(["ok", "ok"])
  })

  it("is kept ready without a request, also after the server has closed it", async () => {
    const used: Socket[] = []
    const server = createServer(({ socket }, response) => response.end(String(used.push(socket))))
    const { port, sockets } = await listen(server)
    const { client, get } = clientWith()
    const url = `http://witness.test:${port}`
    client.keepReady(new URL(url))
    const first = await eventually(() => sockets[0])
    first.end("HTTP/1.1 408 Request Timeout\r\n\r\n")
    const second = await eventually(() => sockets[1])
    expect(await get(url)).toBe("1")
    expect(sockets.indexOf(used[0] ?? first)).toBeGreaterThanOrEqual(sockets.indexOf(second))
  })

  it("delivers an answer that comes after the timeout, and is used again", async () => {
    const waiting: ServerResponse[] = []
    const server = createServer(({ url }, response) =>
      url === "/slow" ? waiting.push(response) : response.end("ok"),
    )
    const { port, sockets } = await listen(server)
    const { get } = clientWith()
    const late: HttpAnswer[] = []
    await get(`http://witness.test:${port}`)
    const onLateAnswer = (answer: HttpAnswer) => late.push(answer)
    expect(await get(`http://witness.test:${port}/slow`, 50, { onLateAnswer })).toBe("timeout")
    ;(await eventually(() => waiting[0])).end("late")
    expect(await eventually(() => late[0])).toMatchObject({ body: "late" })
    expect(await get(`http://witness.test:${port}`)).toBe("ok")
    expect(sockets).toHaveLength(1)
  })
})
