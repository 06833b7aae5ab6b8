/** The state of one subject at one moment, from the views of the running nodes, which can disagree. */
import {
  type Layout,
  type State,
  siteOfNode,
  unknown,
} from "../../../worker/portable/dashboard/timeline/model.ts"
import type { Change } from "./sentences.ts"

export type ObservedChange = Change & { readonly at: number; readonly by: string }

/** By node, its last change of each `WHAT SUBJECT`. A node whose agent does not run is left out. */
export type Views = ReadonlyMap<string, ReadonlyMap<string, ObservedChange>>

const up: State = { state: "up" }
const down: State = { state: "down" }

/** The latest first. */
function said(views: Views, key: string): readonly ObservedChange[] {
  return [...views.values()].flatMap((view) => view.get(key) ?? []).toSorted((a, b) => b.at - a.at)
}

export function atSite(views: Views, site: string | undefined, layout: Layout): Views {
  return new Map([...views].filter(([node]) => siteOfNode(layout, node) === site))
}

function hasQuorum(node: string, views: Views, layout: Layout): boolean {
  return views.get(node)?.get(`voice ${siteOfNode(layout, node)}`)?.to === "held"
}

function membersIn({ more }: ObservedChange): readonly string[] {
  return (more.MEMBERS ?? "").split(" ")
}

/** The latest membership with quorum decides, because the view of a frozen node is old but not ended. */
export function nodeState(name: string, views: Views, layout: Layout): State {
  const site = siteOfNode(layout, name)
  const rings = said(views, `view ${site}`).filter(({ to }) => to !== "none")
  const quorate = rings.find(({ by }) => hasQuorum(by, views, layout))
  if (rings.length > 0)
    return (quorate ? [quorate] : rings).some((ring) => membersIn(ring).includes(name)) ? up : down
  const peers = said(views, `peer ${name}`).filter(({ by }) => siteOfNode(layout, by) !== site)
  if (peers.some(({ to }) => to === "alive")) return up
  return peers.some(({ by, to }) => to === "down" && views.get(by)?.get(`site ${site}`)?.to === "alive")
    ? down
    : unknown
}

export function serviceState(name: string, views: Views, layout: Layout): State {
  const runs = said(views, `service ${name}`).find(({ to, more: { OWNER: owner = "" } }) => {
    const own = views.get(owner)?.get(`service ${name}`)
    const agrees = own === undefined || (own.to === "running" && own.more.OWNER === owner)
    return to === "running" && agrees && nodeState(owner, views, layout).state !== "down"
  })
  if (runs !== undefined)
    return { state: "up", node: runs.more.OWNER, site: siteOfNode(layout, runs.more.OWNER) }
  const all = said(views, `whereabouts ${name}`)
  const elsewhere = all.find(
    ({ to, more }) => to === "elsewhere" && atSite(views, more.SITE, layout).size === 0,
  )
  if (elsewhere !== undefined) return { state: "up", site: elsewhere.more.SITE }
  // A minority cannot tell what the other nodes do, unless their own histories say it.
  const isComplete = layout.sites.every(({ nodes }) => nodes.every((node) => views.has(node)))
  const knows = (node: string): boolean =>
    hasQuorum(node, views, layout) && !mayMissHolder(node, views, layout)
  const known = all.filter(({ by }) => isComplete || knows(by)).map(({ to }) => to)
  if (known.includes("stopped") || known.includes("maintenance")) return { state: "stopped" }
  return known.includes("nowhere") || (isComplete && all.length > 0) ? down : unknown
}

/** A site that lacks a ticket cannot tell what a silent site does. */
function mayMissHolder(node: string, views: Views, { sites, tickets }: Layout): boolean {
  const view = views.get(node)
  return (
    sites.some(({ name }) => view?.get(`site ${name}`)?.to === "silent") &&
    tickets.some((ticket) => view?.get(`mandate ${ticket}`)?.to !== "held")
  )
}

export function ticketState(name: string, views: Views, layout: Layout): State {
  const held = said(views, `mandate ${name}`).find(({ to }) => to === "held")
  if (held !== undefined) return { state: "up", site: siteOfNode(layout, held.by) }
  const isWatched = (site: string): boolean => atSite(views, site, layout).size > 0
  const heard = said(views, `holder ${name}`).find(({ to }) => to !== "" && !isWatched(to))
  if (heard !== undefined) return { state: "up", site: heard.to }
  return layout.sites.every(({ nodes }) => nodes.every((node) => views.has(node))) ? down : unknown
}

/** A site that hears no other keeps a ticket only with the witness's vote. */
export function voteState(views: Views, layout: Layout): State {
  const votes = layout.sites.flatMap(({ name }) => said(views, `vote ${name}`))
  for (const { by, subject: site, to } of votes) {
    const view = views.get(by)
    const ring = view?.get(`view ${site}`)
    if (to === "witness") return { state: "up", site, node: ring && membersIn(ring).join(", ") }
    const isAlone = layout.sites.every(
      ({ name }) => name === site || view?.get(`site ${name}`)?.to === "silent",
    )
    if (isAlone && layout.tickets.some((ticket) => view?.get(`mandate ${ticket}`)?.to === "held"))
      return { state: "up", site }
  }
  return votes.length === 0 ? unknown : { state: "stopped" }
}

export function wanState(site: string, views: Views): State {
  const all = said(views, `site ${site}`)
  return all.length === 0 ? unknown : all.some(({ to }) => to === "alive") ? up : down
}

/** The same name at both ends. `subject` is the peer with the number of the link, as in `a2/1`. */
export function linkName(node: string, subject: string): string {
  const [peer = "", number] = subject.split("/")
  return `${[node, peer].toSorted().join("\u2013")} link ${number}`
}

/** A link to a node that is no member says nothing about the cable. */
export function linkState({ by: a, subject }: ObservedChange, views: Views, layout: Layout): State {
  const [b, number] = subject.split("/")
  const ends = [
    [a, b],
    [b, a],
  ].flatMap(([node = "", peer = ""]) => {
    const ring = views.get(node)?.get(`view ${siteOfNode(layout, node)}`)
    return (ring && membersIn(ring).includes(peer) && views.get(node)?.get(`link ${peer}/${number}`)) || []
  })
  return ends.length === 0 ? unknown : ends.some(({ to }) => to === "down") ? down : up
}
