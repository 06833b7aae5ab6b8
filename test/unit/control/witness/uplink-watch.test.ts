/** [W17] Whether a node that has nothing to post would reach the witness. */
import { createServer, type Server } from "node:net"
import { afterEach, beforeEach, describe, expect, it, vi } from "vitest"
import { UplinkWatch } from "../../../../node-agent/control/witness/uplink-watch.ts"
import { HttpClient } from "../../../../node-agent/host/http/http-post.ts"
import { millis } from "../../../../protocol/units.ts"

describe("[W17] the watch", () => {
  const reports: (string | undefined)[] = []
  let problem: string | undefined
  let attempts = 0
  let watch: UplinkWatch

  beforeEach(() => {
    vi.useFakeTimers()
    reports.length = 0
    problem = undefined
    attempts = 0
    watch = new UplinkWatch({
      attempt: async () => {
        attempts += 1
        return problem
      },
      report: (found) => reports.push(found),
    })
    watch.start()
  })
  afterEach(() => {
    watch.close()
    vi.useRealTimers()
  })

  it("reports a lost path within a minute, once, and its return", async () => {
    await vi.advanceTimersByTimeAsync(60_000)
    expect(reports).toEqual([undefined])
    problem = "timeout"
    await vi.advanceTimersByTimeAsync(45_000)
    expect(reports).toEqual([undefined, "timeout"])
    await vi.advanceTimersByTimeAsync(300_000)
    expect(reports).toHaveLength(2)
    problem = undefined
    await vi.advanceTimersByTimeAsync(45_000)
    expect(reports).toEqual([undefined, "timeout", undefined])
  })

  it("reports nothing after a single failure", async () => {
    await vi.advanceTimersByTimeAsync(6_000)
    problem = "timeout"
    await vi.advanceTimersByTimeAsync(30_000)
    problem = undefined
    await vi.advanceTimersByTimeAsync(300_000)
    expect(reports).toEqual([undefined])
  })

  it("tries nothing while posts are answered", async () => {
    for (let post = 0; post < 60; post += 1) {
      watch.answered()
      await vi.advanceTimersByTimeAsync(29_000)
    }
    expect(attempts).toBe(0)
  })

  it("reports the path again soon after a post failed, although it was open before", async () => {
    await vi.advanceTimersByTimeAsync(6_000)
    watch.failed()
    await vi.advanceTimersByTimeAsync(3_000)
    watch.failed()
    await vi.advanceTimersByTimeAsync(3_000)
    expect(reports).toEqual([undefined, undefined])
  })
})

describe("a connection without a request", () => {
  const client = new HttpClient()
  const servers: Server[] = []
  afterEach(() => {
    client.close()
    for (const server of servers.splice(0)) server.close()
  })

  /** Listens and collects what it receives. */
  async function listening(): Promise<{ readonly url: URL; readonly received: Buffer[] }> {
    const received: Buffer[] = []
    const server = createServer((socket) =>
      socket.on("data", (chunk: Buffer) => received.push(chunk)).on("error", () => 0),
    )
    servers.push(server)
    await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve))
    const address = server.address()
    const port = typeof address === "object" ? address?.port : 0
    return { url: new URL(`http://127.0.0.1:${port}/v1/clusters/a/summaries`), received }
  }

  it("[W17] succeeds and sends nothing", async () => {
    const { url, received } = await listening()
    expect(await client.connect(url, millis(20_000))).toBeUndefined()
    await new Promise((resolve) => setTimeout(resolve, 50))
    expect(received).toEqual([])
  })

  it("[W17] names the fault: connection refused, no TLS, no answer", async () => {
    const { url } = await listening()
    const secure = new URL(url.href.replace("http:", "https:"))
    expect(await client.connect(secure, millis(200))).toBe("timeout")
    client.close()
    for (const server of servers.splice(0)) server.close()
    await new Promise((resolve) => setTimeout(resolve, 50))
    expect(await client.connect(url, millis(20_000))).toBe("connection-refused")
  })
})
