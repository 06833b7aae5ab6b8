/** Clients such as `socat` and `nc -N` close their sending side after the request. */
import { execFileSync } from "node:child_process"
import { connect } from "node:net"
import { text } from "node:stream/consumers"
import { connect as connectTls } from "node:tls"
import { expect, it } from "vitest"
import { createHttpServer, type HttpService } from "../../../../node-agent/host/http/http-server.ts"
import { listen } from "./servers.ts"

const service: HttpService = {
  bodyBytesMax: 10,
  async serve({ body }, response) {
    await expect.poll(() => response.req.socket.readableEnded, { timeout: 20_000 }).toBe(true)
    response.end(`got ${body}`)
  },
  refuse: (response, status) => response.writeHead(status).end(),
  failed: () => undefined,
}

const selfSigned = "req -x509 -newkey ed25519 -nodes -keyout - -subj /CN=localhost".split(" ")

it.each(["http", "https"])("%s: a half-closed connection gets its answer, and is closed", async (scheme) => {
  const pem = scheme === "https" ? execFileSync("openssl", selfSigned, { stdio: "pipe" }) : undefined
  const { port } = await listen(createHttpServer(service, pem && { key: pem, cert: pem }))
  const address = { host: "127.0.0.1", port }
  const ask = (request: string) =>
    text((pem ? connectTls({ ...address, ca: pem, servername: "localhost" }) : connect(address)).end(request))
  for (const version of ["1.0", "1.1"]) {
    const head = `POST / HTTP/${version}\r\nHost: a\r\nContent-Length: 4\r\n\r\n`
    expect(await ask(`${head}ping`)).toMatch(/^HTTP\/1.1 200 .*got ping$/s)
    expect(await ask(`${head}pi`)).toMatch(/^HTTP\/1.1 400 /)
  }
  // A load balancer's TCP check leaves no connection behind.
  expect(await text(connect(address).end())).toBe("")
})
