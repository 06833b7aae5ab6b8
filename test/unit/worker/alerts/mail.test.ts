/** Mail's settings, and servers that behave as the real one of the end-to-end test cannot. */
import { describe, expect, it } from "vitest"
import { wallTime } from "../../../../protocol/units.ts"
import { type MailRuntime, sendMail } from "../../../../worker/portable/alerts/mail/send.ts"
import type { Notification } from "../../../../worker/portable/alerts/notification.ts"
import { type Attempt, begin, post, settle } from "../../../../worker/portable/alerts/outbox/outbox.ts"
import { type Changed, emptyOutbox } from "../../../../worker/portable/alerts/outbox/state.ts"
import type { MailReceiver } from "../../../../worker/portable/alerts/receivers/mail.ts"
import { traitsOf } from "../../../../worker/portable/alerts/receivers/receiver.ts"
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
  readonly due?: Attempt
  readonly chunkBytes?: number
}

/** `replies` are by the start of a command. The server can also `hang`, `close` or `reset`. */
async function attempt(
  replies: Record<string, string>,
  { settings, reference, due, chunkBytes = 4_096 }: Variation = {},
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
        async startTls() {
          if ("(TLS)" in replies) throw new Error(replies["(TLS)"])
          heard.push("(TLS)")
        },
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
  const context = { now, reference, rendering: "full", behind: due?.behind ?? [] } as const
  const what = due?.queued.notification ?? notification()
  const outcome = await sendMail(what, { ...receiver, ...settings }, context, runtime)
  expect({ isOpen, expire }).toEqual({ isOpen: false, expire: undefined })
  return { ...outcome, outcome, heard, reference: ("reference" in outcome && outcome.reference) || undefined }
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
    [{ "(TLS)": "internal error" }, "transient", "certificate with CA:TRUE"],
    [{ MAIL: "hang" }, "transient", "no answer within 20000 ms"],
    [{ RCPT: "421 shutting down" }, "transient", "the connection now: 421"],
    [{ "Date:": "451 disk full" }, "transient", "451 disk full"],
    [{ "Date:": "close" }, "transient", "may arrive twice"],
  ])("has an outcome and a reason for unusual replies: %#", async (replies, kind, reason) => {
    expect(await attempt(replies)).toMatchObject({ kind, reason: expect.stringContaining(reason) })
  })

  it("checks its target again", async () => {
    const outcome = await attempt({}, { settings: { url: "smtp://localhost" } })
    expect(outcome).toMatchObject({ heard: [], reason: expect.stringContaining("blocked") })
  })
})

describe("[A3] a recipient who is refused while another gets the mail", () => {
  /** Runs an outbox for two hours. `posts` are by second, and Bob gets `reply` until second `until`. */
  async function play(reply: string, until: number, posts: Record<number, Partial<Notification>>) {
    const traits = traitsOf(receiver)
    const room = { open: new Set<string>(), connections: 5, connectionsForFailing: 4 }
    const mails: { to: string; second: number; thread: string }[] = []
    const events: string[] = []
    const references = new Map<string, string | undefined>()
    let outbox = emptyOutbox
    const take = (change: Changed): void => {
      outbox = change.outbox
      events.push(...change.events.map(({ kind, detail }) => `${kind}: ${detail}`))
    }
    const send = async (due: Attempt, second: number) => {
      const { dedupKey } = due.queued.notification
      const reference = references.get(dedupKey)
      const made = await attempt(second < until ? { "RCPT TO:<bob": reply } : {}, { due, reference })
      references.set(dedupKey, made.reference ?? reference)
      const heard = made.heard.join("\n")
      const thread = /Subject:.*Auto-Submitted/s.exec(heard)?.[0] ?? ""
      for (const to of second < until ? ["ann"] : ["ann", "bob"])
        if (heard.includes(`RCPT TO:<${to}`)) mails.push({ to, second, thread })
      return made.outcome
    }
    for (let second = 0; second < 7_200; second += 5) {
      const at = wallTime(now + second * 1_000)
      if (second in posts) take(post(outbox, notification(posts[second]), at))
      const begun = begin(outbox, { ...room, receivers: new Map([["ops", traits]]), now: at }, 1)
      take(begun)
      for (const due of begun.attempts) {
        const outcome = await send(due, second)
        take(settle(outbox, due, traits, { outcome, status: undefined, startedAt: at, now: at, chance: 0.5 }))
      }
    }
    expect(outbox.pending.size).toBe(0)
    return {
      ann: mails.filter(({ to }) => to === "ann"),
      bob: mails.filter(({ to }) => to === "bob"),
      events,
    }
  }

  it.each([60, 915])("gets the same thread after greylisting, with a resolution at %i s", async (end) => {
    const { ann, bob, events } = await play("451 greylisted", 910, {
      0: {},
      [end]: { id: "n-2", action: "resolve" },
    })
    expect(ann.map(({ second }) => second)).toEqual([0, end])
    expect(bob.map(({ thread }) => thread)).toEqual(ann.map(({ thread }) => thread))
    expect(bob[0]?.second).toBeLessThan(910 + 120)
    expect(events).toEqual([])
  })

  it("does not delay another page", async () => {
    const { ann, bob } = await play("451 greylisted", 3_000, {
      0: {},
      900: { id: "n-2", dedupKey: "plant-7:b" },
    })
    expect(ann.map(({ second }) => second)).toEqual([0, 900])
    expect(bob).toHaveLength(2)
  })

  it.each(["452 full", "550 unknown"])("is reported if the reply stays %s", async (reply) => {
    const { ann, events } = await play(`${reply} sEcReT`, 7_200, { 0: {} })
    expect(ann).toHaveLength(1)
    expect(events).toEqual([expect.stringMatching(`^delivery-failed.*bob@example.com: ${reply} ...$`)])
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
