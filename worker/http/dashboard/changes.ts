/** The witness's audit log in words. */

import { silenceReasonIn } from "../../../protocol/released-texts.ts"
import type { ChangeRow } from "../../portable/dashboard/pages/changes.ts"

/** In the format of the API. */
interface ListedChange {
  readonly at_ms: number
  readonly by: string
  readonly what: string
  readonly subject: string
}

export function changeRow({ at_ms: at, by, what, subject }: ListedChange): ChangeRow {
  return { at, by, ...wordsOf(what, subject) }
}

function wordsOf(kind: string, subject: string): Pick<ChangeRow, "what" | "href"> {
  const incident = `incidents?${new URLSearchParams({ id: subject })}`
  switch (kind) {
    case "acknowledge":
      return { what: `Acknowledged incident ${subject.slice(0, 8)}`, href: incident }
    case "resolve":
      return { what: `Resolved incident ${subject.slice(0, 8)}`, href: incident }
    case "silence": {
      const reason = silenceReasonIn(subject)
      return { what: reason === undefined ? `Silenced ${subject}` : `Added a silence: ${reason}` }
    }
    case "end-silence":
      return { what: `Ended silence ${subject}` }
    case "replay":
      return { what: `Sent notification ${subject} again` }
    case "replay-dead":
      return { what: `Sent the failed notifications to ${subject} again` }
    case "replace-rules":
      return { what: "Replaced the alert rules" }
    case "add-receiver":
      return { what: `Added receiver ${subject}` }
    case "remove-receiver":
      return { what: `Removed receiver ${subject}` }
    case "test":
      return { what: `Sent a test alert to ${subject}` }
    case "create-credential":
      return { what: `Created credential ${subject}` }
    case "revoke-credential":
      return { what: `Revoked credential ${subject}` }
    case "register":
      return { what: `Registered configuration ${subject}` }
    case "revoke-node":
      return { what: `Revoked the key of ${subject}` }
    default:
      return { what: `${kind} ${subject}` }
  }
}
