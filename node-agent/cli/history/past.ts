/**
 * The lanes of a cluster from the histories of its nodes. Each node is an observer with its own view, which
 * ends when its agent was last known to run. A state that no observer vouches for is unknown.
 */
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import {
  commandsIn,
  type Lane,
  type Layout,
  type Past,
  type Span,
  type State,
  siteOfNode,
  spansOf,
} from "../../../worker/portable/dashboard/timeline/model.ts"
import { observation } from "../../control/history/observations.ts"
import type { Source } from "./gather.ts"
import type { Change } from "./sentences.ts"
import {
  atSite,
  linkName,
  linkState,
  nodeState,
  type ObservedChange,
  serviceState,
  ticketState,
  type Views,
  voteState,
  wanState,
} from "./views.ts"

export function layoutOf({ sites, nodes, services, tickets, witness }: ClusterConfig): Layout {
  return {
    sites: sites.map(({ name }) => ({
      name,
      nodes: nodes.filter(({ site }) => site === name).map((node) => node.name),
    })),
    services: services.map(({ name }) => name),
    tickets: tickets.filter(({ sites }) => sites.length > 1).map(({ name }) => name),
    hasWitness: witness !== undefined,
  }
}

/** The first source is the node whose links to other sites are shown. */
export function pastOfNodes(
  all: readonly Source[],
  config: ClusterConfig,
  range: Pick<Past, "from" | "until">,
): Past {
  const layout = layoutOf(config)
  const sources = all.filter(({ name }) => siteOfNode(layout, name) !== undefined)
  const changes = sources
    .map(changesOf)
    .flatMap(withQuorumLostAtOnce)
    .toSorted((a, b) => a.at - b.at)
  const entries = all.flatMap((source) => source.entries).toSorted((a, b) => a.at_ms - b.at_ms)
  const events = entries.flatMap((entry) =>
    entry.kind === "event" ? [{ ...entry.event, at: entry.at_ms }] : [],
  )
  const commands = entries.flatMap((entry) =>
    entry.kind === "command" ? [{ at: entry.at_ms, by: entry.command.by, what: entry.command.what }] : [],
  )
  const nameOf = (id: number): string => config.nodes.find((node) => node.id === id)?.name ?? String(id)
  const ofKind = (what: Change["what"]) => changes.filter((each) => each.what === what)
  return {
    ...range,
    lanes: rulesOf(layout, siteOfNode(layout, sources[0]?.name) ?? "", changes).map((rule) =>
      laneOf(rule, changes, range),
    ),
    events,
    commands: [...commands, ...commandsIn(events, nameOf)].toSorted((a, b) => a.at - b.at),
    starts: changes.flatMap((each) =>
      "start" in each && each.start
        ? [{ ...each.start, at: each.at, service: each.subject, node: each.by }]
        : [],
    ),
    stops: ofKind("stop").map(({ at, subject, by, more }) => ({
      at,
      service: subject,
      node: by,
      reason: more.REASON ?? "",
    })),
    silences: ofKind("silence").map(({ at, subject, to }) => ({ at, node: subject, ms: Number(to) })),
  }
}

/** An agent before 0.3.0 left no sign of life, so its view ends with its last change. */
function changesOf({ name: by, entries }: Source): readonly ObservedChange[] {
  const changes: ObservedChange[] = []
  let isWatching = false
  for (const entry of entries) {
    if (entry.kind !== "change") continue
    const { change, at_ms: at } = entry
    const last = changes.at(-1)
    if (isWatching && change.what === "view" && change.from === "")
      changes.push({ ...observation("agent", "", "stopped"), at: last?.at ?? at, by })
    if (change.what === "view" || change.what === "agent") isWatching = change.what === "view"
    // The time of a file is coarser than that of its last entry.
    changes.push({ ...change, at: change.what === "agent" ? Math.max(at, last?.at ?? at) : at, by })
  }
  return changes
}

/** In ms: how much later than a new ring a node records that it has no quorum in it. */
const quorumLagMax = 1_000

/** A node that never gets quorum in a ring has none from the start of that ring, and proves nothing there. */
function withQuorumLostAtOnce(changes: readonly ObservedChange[]): readonly ObservedChange[] {
  const turns = changes.filter(({ what, to }) => what === "voice" || (what === "view" && to !== "none"))
  const lostAt = new Map<ObservedChange, number>()
  for (const [index, loss] of turns.entries()) {
    const ring = turns[index - 1]
    const next = turns[index + 1]
    const isForGood = loss.what === "voice" && loss.from === "held" && next?.what !== "voice"
    if (isForGood && ring?.what === "view" && loss.at - ring.at <= quorumLagMax) lostAt.set(loss, ring.at)
  }
  return changes.map((each) => ({ ...each, at: lostAt.get(each) ?? each.at }))
}

interface Rule extends Pick<Lane, "kind" | "name"> {
  /** Whether the state may depend on a change. */
  readonly needs: (change: Change) => boolean
  readonly stateIn: (views: Views) => State
}

function laneOf(
  { kind, name, needs, stateIn }: Rule,
  changes: readonly ObservedChange[],
  range: Pick<Past, "from" | "until">,
): Lane {
  const views = new Map<string, Map<string, ObservedChange>>()
  const relevant = changes.filter((each) => each.what === "agent" || each.what === "view" || needs(each))
  const points = relevant.flatMap((change, index) => {
    const { what, subject, to, from, by, at } = change
    const view = views.get(by) ?? new Map<string, ObservedChange>()
    if (what === "agent") views.delete(by)
    else views.set(by, view)
    if (what === "start" || what === "stop")
      view.set(`service ${subject}`, {
        ...change,
        to: what === "start" ? "running" : "stopping",
        more: { OWNER: by },
      })
    // While a new ring forms, the members of the old one are the best knowledge.
    else if (what !== "view" || to !== "none" || from === "") view.set(`${what} ${subject}`, change)
    return relevant[index + 1]?.at === at ? [] : [{ ...stateIn(views), at }]
  })
  const spans = spansOf(points, range)
  const records = relevant.filter(({ subject }) => subject === name)
  return { kind, name, spans: kind === "service" ? withoutFalseGaps(spans, records) : spans }
}

/** A service that is found running with the same owner and epoch, without a stop or start, was not away. */
function withoutFalseGaps(spans: readonly Span[], records: readonly ObservedChange[]): readonly Span[] {
  const isRun = ({ what, to }: ObservedChange): boolean => what === "service" && to === "running"
  const ranOn = ({ node, to: begin }: Span, { from: end }: Span): boolean => {
    const [was, is] = [begin - 1, end].map((time) =>
      records.findLast((each) => isRun(each) && each.more.OWNER === node && each.at <= time),
    )
    const isBreak = ({ what, from, to, by }: ObservedChange): boolean =>
      what === "start" ||
      what === "stop" ||
      (what === "service" &&
        (to === "running" ? from === "starting" : by === node || (to !== "stopped" && to !== "blocked")))
    return (
      Boolean(was?.more.EPOCH) &&
      was?.more.EPOCH === is?.more.EPOCH &&
      !records.some((each) => each.at >= begin && each.at <= end && isBreak(each))
    )
  }
  const kept: Span[] = []
  for (const span of spans) {
    const index = span.state === "up" ? kept.findLastIndex(({ state }) => state === "up") : -1
    const before = kept[index]
    const between = before === undefined ? [] : kept.slice(index + 1).map(({ state }) => state)
    const isDoubted = between.includes("down") && !between.includes("stopped")
    if (before !== undefined && isDoubted && before.node === span.node && ranOn(before, span))
      kept.splice(index, kept.length, { ...before, to: span.to })
    else kept.push(span)
  }
  return kept
}

function rulesOf(layout: Layout, home: string, changes: readonly ObservedChange[]): readonly Rule[] {
  const isAbout =
    (name: string, ...whats: readonly Change["what"][]) =>
    ({ what, subject }: Change): boolean =>
      what === "voice" || (subject === name && whats.includes(what))
  const cuts = changes.filter(({ what, to }) => what === "link" && to === "down")
  const links = new Map(cuts.map((cut) => [linkName(cut.by, cut.subject), cut]))
  return [
    ...layout.services.map(
      (name): Rule => ({
        kind: "service",
        name,
        needs: (change) =>
          change.what === "site" ||
          change.what === "mandate" ||
          isAbout(name, "service", "whereabouts", "start", "stop")(change),
        stateIn: (views) => serviceState(name, views, layout),
      }),
    ),
    ...layout.tickets.map(
      (name): Rule => ({
        kind: "ticket",
        name,
        needs: isAbout(name, "mandate", "holder"),
        stateIn: (views) => ticketState(name, views, layout),
      }),
    ),
    ...(layout.hasWitness ? [""] : []).map(
      (name): Rule => ({
        kind: "vote",
        name,
        needs: ({ what }) => what === "vote" || what === "mandate" || what === "site",
        stateIn: (views) => voteState(views, layout),
      }),
    ),
    ...layout.sites
      .filter(({ name }) => name !== home)
      .map(
        ({ name }): Rule => ({
          kind: "wan",
          name,
          needs: isAbout(name, "site"),
          stateIn: (views) => wanState(name, atSite(views, home, layout)),
        }),
      ),
    ...[...links]
      .toSorted(([a], [b]) => (a < b ? -1 : 1))
      .map(
        ([name, cut]): Rule => ({
          kind: "link",
          name,
          needs: ({ what }) => what === "link",
          stateIn: (views) => linkState(cut, views, layout),
        }),
      ),
    ...layout.sites
      .flatMap(({ nodes }) => nodes)
      .map(
        (name): Rule => ({
          kind: "node",
          name,
          needs: (change) => change.what === "site" || isAbout(name, "peer")(change),
          stateIn: (views) => nodeState(name, views, layout),
        }),
      ),
  ]
}
