/**
 * One attempt to deliver a notification by mail, and its outcome for the outbox.
 *
 * A refused recipient does not keep the mail from the others. The outcome names those who missed it, and
 * the outbox queues a copy for each (`outbox/copies.ts`).
 */
import * as v from "valibot"
import { parseJsonAs } from "../../../../protocol/json.ts"
import { oneLine } from "../../../../protocol/printable.ts"
import { reasonOf } from "../../../../protocol/result.ts"
import { timeoutOf } from "../delivery.ts"
import type { MailCopy, MissedRecipient, Notification, Outcome, RequestContext } from "../notification.ts"
import type { MailReceiver } from "../receivers/mail.ts"
import { type MailServer, mailTarget, type TargetPolicy } from "../target.ts"
import { truncated } from "../text.ts"
import { MailFailure, type MailSocket } from "./dialogue.ts"
import { composeMail } from "./message.ts"
import {
  isTemporary,
  loginAnswers,
  type Receipt,
  type RefusedRecipient,
  replyText,
  Submission,
} from "./submission.ts"

/** What the witness and the nodes do differently. */
export interface MailRuntime {
  readonly policy: TargetPolicy
  /** Returns at once. If the connection fails, the first read rejects. */
  connect(server: MailServer): MailSocket
  /** Returns a function that cancels the timer. */
  startTimer(milliseconds: number, expired: () => void): () => void
}

/** The outbox stores this as the `reference` of a group: the latest mail that reached a recipient. */
const sentSchema = v.object({ id: v.string(), topic: v.string() })

const reasonMax = 400

/** Never rejects. The reason contains no password, even if the server's reply does. */
export async function sendMail(
  notification: Notification,
  receiver: MailReceiver,
  context: RequestContext,
  runtime: MailRuntime,
): Promise<Outcome> {
  const { copy } = notification
  if (copy !== undefined && !receiver.to.includes(copy.to))
    return failed("message-rejected", `${copy.to} is no longer a recipient`)
  const previous = parseJsonAs(sentSchema, (copy ?? context).reference ?? "")
  const { content, ...sent } = composeMail(receiver, notification, context, previous)
  const recipients = copy === undefined ? readyRecipients(receiver, context) : [copy.to]
  const outcome = await submit(receiver, recipients, content, runtime).then(
    (receipt): Outcome => {
      const result = outcomeOfReceipt(receipt, notification.test)
      if (result.kind !== "delivered" || copy !== undefined) return result
      const original = { of: notification.id, reference: context.reference }
      const missed = missedRecipients(receiver, recipients, receipt, original)
      return { ...result, reference: JSON.stringify(sent), missed }
    },
    (cause) => failed(cause instanceof MailFailure ? cause.kind : "transient", reasonOf(cause)),
  )
  return { ...outcome, reason: shownReason(outcome.reason, receiver) }
}

function readyRecipients({ to }: MailReceiver, { behind = [] }: RequestContext): readonly string[] {
  const ready = to.filter((address) => !behind.includes(address))
  return ready.length === 0 ? to : ready
}

function missedRecipients(
  receiver: MailReceiver,
  tried: readonly string[],
  { refused }: Receipt,
  original: Omit<MailCopy, "to">,
): readonly MissedRecipient[] {
  return receiver.to.flatMap((to, index) => {
    const refusal = refused.find(({ address }) => address === to)
    if (refusal === undefined && tried.includes(to)) return []
    const reason = refusal === undefined ? `waits for an earlier mail to ${to}` : refusalText([refusal])
    return {
      id: `${original.of}-to${index + 1}`,
      copy: { ...original, to },
      reason: shownReason(reason, receiver),
      isFinal: refusal !== undefined && !isTemporary(refusal.reply),
    }
  })
}

async function submit(
  receiver: MailReceiver,
  recipients: readonly string[],
  content: string,
  runtime: MailRuntime,
): Promise<Receipt> {
  const target = mailTarget(receiver.url, runtime.policy)
  if (target.kind === "error") throw new MailFailure("transient", target.error)
  const socket = runtime.connect(target.value)
  const submission = new Submission(socket, target.value, receiver)
  const limit = timeoutOf("mail")
  const timeout = Promise.withResolvers<never>()
  const cancel = runtime.startTimer(limit, () => timeout.reject(new Error(`no answer within ${limit} ms`)))
  try {
    return await Promise.race([submission.submit(recipients, content), timeout.promise])
  } catch (cause) {
    if (cause instanceof MailFailure) throw cause
    throw new MailFailure("transient", interruptionText(submission.stage, target.value, reasonOf(cause)))
  } finally {
    cancel()
    socket.close()
  }
}

/** Gives advice, because workerd does not tell a Worker why a connection or its TLS failed. */
function interruptionText(
  stage: Submission["stage"],
  { host, port, tls }: MailServer,
  cause: string,
): string {
  const server = `${host}, port ${port} (${cause})`
  const certificate =
    "that its certificate is valid for this name and comes from a trusted authority " +
    "(a witness refuses a server certificate with CA:TRUE)"
  if (stage === "tls") return `no TLS with ${server}; check ${certificate}`
  if (stage === "commands") return `lost the connection to ${server}`
  if (stage === "content") return `no confirmation from ${server}; the mail may arrive twice`
  return tls === "implicit"
    ? `no TLS with ${server}; check that it is reachable, ${certificate}, and whether it needs smtp://`
    : `no greeting from ${server}; check that it is reachable, and whether it needs smtps://`
}

function outcomeOfReceipt({ accepted, refused }: Receipt, isTest: boolean): Outcome {
  if (accepted !== undefined && refused.length === 0)
    return { kind: "delivered", reason: replyText(accepted), reference: undefined }
  const kind = refused.some(({ reply }) => isTemporary(reply)) ? "transient" : "endpoint-rejected"
  if (accepted === undefined) return failed(kind, refusalText(refused))
  const reason = `only some recipients got the mail; ${refusalText(refused)}`
  // A test is there to find a mistyped address.
  return isTest ? failed(kind, reason) : { kind: "delivered", reason, reference: undefined }
}

function refusalText(refused: readonly RefusedRecipient[]): string {
  const to = refused.map(({ address }) => address)
  const replies = new Set(refused.map(({ reply }) => replyText(reply)))
  return `the server refused mail to ${to.join(", ")}: ${[...replies].join("; ")}`
}

function shownReason(reason: string, receiver: MailReceiver): string {
  return truncated(oneLine(withoutPassword(reason, receiver)), reasonMax)
}

function failed(kind: MailFailure["kind"], reason: string): Outcome {
  return kind === "endpoint-rejected" ? { kind, reason, gone: false } : { kind, reason }
}

function withoutPassword(text: string, { username, password }: MailReceiver): string {
  if (username === undefined || password === undefined) return text
  const secrets = [...Object.values(loginAnswers(username, password)).flat(), password]
  return secrets
    .toSorted((a, b) => b.length - a.length)
    .reduce((left, secret) => left.replaceAll(secret, "..."), text)
}
