/** Describes a history entry in one sentence. */

import { knownEntry } from "../../../protocol/events/catalogue.ts"
import { eventSentence } from "../../../protocol/events/display.ts"
import type { HistoryEntry } from "../../control/history/history.ts"

export type Change = (HistoryEntry & { readonly kind: "change" })["change"]

/** Undefined if another entry covers it better, and for the initial states that a starting agent finds. */
export function sentenceOf(entry: HistoryEntry): string | undefined {
  if (entry.kind === "change") return changeSentence(entry.change)
  if (entry.kind === "command") {
    const { by, what, result } = entry.command
    return `${by === "" ? "an unknown user" : by} ran the command ${what} (${result})`
  }
  return knownEntry(entry.event.kind)?.history === "omit" ? undefined : eventSentence(entry.event)
}

function changeSentence({ what, subject, from, to, more }: Change): string | undefined {
  switch (what) {
    case "view":
      if (to === "none")
        return from === "" ? undefined : `a node of site ${subject} began to form a new membership`
      return `the members of site ${subject} are ${more.MEMBERS} (ring ${to})`
    case "service":
      return serviceSentence(subject, from, to, more.OWNER ?? "", more.EPOCH ?? "")
    default:
      return undefined
  }
}

function serviceSentence(
  service: string,
  from: string,
  to: string,
  owner: string,
  epoch: string,
): string | undefined {
  if (to === "running") return `service ${service} runs on ${owner} (epoch ${epoch})`
  if (from === "" || to === from) return undefined
  return `service ${service} is ${to}${owner === "" ? "" : ` on ${owner}`}`
}
