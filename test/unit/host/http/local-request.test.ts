/** The commands' requests to the local API, against Node's HTTP server and against servers that fail. */
import { once } from "node:events"
import { createServer, type Server } from "node:net"
import { expect, it, onTestFinished, vi } from "vitest"
import { fetchConfiguration, fetchFreshStatus } from "../../../../node-agent/cli/agent-client.ts"
import { apiSocketPath } from "../../../../node-agent/control/api/local-api.ts"
import { createHttpServer } from "../../../../node-agent/host/http/http-server.ts"
import { localRequest } from "../../../../node-agent/host/http/local-request.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

/** Resolves with the runtime directory. */
async function serving(server: Server): Promise<string> {
  const directory = temporaryDirectory()
  await once(server.listen(apiSocketPath(directory)), "listening")
  onTestFinished(() => void server.close())
  return directory
}

const request = { method: "POST", path: "/v1/echo", headers: { user: "ann" }, body: "", timeout: 20_000 }

it("carries a long body with any characters in both directions", async () => {
  const server = createHttpServer({
    bodyBytesMax: 2_000_000,
    serve({ method, path, headers, body }, response) {
      response.writeHead(409).write(`${method} ${path} ${headers.user}\r\n\r\n`)
      setImmediate(() => response.end(body))
    },
    refuse: (response, status) => response.writeHead(status).end(),
    failed: () => undefined,
  })
  const body = "ä€𝄞\r\n".repeat(100_000)
  const answer = await localRequest(apiSocketPath(await serving(server)), { ...request, body })
  expect(answer.status).toBe(409)
  expect(answer.body === `POST /v1/echo ann\r\n\r\n${body}`).toBe(true)
})

it("gives up on a silent server", async () => {
  const path = apiSocketPath(await serving(createServer((socket) => socket.resume())))
  await expect(localRequest(path, { ...request, timeout: 50 })).rejects.toThrow("timeout")
})

it("asks again for a fresh status after one slow answer", async () => {
  const clock = vi.spyOn(performance, "now").mockReturnValue(0)
  onTestFinished(() => clock.mockRestore())
  const server = createServer((socket) =>
    socket.once("data", () => {
      clock.mockReturnValue(6_000)
      socket.end('HTTP/1.1 200 OK\r\n\r\n{"age_ms":100,"status":{"services":[]}}')
    }),
  )
  expect(await fetchFreshStatus(await serving(server))).toMatchObject({ asked: 6_000 })
})

it.each([
  { sent: "", says: "cannot reach the agent (ECONNRESET); its control process hung or exited" },
  { sent: "HTTP/1.1 200 OK\r\nconte", says: "cannot reach the agent (ECONNRESET)" },
  { sent: 'HTTP/1.1 200 OK\r\n\r\n{"nodes":[', says: "the agent's answer is incomplete" },
])("an agent that ends after $sent is unreachable", async ({ sent, says }) => {
  const directory = await serving(createServer((socket) => socket.once("data", () => socket.end(sent))))
  await expect(fetchConfiguration(directory)).rejects.toMatchObject({
    status: 3,
    message: expect.stringContaining(says),
  })
})
