/** SPEC H23, with a real server and a real lease file. */
import { once } from "node:events"
import { writeFileSync } from "node:fs"
import { type AddressInfo, connect, createServer } from "node:net"
import { text } from "node:stream/consumers"
import { setTimeout as sleep } from "node:timers/promises"
import { expect, it, onTestFinished, vi } from "vitest"
import { passes, replicaRoleOf } from "../../../node-agent/control/health/paths.ts"
import { HealthPorts } from "../../../node-agent/control/health/ports.ts"
import type { StatusReport } from "../../../node-agent/control/messages.ts"
import type { ReplicaStatus } from "../../../node-agent/core/service/replicas/status.ts"
import { leaseFilePath } from "../../../node-agent/host/files/lease.ts"
import { nanosecondsOf } from "../../../node-agent/host/kernel/clock.ts"
import { millis, nodeId, serviceName } from "../../../protocol/units.ts"
import { accepted, oneSite, parse, service } from "../../support/config-builder.ts"
import { inMilliseconds, temporaryDirectory } from "./fixtures.ts"

const epoch = "0.1.2.3"
const primary: ReplicaStatus = { node: "n2", role: "primary", in_sync: true }

async function served() {
  const probe = createServer().listen(0)
  await once(probe, "listening")
  const { port } = probe.address() as AddressInfo
  await once(probe.close(), "close")
  const read = accepted(parse({ ...oneSite(), service: [service("web", { health_port: port })] }))
  const runtimeDirectory = temporaryDirectory()
  const state = {
    running: epoch as string | undefined,
    reportAge: 0,
    replicas: [] as ReplicaStatus[],
    asked: 0,
  }
  const ports = new HealthPorts({
    config: { ...read, timings: { ...read.timings, lease: millis(60_000) } },
    node: { id: nodeId(1), name: "n1" },
    runtimeDirectory,
    runningEpoch: () => {
      state.asked += 1
      return state.running
    },
    report: () => {
      const status = { services: [{ name: "web", replicas: state.replicas }] }
      return { at: inMilliseconds(-state.reportAge), status } as unknown as StatusReport
    },
    unusable: expect.unreachable,
    failed: expect.unreachable,
  })
  ports.listen()
  onTestFinished(() => ports.close())
  const lease = (left: number | undefined, of = epoch) => {
    const deadline = left === undefined ? 0 : nanosecondsOf(inMilliseconds(left))
    writeFileSync(leaseFilePath(runtimeDirectory, serviceName("web")), `${deadline}\n${of}\n`)
  }
  const open = () => connect(port, "127.0.0.1").on("error", () => undefined)
  /** Without a `Host` header, as haproxy sends it. */
  const ask = (request = "GET /primary") => {
    const socket = open()
    socket.write(`${request} HTTP/1.1\r\n\r\n`)
    return text(socket)
  }
  const status = async (request?: string) => Number((await ask(request)).split(" ")[1])
  return { state, lease, open, ask, status, ports, read }
}

it("[H23] a node is the primary only while the service runs and its lease is valid", async () => {
  const { state, lease, ask, status } = await served()
  expect(await status()).toBe(503)
  lease(60_000)
  expect(await ask()).toMatch(/ 200 .*{"service":"web","node":"n1","role":"primary","epoch":"0.1.2.3"}/s)
  expect(await status("POST /failover")).toBe(405)
  for (const [left, of] of [
    [undefined, epoch],
    [60_000, "0.1.2.4"],
  ] as const) {
    lease(left, of)
    expect(await status()).toBe(503)
  }
  lease(60_000)
  state.running = undefined
  expect(await status()).toBe(503)
})

it("[H23] a lease that has just lapsed delays the answer until it is renewed or given up", async () => {
  const { state, lease, status, ports, read } = await served()
  for (const [renewal, expected] of [
    [60_000, 200],
    [undefined, 503],
  ] as const) {
    lease(-1)
    state.asked = 0
    const answer = status()
    await expect.poll(() => state.asked, { timeout: 10_000 }).toBeGreaterThan(2)
    lease(renewal)
    expect(await answer).toBe(expected)
  }
  ports.configure(read)
  lease(-1)
  expect(await status()).toBe(503)
})

it("[H23] a replica fails once the real-time process stops reporting", async () => {
  const { state, status } = await served()
  state.running = undefined
  state.replicas = [primary, { node: "n1", role: "following", in_sync: true, behind: 0 }]
  expect([await status("GET /sync"), await status("GET /liveness")]).toEqual([200, 200])
  state.reportAge = 3_000
  expect([await status("GET /sync"), await status("GET /liveness")]).toEqual([503, 503])
})

it("[H23] idle connections make room for a check, and time out", async () => {
  const { lease, open, status } = await served()
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] })
  onTestFinished(() => void vi.useRealTimers())
  lease(60_000)
  const closed = Array.from({ length: 300 }, () => new Promise((resolve) => open().on("close", resolve)))
  await Promise.all(closed.slice(0, 100))
  expect(await status()).toBe(200)
  vi.advanceTimersByTime(65_000)
  await Promise.all(closed)
})

const megabytes = 2 ** 20

it.each([
  ["within the lag", { behind: 8 * megabytes }, "16MB", true],
  ["beyond the lag", { behind: 16 * megabytes }, "16MB", false],
  ["possibly beyond the lag", { behind: 64 * megabytes }, "100MB", false],
  ["connected, but not keeping up", { role: "waiting", behind: 64 * megabytes }, "1GB", true],
  ["not connected", { role: "waiting" }, "", false],
  ["at another site", {}, "", true],
  ["at another site, with an unknown lag", {}, "1TB", false],
  ["at another site and in sync", { in_sync: true }, "1MB", true],
  [
    "closed to clients",
    { notes: [{ topic: "no-connections", effect: "slow-failover", text: "" }] },
    "",
    false,
  ],
  [
    "in sync at another site and does not replay",
    { in_sync: true, notes: [{ topic: "replay", effect: "slow-failover", text: "" }] },
    "16MB",
    false,
  ],
] as const)("[H23] /replica on a replica that is %s", (_, own, lag, expected) => {
  const replica: ReplicaStatus = { node: "n1", role: "following", in_sync: false, ...own }
  const query = new URLSearchParams({ lag })
  expect(passes("/replica", query, replicaRoleOf("n1", [primary, replica]), true)).toBe(expected)
  expect(passes("/replica", query, replicaRoleOf("n1", [replica]), true)).toBe(false)
})

it.each([
  ["1", "PROXY TCP4 192.0.2.1 192.0.2.2 4000 8008\r\n"],
  ["2, without addresses", "\r\n\r\n\0\r\nQUIT\n\x20\0\0\0"],
  ["2", `\r\n\r\n\0\r\nQUIT\n\x21\x11\0\x0c${"\n".repeat(12)}`],
])("[H23] a PROXY header of version %s is skipped, wherever the packets end", async (_, header) => {
  const { lease, open } = await served()
  lease(60_000)
  const bytes = `${header}GET /primary HTTP/1.1\r\n\r\n`
  for (const cut of [0, 3, 15, header.length, header.length + 5]) {
    const socket = open().setNoDelay()
    socket.write(bytes.slice(0, cut))
    await sleep(20)
    expect(await text(socket.end(bytes.slice(cut)))).toMatch(/^HTTP\/1.1 200/)
  }
  expect(await text(open().end(header.slice(0, -1)))).toBe("")
  expect(await text(open().end(`PROXY ${"x".repeat(200)}`))).toMatch(/^HTTP\/1.1 400/)
})
