/**
 * One attempt to deliver a notification by mail, and its outcome for the outbox.
 *
 * A refused recipient does not keep the mail from the others. Recipients that are refused temporarily get a
 * few more attempts of their own, but not the whole schedule, because later mails to all others wait for it.
 */
import * as v from "valibot"
import { parseJsonAs } from "../../../../protocol/json.ts"
import { oneLine } from "../../../../protocol/printable.ts"
import { reasonOf } from "../../../../protocol/result.ts"
import { timeoutOf } from "../delivery.ts"
import type { Notification, Outcome, RequestContext } from "../notification.ts"
import type { MailReceiver } from "../receivers/mail.ts"
import { type MailServer, mailTarget, type TargetPolicy } from "../target.ts"
import { truncated } from "../text.ts"
import { MailFailure, type MailSocket } from "./dialogue.ts"
import { composeMail } from "./message.ts"
import { isTemporary, loginAnswers, type Receipt, replyText, Submission } from "./submission.ts"

/** What the witness and the nodes do differently. */
export interface MailRuntime {
  readonly policy: TargetPolicy
  /** Returns at once. If the connection fails, the first read rejects. */
  connect(server: MailServer): MailSocket
  /** Returns a function that cancels the timer. */
  startTimer(milliseconds: number, expired: () => void): () => void
}

/** The outbox stores this as the `reference` of a group: the latest mail that reached a recipient. */
const sentSchema = v.object({
  id: v.string(),
  topic: v.string(),
  /** The recipients that still lack it, and the number of attempts so far. */
  rest: v.optional(v.object({ to: v.array(v.string()), attempts: v.number() })),
})
type SentMail = v.InferOutput<typeof sentSchema>

const partialAttemptsMax = 4
const reasonMax = 400

/** Never rejects. The reason contains no password, even if the server's reply does. */
export async function sendMail(
  notification: Notification,
  receiver: MailReceiver,
  context: RequestContext,
  runtime: MailRuntime,
): Promise<Outcome> {
  const previous = parseJsonAs(sentSchema, context.reference ?? "")
  const { id, topic, content } = composeMail(receiver, notification, context, previous)
  const rest = previous?.id === id ? previous.rest : undefined
  const outcome = await submit(receiver, rest?.to ?? receiver.to, content, runtime).then(
    (receipt) => outcomeOfReceipt(receipt, { id, topic, rest }, notification.test),
    (cause) => failed(cause instanceof MailFailure ? cause.kind : "transient", reasonOf(cause)),
  )
  return { ...outcome, reason: truncated(oneLine(withoutPassword(outcome.reason, receiver)), reasonMax) }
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
  const certificate = "that its certificate is valid for this name and comes from a trusted authority"
  if (stage === "tls") return `no TLS with ${server}; check ${certificate}`
  if (stage === "commands") return `lost the connection to ${server}`
  if (stage === "content") return `no confirmation from ${server}; the mail may arrive twice`
  return tls === "implicit"
    ? `no TLS with ${server}; check that it is reachable, ${certificate}, and whether it needs smtp://`
    : `no greeting from ${server}; check that it is reachable, and whether it needs smtps://`
}

function outcomeOfReceipt(
  { accepted, refused }: Receipt,
  { rest, ...mail }: SentMail,
  isTest: boolean,
): Outcome {
  const reference = JSON.stringify(mail)
  if (accepted !== undefined && refused.length === 0)
    return { kind: "delivered", reason: replyText(accepted), reference }
  const to = refused.map(({ address }) => address)
  const replies = new Set(refused.map(({ reply }) => replyText(reply)))
  const refusal = `the server refused mail to ${to.join(", ")}: ${[...replies].join("; ")}`
  const kind = refused.some(({ reply }) => isTemporary(reply)) ? "transient" : "endpoint-rejected"
  if (accepted === undefined && rest === undefined) return failed(kind, refusal)
  const reason = `only some recipients got the mail; ${refusal}`
  // A test is there to find a mistyped address.
  if (isTest) return failed(kind, reason)
  const attempts = (rest?.attempts ?? 0) + 1
  if (kind === "transient" && attempts < partialAttemptsMax)
    return { kind, reason, reference: JSON.stringify({ ...mail, rest: { to, attempts } }) }
  return { kind: "delivered", reason, reference }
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
