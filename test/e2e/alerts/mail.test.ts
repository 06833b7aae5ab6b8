// Mail to a real server (Exim) with a private authority, from a real witness (workerd) and from a node.

import { lookup } from "node:dns"
import { mkdtempSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from "vitest"
import { MailConnections } from "../../../node-agent/control/receivers/mail-socket.ts"
import { sendMail } from "../../../worker/portable/alerts/mail/send.ts"
import type { RequestContext } from "../../../worker/portable/alerts/notification.ts"
import type { MailReceiver } from "../../../worker/portable/alerts/receivers/mail.ts"
import { headline } from "../../../worker/portable/alerts/text.ts"
import { waitFor } from "../../support/cluster/waiting.ts"
import {
  account,
  type Entrance,
  type Exim,
  type QueuedMail,
  startExim,
} from "../../support/receivers/exim.ts"
import { incident, notification, now } from "../../unit/worker/alerts/notification-builder.ts"
import { useLab } from "../lab.ts"
import { useAlertLab } from "./alert-lab.ts"

let directory = ""
let exim: Exim

beforeAll(async () => {
  // Only root may enter the temporary folder of the run.
  directory = mkdtempSync("/tmp/quorumbeat-exim-")
  exim = await startExim(directory)
  vi.stubEnv("SSL_CERT_FILE", exim.authorityFile)
})
beforeEach(() => void exim.take())
afterAll(async () => {
  vi.unstubAllEnvs()
  await exim?.stop()
  rmSync(directory, { recursive: true, force: true })
})

const from = "cluster@example.com"
const working = [
  ["tls", "plain"],
  ["starttls", "plain"],
  ["login-only", "login"],
] as const
const unsafe = [
  ["clear", /offers no STARTTLS/],
  ["untrusted", /no TLS with localhost.*trusted authority/],
  ["tls-untrusted", /no TLS with localhost.*trusted authority/],
  ["other-name", /no TLS with localhost.*valid for this name/],
  ["tls-other-name", /no TLS with localhost.*valid for this name/],
] as const

const rules = (): string => `group_wait = "1s"
[kind.node-down]
clear = "1s"
[[receiver]]
name = "mail"
kind = "mail"
url = "${exim.url("starttls")}"
from = "${from}"
to = ["ops@example.com"]
username = "${account.username}"
password = "${account.password}"
`

function arrival(tag: string, text: string): Promise<QueuedMail> {
  return waitFor({ what: `a mail with ${tag} and ${text}`, limit: 90_000 }, () =>
    exim.take().find(({ headers, body }) => headers.Subject?.includes(tag) && body.includes(text)),
  )
}

function expectThread({ headers: page }: QueuedMail, { headers: resolution }: QueuedMail): void {
  expect(resolution["Message-ID"]).not.toBe(page["Message-ID"])
  expect(resolution["In-Reply-To"]).toBe(page["Message-ID"])
  expect(resolution.References).toBe(`${page.References} ${page["Message-ID"]}`)
  expect(resolution.Subject).toBe(page.Subject?.replace("FIRING", "RESOLVED"))
}

describe("mail from the witness", () => {
  const lab = useAlertLab("mail")
  beforeAll(() => lab.startWitness())

  function add(entrance: Entrance, ...more: readonly string[]): readonly string[] {
    const file = join(lab.directory, "password")
    writeFileSync(file, `${account.password}\n`, { mode: 0o600 })
    const login = [`username=${account.username}`, `password-file=${file}`]
    const addresses = [`from=${from}`, "to=ops@example.com,bob@example.com"]
    return ["add", "mail", exim.url(entrance), ...addresses, ...login, ...more, "--name", "mail"]
  }

  it.each(working)("is added and tested by one command: %s", async (entrance, method) => {
    expect(await lab.alerts(...add(entrance))).toMatch(/trigger +delivered +250 OK/)
    const mails = exim.take()
    expect(new Set(mails.map(({ headers }) => headers["Message-ID"])).size).toBe(2)
    expect(mails[0]?.headers).toMatchObject({
      To: "ops@example.com, bob@example.com",
      "X-Recipients": "ops@example.com, bob@example.com",
      "X-Session": `esmtpsa ${method} example.com`,
    })
    expect(await lab.ask("rules")).toMatchObject({ receivers: [{}, { kind: "mail", password: "..." }] })
  })

  it.each(unsafe)("[A4] is not sent without verified TLS: %s", async (entrance, reason) => {
    expect(await lab.failingAlerts(...add(entrance))).toMatch(reason)
    expect(exim.take()).toEqual([])
  })

  it("fails its test with a wrong password or one mistyped address", async () => {
    expect(await lab.failingAlerts(...add("tls", "password=mistyped"))).toMatch(
      "refused the username or password: 535",
    )
    expect(await lab.failingAlerts(...add("tls", "to=ops@example.com,nobody@example.com"))).toMatch(
      "refused mail to nobody@example.com: 550 no such user",
    )
  })

  it("keeps a page and its resolution in one thread, also over a restart", async () => {
    await lab.apply(rules())
    await lab.report("node-down", "a9")
    const page = await arrival("FIRING", "a9")
    await waitFor(
      { what: "the delivery is stored", limit: 30_000 },
      async () => JSON.stringify(await lab.ask("deliveries")).includes("250 OK") || undefined,
    )
    await lab.restartWitness()
    await lab.report("node-up", "a9")
    expectThread(page, await arrival("RESOLVED", "a9"))
  })

  it("[A3] keeps a copy for a deferred recipient, and reports an unknown one", async () => {
    await lab.apply(rules().replace('to = ["', 'to = ["full@example.com", "nobody@example.com", "'))
    await lab.report("node-down", "a8")
    await arrival("FIRING", "a8")
    const listed = (what: string) =>
      expect.poll(async () => JSON.stringify(await lab.ask(what)), { timeout: 30_000 })
    await listed("incidents").toContain("could not be delivered to nobody@example.com")
    await lab.restartWitness()
    await lab.report("node-up", "a8")
    await arrival("RESOLVED", "a8")
    await listed("deliveries?state=pending").toContain("waits for an earlier mail to full@example.com")
  })
})

describe("mail over a node's connections", () => {
  const connections = new MailConnections(lookup)

  function send(
    settings: Partial<MailReceiver>,
    what = notification(),
    context: Partial<RequestContext> = {},
  ) {
    const usual = { name: "mail", url: exim.url("tls"), from, to: ["ops@example.com"], ...account }
    const whole = { now, reference: undefined, rendering: "full", ...context } as const
    return sendMail(what, { kind: "mail", ...usual, ...settings }, whole, connections)
  }

  it.each(working)("is delivered: %s", async (entrance, method) => {
    expect(await send({ url: exim.url(entrance), hello: "a1.example.com" })).toMatchObject({
      kind: "delivered",
    })
    expect(exim.take()).toMatchObject([
      {
        headers: { "X-Session": `esmtpsa ${method} a1.example.com`, Date: "Sun, 01 Jan 2040 12:00:00 +0000" },
      },
    ])
  })

  it.each(unsafe)("is not sent without verified TLS: %s", async (entrance, reason) => {
    expect((await send({ url: exim.url(entrance) })).reason).toMatch(reason)
    expect(exim.take()).toEqual([])
  })

  it("[A4] sends no password to a relay without TLS", async () => {
    const url = exim.url("clear").replace("smtp", "smtp+plain")
    expect((await send({ url })).reason).toContain("never sent in clear")
    expect(exim.take()).toEqual([])
  })

  it("names a wrong scheme and a missing login", async () => {
    expect((await send({ url: exim.url("starttls").replace("smtp", "smtps") })).reason).toContain(
      "needs smtp://",
    )
    expect(await send({ username: undefined, password: undefined })).toMatchObject({
      kind: "endpoint-rejected",
      reason: expect.stringContaining("without username and password: 550 authentication required"),
    })
  })

  it.each([
    "one\r\nBcc: other@example.com\r\n\r\ntwo",
    "=?UTF-8?B?b2s=?=",
    "Größe 🔴".repeat(15),
    "x".repeat(150),
    "many words ".repeat(15),
  ])("keeps users' text as it is: %#", async (title) => {
    const detail = `first \n.\n..two\nQUIT\n=41 ü\n${".".repeat(1_500)}\nlast`
    const what = notification({ incidents: [incident({ title, detail })] })
    await send({}, what)
    const [mail] = exim.take()
    expect(mail?.headers.Subject).toBe(headline(what))
    expect(mail?.headers).not.toHaveProperty("Bcc")
    expect(mail?.body).toContain(detail)
    expect(mail?.raw.slice(mail.raw.indexOf("\nDate:"))).not.toMatch(/.{79}|[^\n -~]/)
  })

  it.each([
    [["nobody"], "endpoint-rejected", 0],
    [["full"], "transient", 0],
    [["nobody", "ops"], "delivered", 1],
    [["full", "ops"], "delivered", 1],
  ])("to %j is %s", async (users, kind, mails) => {
    const outcome = await send({ to: users.map((user) => `${user}@example.com`) })
    expect(outcome).toMatchObject({ kind, reason: expect.stringContaining(`refused mail to ${users[0]}@`) })
    expect(exim.take()).toHaveLength(mails)
  })

  it("passes a content filter in its minimal form", async () => {
    const what = notification({ incidents: [incident({ detail: "lottery" })] })
    expect(await send({}, what)).toMatchObject({ kind: "message-rejected" })
    expect(await send({}, what, { rendering: "minimal" })).toMatchObject({ kind: "delivered" })
  })
})

describe("[A14] mail from a cluster without a witness", () => {
  const lab = useLab({
    name: "direct-mail",
    sites: [{ name: "a", nodes: ["a1", "a2", "a3"] }],
    hasWitness: false,
    companions: async ({ cluster }) => {
      for (const agent of cluster.agents) writeFileSync(agent.alertsFile, rules(), { mode: 0o400 })
    },
  })

  it("reports a dead node and its return in one thread", async () => {
    const away = lab.cluster.agents.findLast(({ name }) => name !== lab.ownerAgent().name)
    await away?.kill()
    const page = await arrival("FIRING", "node-down")
    away?.start()
    const resolution = await arrival("RESOLVED", "node-down")
    expect(resolution.headers.References).toContain(page.headers.References?.split(" ")[0])
  })
})
