/**
 * A page as the body of a response. The objects write their expensive pages themselves, because the free plan
 * gives a Worker only 10 ms of CPU time per request.
 */
import { type DocumentOptions, viewDocument } from "../../portable/dashboard/document.ts"
import type { View } from "../../portable/dashboard/view.ts"

export interface PageRequest extends Pick<View, "live" | "staleAfter"> {
  readonly query: Readonly<Record<string, string>>
  /** Undefined for a poll, which gets JSON instead of HTML. */
  readonly frame: Omit<DocumentOptions, "view"> | undefined
}

export type Content = Pick<View, "page" | "now" | "state" | "openIncidents">

export function bodyOf({ live, staleAfter, frame }: PageRequest, content: Content): string {
  const view: View = { ...content, age: 0, staleAfter, live }
  return frame === undefined ? JSON.stringify(view) : viewDocument({ ...frame, view })
}
