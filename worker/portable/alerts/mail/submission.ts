/**
 * Hands one mail to a server (RFC 6409). Only EHLO and STARTTLS are sent in clear, except to a relay. The
 * Worker runs without Node's modules, on which mail libraries depend, so the witness and the nodes share this
 * client.
 */
import type { MailReceiver } from "../receivers/mail.ts"
import type { MailServer } from "../target.ts"
import { Dialogue, MailFailure, type MailSocket, type Reply } from "./dialogue.ts"
import { base64Of } from "./encoding.ts"
import { domainOf } from "./message.ts"

export interface RefusedRecipient {
  readonly address: string
  readonly reply: Reply
}

export interface Receipt {
  /** The reply that accepted the mail. `undefined` if the server refused all recipients. */
  readonly accepted: Reply | undefined
  readonly refused: readonly RefusedRecipient[]
}

export class Submission {
  /** How far the submission got, which tells what a lost connection means. */
  stage: "greeting" | "tls" | "commands" | "content" = "greeting"
  readonly #dialogue: Dialogue
  readonly #server: MailServer
  readonly #receiver: MailReceiver

  constructor(socket: MailSocket, server: MailServer, receiver: MailReceiver) {
    this.#dialogue = new Dialogue(socket)
    this.#server = server
    this.#receiver = receiver
  }

  /** Rejects with a `MailFailure`, or with the error of the socket. */
  async submit(recipients: readonly string[], content: string): Promise<Receipt> {
    const dialogue = this.#dialogue
    const { from, username } = this.#receiver
    await this.#logIn(await this.#open())
    const sender = `the sender ${from}${username === undefined ? " without username and password" : ""}`
    demand(await dialogue.ask(`MAIL FROM:<${from}>`), 250, sender)
    const refused: RefusedRecipient[] = []
    for (const address of recipients) {
      const reply = await dialogue.ask(`RCPT TO:<${address}>`)
      if (reply.code === closing) throw failureOf(reply, "the connection")
      if (reply.code >= 300) refused.push({ address, reply })
    }
    if (refused.length === recipients.length) return { accepted: undefined, refused }
    demand(await dialogue.ask("DATA"), 354, "the mail")
    this.stage = "content"
    const accepted = await dialogue.ask(`${content.replace(/^\./gm, "..")}\r\n.`)
    if (accepted.code !== 250) throw failureOf(accepted, "the mail's content", "message-rejected")
    // The server has the mail, so a failure from here on must not lead to a second one.
    await dialogue.send("QUIT").catch(() => undefined)
    return { accepted, refused }
  }

  /** Returns the extensions that the server offers under TLS. */
  async #open(): Promise<Extensions> {
    demand(await this.#dialogue.reply(), 220, "the connection")
    if (this.#server.tls === "starttls") {
      if (!(await this.#hello()).some(([name]) => name === "STARTTLS"))
        throw new MailFailure(
          "endpoint-rejected",
          "the server offers no STARTTLS, and mail is never sent in clear",
        )
      demand(await this.#dialogue.ask("STARTTLS"), 220, "STARTTLS")
      this.stage = "tls"
      await this.#dialogue.startTls()
    }
    const extensions = await this.#hello()
    this.stage = "commands"
    return extensions
  }

  async #hello(): Promise<Extensions> {
    // Many servers refuse `localhost`, and a Worker has no host name.
    const name = this.#receiver.hello ?? domainOf(this.#receiver.from)
    const reply = await this.#dialogue.ask(`EHLO ${name}`)
    demand(reply, 250, `the client name ${name} (setting hello)`)
    // Old servers write `AUTH=LOGIN`.
    return reply.lines.slice(1).map((line) => line.toUpperCase().split(/[ =]+/))
  }

  async #logIn(extensions: Extensions): Promise<void> {
    const { username, password } = this.#receiver
    if (username === undefined || password === undefined) return
    if (this.#server.tls === "none")
      throw new MailFailure("endpoint-rejected", "a password is never sent in clear; use smtp:// or smtps://")
    const offered = extensions.flatMap(([name, ...methods]) => (name === "AUTH" ? methods : []))
    const usable = Object.entries(loginAnswers(username, password)).find(([name]) => offered.includes(name))
    if (usable === undefined)
      throw new MailFailure(
        "endpoint-rejected",
        offered.length === 0
          ? "the server offers no login; use its submission port, or remove username and password"
          : `the server offers no login with PLAIN or LOGIN, only with ${offered.join(", ")}`,
      )
    const [method, answers] = usable
    let reply = await this.#dialogue.ask(`AUTH ${method}`)
    // The prompts are not read, because each server words them differently.
    for (const answer of answers) if (reply.code === 334) reply = await this.#dialogue.ask(answer)
    demand(reply, 235, "the username or password")
  }
}

/** Each has its name, followed by its parameters. */
type Extensions = readonly (readonly string[])[]

/** The server may answer any command with this code before it hangs up. */
const closing = 421

/** By method of authentication, the preferred one first: the answers to the server's prompts. */
export function loginAnswers(username: string, password: string): Record<string, readonly string[]> {
  return { PLAIN: [base64Of(`\0${username}\0${password}`)], LOGIN: [base64Of(username), base64Of(password)] }
}

export function isTemporary({ code }: Reply): boolean {
  return code < 500
}

export function replyText({ code, lines }: Reply): string {
  return [code, ...lines].join(" ")
}

function demand(reply: Reply, code: number, what: string): void {
  if (reply.code !== code) throw failureOf(reply, what)
}

function failureOf(reply: Reply, what: string, permanent: MailFailure["kind"] = "endpoint-rejected") {
  return isTemporary(reply)
    ? new MailFailure("transient", `the server cannot accept ${what} now: ${replyText(reply)}`)
    : new MailFailure(permanent, `the server refused ${what}: ${replyText(reply)}`)
}
