/** Mail's settings, and servers that behave as the real one of the end-to-end test cannot. */
import { describe, expect, it } from "vitest"
import { type MailRuntime, sendMail } from "../../../../worker/portable/alerts/mail/send.ts"
import type { MailReceiver } from "../../../../worker/portable/alerts/receivers/mail.ts"
import { parseReceiver } from "../../../../worker/portable/alerts/rules/rules.ts"
import { mailTarget } from "../../../../worker/portable/alerts/target.ts"
import { notification, now } from "./notification-builder.ts"

const receiver: MailReceiver = {
  name: "mail",
  kind: "mail",
  url: "smtp://mail.example.com",
  from: "cluster@example.com",
  to: ["ann@example.com", "bob@example.com"],
  username: "user",
  password: "sEcReT",
}
const login = btoa("\0user\0sEcReT")
const usual = {
  EHLO: "250-hello\r\n250-starttls\r\n250 AUTH NTLM PLAIN",
  STARTTLS: "220 go on",
  AUTH: "334",
  [login]: "235 ok",
  DATA: "354 go on",
  "": "250 ok",
}

interface Variation {
  readonly settings?: Partial<MailReceiver>
  readonly reference?: string | undefined
  readonly chunkBytes?: number
}

/** `replies` are by the start of a command. The server can also `hang`, `close` or `reset`. */
async function attempt(
  replies: Record<string, string>,
  { settings, reference, chunkBytes = 4_096 }: Variation = {},
) {
  const heard: string[] = []
  let unsent = "220 ready\r\n"
  let expire: (() => void) | undefined
  let isOpen = false
  const read = async (): Promise<Uint8Array | undefined> => {
    if (unsent.startsWith("hang")) return new Promise(() => expire?.())
    if (unsent.startsWith("close")) return undefined
    const chunk = unsent.slice(0, chunkBytes)
    unsent = unsent.slice(chunkBytes)
    return Buffer.from(chunk)
  }
  const write = async (bytes: Uint8Array): Promise<void> => {
    const line = Buffer.from(bytes).toString().trimEnd()
    heard.push(line)
    const reply = [replies, usual].flatMap(Object.entries).find(([start]) => line.startsWith(start))?.[1]
    if (reply === "reset") throw new Error("reset")
    unsent += `${reply}\r\n`
  }
  const runtime: MailRuntime = {
    policy: "public",
    connect() {
      isOpen = true
      return {
        read,
        write,
        startTls: async () => void heard.push("(TLS)"),
        close() {
          isOpen = false
        },
      }
    },
    startTimer(_milliseconds, expired) {
      expire = expired
      return () => {
        expire = undefined
      }
    },
  }
  const context = { now, reference, rendering: "full" } as const
  const outcome = await sendMail(notification(), { ...receiver, ...settings }, context, runtime)
  expect({ isOpen, expire }).toEqual({ isOpen: false, expire: undefined })
  return { ...outcome, heard, reference: ("reference" in outcome && outcome.reference) || undefined }
}

describe("a submission", () => {
  it("logs in only under TLS, and reads replies that arrive byte by byte", async () => {
    const { kind, heard } = await attempt({}, { chunkBytes: 1 })
    expect(kind).toBe("delivered")
    expect(heard.slice(0, 5)).toEqual([
      "EHLO example.com",
      "STARTTLS",
      "(TLS)",
      "EHLO example.com",
      "AUTH PLAIN",
    ])
  })

  it("does not log in without a user name, although the server offers it", async () => {
    const settings = { username: undefined, password: undefined }
    expect(await attempt({ AUTH: "535 no" }, { settings })).toMatchObject({ kind: "delivered" })
  })

  it.each([
    [{ QUIT: "reset" }, "delivered", "250 ok"],
    [{ QUIT: "hang" }, "delivered", "250 ok"],
    [{ RCPT: "251 will forward" }, "delivered", "250 ok"],
    [{ STARTTLS: "220 go on\r\n554 in clear" }, "delivered", "250 ok"],
    [{ EHLO: "250-hi\n250-STARTTLS\n250-AUTH=PLAIN\n250" }, "delivered", "250 ok"],
    [{ EHLO: "250-hi\r\n250-STARTTLS\r\n250 AUTH NTLM" }, "endpoint-rejected", "only with NTLM"],
    [{ EHLO: "250-hi\r\n250 STARTTLS" }, "endpoint-rejected", "offers no login"],
    [{ EHLO: "550 who?" }, "endpoint-rejected", "setting hello"],
    [{ EHLO: "* BAD command" }, "transient", "not SMTP"],
    [{ EHLO: "250-more\r\n".repeat(9_000) }, "transient", "too long"],
    [{ STARTTLS: "454 later" }, "transient", "STARTTLS now: 454 later"],
    [{ [login]: `535-${login}\r\n535 sEcReT\u001b is wrong` }, "endpoint-rejected", "535 ... ... is wrong"],
    [{ MAIL: "hang" }, "transient", "no answer within 20000 ms"],
    [{ RCPT: "421 shutting down" }, "transient", "the connection now: 421"],
    [{ "Date:": "451 disk full" }, "transient", "451 disk full"],
    [{ "Date:": "close" }, "transient", "may arrive twice"],
  ])("has an outcome and a reason for unusual replies: %#", async (replies, kind, reason) => {
    expect(await attempt(replies)).toMatchObject({ kind, reason: expect.stringContaining(reason) })
  })

  it("is repeated only for a deferred recipient, and at most three times", async () => {
    const deferring = { "RCPT TO:<bob": "450 later" }
    let last = await attempt(deferring)
    const { kind, heard } = await attempt({}, last)
    expect(kind).toBe("delivered")
    expect(heard.filter((line) => line.startsWith("RCPT"))).toEqual(["RCPT TO:<bob@example.com>"])
    for (let repeat = 0; repeat < 3; repeat += 1) {
      expect(last.kind).toBe("transient")
      last = await attempt(deferring, last)
    }
    expect(last).toMatchObject({ kind: "delivered", reason: expect.stringContaining("bob@example.com: 450") })
  })

  it("checks its target again", async () => {
    const outcome = await attempt({}, { settings: { url: "smtp://localhost" } })
    expect(outcome).toMatchObject({ heard: [], reason: expect.stringContaining("blocked") })
  })
})

describe("the settings of mail", () => {
  it.each([
    ["smtps://Mail.example.com/", { host: "mail.example.com", port: 465, tls: "implicit" }],
    ["smtps://mail.example.com:443", { port: 443 }],
    ["smtp://relay", { port: 587, tls: "starttls" }],
    ["smtp://[::1]:25", { host: "[::1]", port: 25 }],
  ])("accept %s in a private network", (url, value) => {
    expect(mailTarget(url, "private-allowed")).toMatchObject({ value })
  })

  it.each([
    [{ url: "mail.example.com:587" }, "expected smtps://"],
    [{ url: "smtp://mail.example.com/sEcReT" }, "expected smtps://"],
    [{ url: "smtp://mail.example.com:465" }, "write smtps://"],
    [{ url: "smtps://mail.example.com:587" }, "write smtp://"],
    [{ url: "smtp://mail.example.com:25" }, "port 25 is not"],
    [{ url: "smtp://0x7f.1" }, "127.0.0.1 is an IP address"],
    [{ url: "smtp://ann:sEcReT@mail.example.com" }, "contains credentials"],
    [{ from: "Ann <ann@example.com>" }, "without a name"],
    [{ to: ["ann@example.com\r\nDATA"] }, "expected a mail address"],
    [{ to: [] }, "at least one"],
    [{ hello: "a\r\nb" }, "expected a host name"],
    [{ username: undefined }, "set together"],
  ])("refuse %j", (settings, message) => {
    const text = JSON.stringify(parseReceiver({ ...receiver, ...settings }, "public"))
    expect(text).toContain(message)
    expect(text).not.toContain("sEcReT")
  })
})
