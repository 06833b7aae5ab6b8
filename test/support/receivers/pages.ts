/** What a webhook has received, as the person on call sees it: pages and their resolutions. */

/** The `data` of a request, with its `type`, and its arrival as a time of `now`. */
export interface Message {
  readonly type: string
  readonly at: number
  readonly dedup_key: string
  readonly kind: string
  readonly headline: string
  readonly detail: string
  readonly impact?: string
  readonly remedy?: string
  readonly incidents: readonly { readonly kind: string; readonly subject: string }[]
}

export const isPage = ({ type }: Message): boolean => type === "incident.opened"

export const isResolution = ({ type }: Message): boolean => type === "incident.resolved"

/** The pages that no resolution with the same key has followed. */
export function openPages(messages: readonly Message[]): readonly Message[] {
  const open = new Map<string, Message>()
  for (const message of messages) {
    if (isPage(message)) open.set(message.dedup_key, message)
    if (isResolution(message)) open.delete(message.dedup_key)
  }
  return [...open.values()]
}

export function inOneLine({ dedup_key, incidents, headline, detail, impact, remedy }: Message): string {
  const kinds = incidents.map(({ kind }) => kind).join(", ")
  return [dedup_key.slice(-6), kinds, headline, detail, impact, remedy].filter(Boolean).join(" | ")
}
