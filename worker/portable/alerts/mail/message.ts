/**
 * A notification as a plain-text mail (RFC 5322). Pure.
 *
 * All mails about a group refer to an id that is made from its `dedupKey`, so they form one thread even if a
 * node sends one and the witness the next. No mail has that id itself, because a mailbox may drop a second
 * mail with the same id. Some mail programs also compare subjects, apart from a leading tag in brackets. An
 * acknowledgement or resolution therefore changes only the tag.
 */
import { printable } from "../../../../protocol/printable.ts"
import type { WallTime } from "../../../../protocol/units.ts"
import type { Notification, RequestContext } from "../notification.ts"
import type { MailReceiver } from "../receivers/mail.ts"
import { detailOf, factsOf, headline, truncated } from "../text.ts"
import { header, quotedPrintable, textHeader } from "./encoding.ts"

/** What a reply needs to know of a mail. */
export interface ThreadEntry {
  /** The Message-ID, which is the same in every attempt. */
  readonly id: string
  /** The subject without its tag. */
  readonly topic: string
}

const subjectMax = 250
const incidentsListed = 50

export function composeMail(
  { from, to }: MailReceiver,
  notification: Notification,
  context: RequestContext,
  previous: ThreadEntry | undefined,
): ThreadEntry & { readonly content: string } {
  const { action, cluster, dedupKey } = notification
  const idOf = (key: string): string => `<${key.replace(/[^\w-]/g, "_")}@${domainOf(from)}>`
  const id = idOf(`${cluster}-${notification.copy?.of ?? notification.id}`)
  const references = [idOf(dedupKey), ...(previous === undefined || previous.id === id ? [] : [previous.id])]
  const line = truncated(headline(notification), subjectMax)
  const tag = /^\[[^\]]*\] /.exec(line)?.[0] ?? ""
  const keepsTopic = previous !== undefined && (action === "acknowledge" || action === "resolve")
  const topic = keepsTopic ? previous.topic : line.slice(tag.length)
  const headers = [
    `Date: ${dateOf(context.now)}`,
    `From: Quorumbeat <${from}>`,
    `To: ${to.join(",\r\n ")}`,
    textHeader("Subject", tag + topic),
    `Message-ID: ${id}`,
    header("In-Reply-To", references.slice(-1)),
    header("References", references),
    // Prevents out-of-office replies (RFC 3834).
    "Auto-Submitted: auto-generated",
    "MIME-Version: 1.0",
    "Content-Type: text/plain; charset=utf-8",
    "Content-Transfer-Encoding: quoted-printable",
  ]
  return { id, topic, content: [...headers, "", quotedPrintable(bodyOf(notification, context))].join("\r\n") }
}

export function domainOf(address: string): string {
  return address.slice(address.indexOf("@") + 1)
}

/** The minimal body has no link either, because links are what spam filters object to. */
function bodyOf(notification: Notification, { now, rendering }: RequestContext): string {
  if (rendering === "minimal") return headline(notification)
  const facts = factsOf(notification, now).map(({ name, value }) => `${name}: ${value}`)
  const detail = detailOf(notification, incidentsListed)
  const parts = [headline(notification), detail, facts.join("\n"), notification.link ?? ""]
  return printable(parts.filter((part) => part !== "").join("\n\n"))
}

function dateOf(at: WallTime): string {
  // biome-ignore lint/style/noRestrictedGlobals: formats a given time and reads no clock
  return new Date(at).toUTCString().replace("GMT", "+0000")
}
