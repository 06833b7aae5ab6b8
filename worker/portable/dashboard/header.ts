/** The bar at the top of every page, and the title of its tab. */
import { printable } from "../../../protocol/printable.ts"
import { type Element, h } from "./element.ts"
import { icon } from "./icons.ts"
import { badge } from "./pages/parts.ts"
import { shownZone, time, zoneName } from "./time.ts"
import type { View } from "./view.ts"

/** What surrounds a page and does not change with its updates. */
export interface Frame {
  readonly title: string
  /** The cluster's name, or what else the page is about. */
  readonly cluster: string
  /** The pages and their labels. */
  readonly navigation: readonly { readonly href: string; readonly label: string; readonly isHere: boolean }[]
  /** The source of the data: a node's name, or `the witness`. */
  readonly seenBy?: string | undefined
  /** URL of the list of all clusters, if there is one. */
  readonly home?: string | undefined
  /** URL to which Sign out posts, if the user can sign out. */
  readonly signOut?: string | undefined
}

export function header(frame: Frame, { openIncidents = 0 }: View, now: number): Element {
  const count = h("span", { class: "count" }, String(openIncidents), h("span", { class: "unseen" }, " open"))
  const links = frame.navigation.map(({ href, label, isHere }) =>
    h(
      "a",
      { href, "aria-current": isHere ? "page" : undefined },
      label,
      href === "incidents" && openIncidents > 0 ? count : undefined,
    ),
  )
  return h(
    "div",
    { class: "top" },
    brand(frame.cluster, frame.home),
    links.length === 0 ? undefined : h("nav", { "aria-label": "Pages" }, ...links),
    h(
      "div",
      { class: "source" },
      frame.seenBy === undefined ? undefined : badge(`Seen by ${frame.seenBy}`, "plain", "live"),
      clock(now),
      frame.signOut === undefined ? undefined : signOutForm(frame.signOut),
    ),
  )
}

export function brand(cluster?: string, home?: string): Element {
  return h(
    "p",
    { class: "brand" },
    icon("logo"),
    home === undefined ? "Quorumbeat" : h("a", { href: home, title: "All clusters" }, "Quorumbeat"),
    ...(cluster === undefined ? [] : [h("span", null, "/"), h("b", null, cluster)]),
  )
}

/** The name of the zone is the switch between local time and UTC. */
function clock(now: number): Element {
  const name = zoneName(now)
  const title = shownZone() === "utc" ? "Show local times" : "Show times in UTC"
  const attributes = { type: "button", class: "link needs-script", title, "data-zone": "" }
  return h(
    "p",
    { class: "clock" },
    time(now, "second"),
    " ",
    h("span", { class: "without-script" }, name),
    h("button", { ...attributes, "aria-label": `${name}: ${title}` }, name),
  )
}

function signOutForm(action: string): Element {
  const submit = h("button", { type: "submit", class: "link" }, "Sign out")
  return h("form", { method: "post", action }, submit)
}

export function tabTitle({ title, cluster }: Frame, { state }: Pick<View, "state">): string {
  const parts = new Set([state, title, cluster, "Quorumbeat"].filter((part) => part !== undefined))
  return printable([...parts].join(" \u2013 "))
}
