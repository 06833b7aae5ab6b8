// A real Alertmanager as receiver (Debian's package prometheus-alertmanager; `.ci/run` installs it): it accepts our alerts,
// deduplicates repeats, resolves what we resolve and notifies its own receiver; its errors mean what we assume.

import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { createServer, type Server } from "node:http"
import type { AddressInfo } from "node:net"
import { tmpdir } from "node:os"
import { join } from "node:path"
import { afterAll, beforeAll, describe, expect, it } from "vitest"
import { type WallTime, wallTime } from "../../../protocol/units.ts"
import { attempt } from "../../../worker/alert-service/notify.ts"
import type { Notification } from "../../../worker/portable/alerts/notification.ts"
import {
  classify,
  type HttpReceiver,
  requestFor,
} from "../../../worker/portable/alerts/receivers/receiver.ts"
import { Child } from "../../support/cluster/child.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import { incident, notification } from "../../unit/worker/alerts/notification-builder.ts"

const timeout = 20_000
/** bcrypt of "swordfish". */
const passwordHash = "$2b$04$abcdefghijklmnopqrstuugIEnm3ZbWF6xb2GcoE3L1CoGJFMKtu."

interface Report {
  readonly status: string
  readonly labels: Readonly<Record<string, string>>
}

/** The payload that Alertmanager sends to its own receiver. */
class Pager {
  readonly told: Report[] = []
  readonly #server: Server = createServer(async (request, response) => {
    const chunks: Buffer[] = []
    for await (const chunk of request) chunks.push(chunk)
    this.told.push(...JSON.parse(Buffer.concat(chunks).toString()).alerts)
    response.end()
  })

  listen(): Promise<number> {
    return new Promise((resolve) => {
      this.#server.listen(0, "127.0.0.1", () => resolve((this.#server.address() as AddressInfo).port))
    })
  }

  close(): void {
    this.#server.close()
    this.#server.closeAllConnections()
  }

  /** The states in which an incident was notified, each once. */
  statesOf(id: string): readonly string[] {
    return [...new Set(this.told.filter(({ labels }) => labels.incident === id).map(({ status }) => status))]
  }
}

describe("a real Alertmanager", () => {
  const pager = new Pager()
  const directory = mkdtempSync(join(tmpdir(), "quorumbeat-alertmanager-"))
  let child: Child
  let receiver: Extract<HttpReceiver, { kind: "alertmanager" }>

  beforeAll(async () => {
    const pagerPort = await pager.listen()
    const port = await freePort()
    writeFileSync(
      join(directory, "alertmanager.yml"),
      `route: {receiver: pager, group_by: ['...'], group_wait: 10ms, group_interval: 100ms, repeat_interval: 1h}
receivers: [{name: pager, webhook_configs: [{url: 'http://127.0.0.1:${pagerPort}/', send_resolved: true}]}]
`,
    )
    writeFileSync(join(directory, "web.yml"), `basic_auth_users: {quorumbeat: '${passwordHash}'}\n`)
    child = new Child({
      name: "Alertmanager",
      program: [
        "prometheus-alertmanager",
        `--config.file=${join(directory, "alertmanager.yml")}`,
        `--web.config.file=${join(directory, "web.yml")}`,
        `--storage.path=${join(directory, "data")}`,
        `--web.listen-address=127.0.0.1:${port}`,
        "--web.route-prefix=/alerts",
        "--cluster.listen-address=",
      ],
      logFile: join(directory, "log"),
    })
    receiver = {
      name: "am",
      kind: "alertmanager",
      url: `http://127.0.0.1:${port}/alerts/`,
      username: "quorumbeat",
      password: "swordfish",
    }
    await waitFor(
      { what: "Alertmanager answers", limit: timeout, instead: () => child.lastWords() },
      async () => {
        const answer = await fetch(`${receiver.url}-/ready`, { headers }).catch(() => undefined)
        return answer?.status === 200 ? true : undefined
      },
    )
  })

  afterAll(async () => {
    await child.kill()
    pager.close()
    rmSync(directory, { recursive: true })
  })

  const headers = { authorization: `Basic ${Buffer.from("quorumbeat:swordfish").toString("base64")}` }
  const machineTime = (): WallTime => wallTime(Date.now())

  /** As the outbox does it. */
  async function deliver(what: Notification, to: HttpReceiver = receiver) {
    const context = { now: machineTime(), reference: undefined, rendering: "full" } as const
    const request = await requestFor(what, to, context)
    if (request === undefined) throw new Error("nothing to send")
    return classify(
      to,
      await attempt(request, { policy: "private-allowed", timeoutMs: 10_000 }),
      machineTime(),
    )
  }

  async function alerts(): Promise<readonly (Report & { readonly endsAt: string })[]> {
    return JSON.parse(await (await fetch(`${receiver.url}api/v2/alerts`, { headers })).text())
  }

  const about = (id: string, changes: Partial<Parameters<typeof incident>[0]> = {}): Notification =>
    notification({ incidents: [incident({ id, openedAt: wallTime(Date.now() - 5_000), ...changes })] })

  const reported = (id: string, state: string) =>
    waitFor({ what: `${id} is told as ${state}`, limit: timeout, instead: () => child.lastWords() }, () =>
      pager.statesOf(id).includes(state) ? true : undefined,
    )

  it("trigger, trigger again, resolve: one alert that fires and resolves", async () => {
    const id = "a".repeat(32)
    const fired = about(id)
    expect(await deliver(fired)).toEqual({ kind: "delivered", reason: "status 200", reference: undefined })
    await reported(id, "firing")
    expect(await deliver({ ...fired, repeat: 1 })).toMatchObject({ kind: "delivered" })
    const known = (await alerts()).filter(({ labels }) => labels.incident === id)
    expect(known).toHaveLength(1)
    expect(known[0]?.labels).toMatchObject({
      alertname: "SiteSilent",
      cluster: "plant-7",
      severity: "critical",
    })
    expect(Date.parse(known[0]?.endsAt ?? "") - Date.now()).toBeGreaterThan(180_000)
    const over = { ...fired.incidents[0], phase: "resolved", resolvedAt: machineTime() } as const
    expect(await deliver({ ...fired, action: "resolve", incidents: [over] })).toMatchObject({
      kind: "delivered",
    })
    await reported(id, "resolved")
    expect((await alerts()).filter(({ labels }) => labels.incident === id)).toEqual([])
  })

  it("a group is as many alerts as it has incidents", async () => {
    const ids = ["b", "c", "d"].map((letter) => letter.repeat(32))
    const [lead, ...others] = ids.map((id) => about(id).incidents[0])
    if (lead === undefined) throw new Error("three of them")
    expect(await deliver(notification({ incidents: [lead, ...others] }))).toMatchObject({ kind: "delivered" })
    for (const id of ids) await reported(id, "firing")
  })

  it.each([
    ["markup and control characters", { title: '<b>{{ .Labels }}</b> "\\\n\u0000', detail: "\ud800 \u202e" }],
    ["more than any field should have", { title: "x".repeat(100_000), detail: "漢".repeat(100_000) }],
    ["an end before the beginning", { phase: "resolved", resolvedAt: wallTime(1) } as const],
    ["a beginning that is still to come", { openedAt: wallTime(Date.now() + 60_000) }],
  ])("takes %s", async (_what, changes) => {
    expect(await deliver(about("e".repeat(32), changes))).toMatchObject({ kind: "delivered" })
  })

  it("refuses a wrong password and a wrong path: the address is at fault, not the message", async () => {
    const wrong = { ...receiver, password: "trout" }
    expect(await deliver(about("f".repeat(32)), wrong)).toMatchObject({
      kind: "endpoint-rejected",
      reason: expect.stringContaining("status 401"),
    })
    const elsewhere = { ...receiver, url: receiver.url.replace("/alerts/", "/other/") }
    expect(await deliver(about("f".repeat(32)), elsewhere)).toMatchObject({
      kind: "endpoint-rejected",
      reason: expect.stringContaining("status 404"),
    })
  })

  it("refuses a message that is none: the message is at fault", async () => {
    const request = await requestFor(about("f".repeat(32)), receiver, {
      now: machineTime(),
      reference: undefined,
      rendering: "full",
    })
    if (request === undefined) throw new Error("nothing to send")
    const answer = await attempt(
      { ...request, body: '[{"labels":{}}]' },
      { policy: "private-allowed", timeoutMs: 10_000 },
    )
    expect(classify(receiver, answer, machineTime())).toMatchObject({ kind: "message-rejected" })
  })

  it("a refused connection is retried later", async () => {
    const away = { ...receiver, url: `http://127.0.0.1:${await freePort()}/` }
    expect(await deliver(about("f".repeat(32)), away)).toMatchObject({ kind: "transient" })
  })
})

async function freePort(): Promise<number> {
  const server = createServer()
  await new Promise<void>((resolve) => server.listen(0, "127.0.0.1", resolve))
  const { port } = server.address() as AddressInfo
  await new Promise((resolve) => server.close(resolve))
  return port
}
