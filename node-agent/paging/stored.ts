/**
 * The pages that a node has sent and not resolved yet, as they are kept in `pages.json` (SPEC A14.5).
 * The file also has the pages of the other members, so that all are resolved after a power cut. Pure.
 */

import * as v from "valibot"
import { parseJsonAs } from "../../protocol/json.ts"
import type { Group } from "../../worker/portable/alerts/groups.ts"
import type { Incident } from "../../worker/portable/alerts/incident.ts"
import type { Notification } from "../../worker/portable/alerts/notification.ts"
import { conversationOf, type QueuedNotification } from "../../worker/portable/alerts/outbox/state.ts"
import { idlePager, type Pager } from "./pager.ts"
import { sharedPageSchema } from "./shared/pages.ts"

/** Only the agent writes the file, and always as a whole, so one field of each entry is checked. */
const mapOf = <Value>(field: keyof Value & string) =>
  v.pipe(
    v.array(v.tuple([v.string(), v.custom<Value>((value) => field in Object(value))])),
    v.transform((entries) => new Map(entries)),
  )

const fileSchema = v.object({
  version: v.literal(1),
  incidents: mapOf<Incident>("beginnings"),
  groups: mapOf<Group>("members"),
  announced: mapOf<Notification>("incidents"),
  resolutions: mapOf<QueuedNotification>("notification"),
  pages: v.optional(v.array(sharedPageSchema), []),
  references: v.array(v.tuple([v.string(), v.string()])),
})

/** A first notification that has not been delivered is kept only as a shared page (SPEC A31.3). */
export function storedPages(
  { alerts, announced, references, outbox, pages }: Pager,
  cluster: string,
): string {
  const groups = [...alerts.groups].filter(([, { receiver, lead }]) =>
    announced.has(`${receiver} ${cluster}:${lead}`),
  )
  const incidents = [...alerts.incidents].filter(([, { id }]) =>
    groups.some(([, { members }]) => id in members),
  )
  const resolutions = [...outbox.pending].filter(
    ([, { notification }]) =>
      // Nothing would raise the copy of a delivered mail again.
      notification.copy !== undefined ||
      (notification.action === "resolve" && announced.has(conversationOf(notification))),
  )
  const conversations = { announced: [...announced], references: [...references] }
  return `${JSON.stringify({ version: 1, incidents, groups, resolutions, pages, ...conversations })}\n`
}

/** Undefined if the text is not such a file. */
export function restoredPager(text: string): Pager | undefined {
  const file = parseJsonAs(fileSchema, text)
  if (file === undefined) return undefined
  const { incidents, groups, announced, resolutions: pending, references, pages } = file
  const outbox = { ...idlePager.outbox, pending }
  return {
    ...idlePager,
    alerts: { incidents, groups },
    announced,
    references: new Map(references),
    outbox,
    pages,
  }
}
