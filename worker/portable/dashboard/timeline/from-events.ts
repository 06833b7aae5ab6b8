/**
 * The past as the witness knows it. It hears of a change only with the next post, so it knows the order of
 * things and long interruptions, but not the length of a failover.
 */
import { interruptions } from "../../../../protocol/events/interruptions.ts"
import {
  argumentsOf,
  commandsIn,
  type Lane,
  type Layout,
  type Past,
  type PastEvent,
  type State,
  siteOfNode,
  spansOf,
  unknown,
} from "./model.ts"

export interface WitnessEvent extends PastEvent {
  /** The witness's own events have the id `KIND:KEY`, with the key that `cluster/watch/` gives them. */
  readonly id: string
  /** The previous owner of a `takeover`. */
  readonly node?: string | undefined
  /** The site that reported it. */
  readonly site?: string | undefined
  /** For an interruption: the post that brought it reported the service as running again. */
  readonly running?: { readonly on: string; readonly at_ms: number } | undefined
}

export interface Witnessed {
  readonly layout: Layout
  readonly nameOf: (id: number) => string
  /** In any order. They are complete from the oldest on. */
  readonly events: readonly WitnessEvent[]
  /** By `KIND NAME` of a lane. A lane that no event changes has had this state since the oldest event. */
  readonly present: ReadonlyMap<string, State>
}

const up: State = { state: "up" }
const down: State = { state: "down" }
const atRest: State = { state: "stopped" }

export function pastOfEvents(witnessed: Witnessed, range: Pick<Past, "from" | "until">): Past {
  const { layout, nameOf, present } = witnessed
  const recorded = withoutRefuted(witnessed.events.map(backdated).toSorted((a, b) => a.at - b.at))
  const events = [...recorded, ...recoveries(recorded, witnessed, range.until)].toSorted(
    (a, b) => a.at - b.at,
  )
  const subjects = subjectsOf(layout, events)
  const states = firstStates(subjects, events, witnessed)
  const points = new Map(subjects.map((subject) => [subject, [] as (State & { at: number })[]]))
  const note = (at: number): void => {
    for (const [subject, all] of points) {
      const { state, node, site } = shownState(subject, states, layout)
      const last = all.at(-1)
      if (last?.state !== state || last.node !== node || last.site !== site)
        all.push({ state, node, site, at })
    }
  }
  note(events[0]?.at ?? range.until)
  for (const event of events) if (apply(event, states, witnessed)) note(event.at)
  // No event says that a service stopped with its site's agents, or that its stop has succeeded.
  for (const name of layout.services) {
    const now = present.get(`service ${name}`)
    if (now !== undefined && now.state !== "up" && states.get(`service ${name}`)?.state === "up")
      states.set(`service ${name}`, now)
  }
  note(range.until)
  for (const [{ kind, name }, all] of points) {
    const now = present.get(`${kind} ${name}`)
    if (now?.state !== "up" || (kind !== "service" && kind !== "node")) continue
    if (present.get(`node ${now.node}`)?.state !== "down") endWith(now, all, range.until)
  }
  const lanes = [...points].map(([subject, all]): Lane => ({ ...subject, spans: spansOf(all, range) }))
  return {
    ...range,
    lanes,
    events: recorded,
    isHearsay: true,
    commands: commandsIn(events, nameOf),
    starts: [],
    stops: [],
    silences: [],
  }
}

/**
 * The ends of interruptions that no `service-started` tells, as events for `apply`. The service came back at
 * an unknown time before the report that had it running. `events` are in order of time.
 */
function recoveries(
  events: readonly WitnessEvent[],
  { present }: Witnessed,
  until: number,
): readonly WitnessEvent[] {
  const last = new Map<string, WitnessEvent>()
  for (const event of events)
    if (interruptions.includes(event.kind) || (event.kind === "service-started" && isOwn(event)))
      last.set(event.subject, event)
  return events.flatMap((event) => {
    if (!interruptions.includes(event.kind)) return []
    // Events of older witnesses, and those from a node whose clock is ahead, end with the present state.
    const on = last.get(event.subject) === event ? present.get(`service ${event.subject}`)?.node : undefined
    const running = event.running ?? (on === undefined ? undefined : { on, at_ms: until - 1 })
    if (running === undefined) return []
    return [
      { ...event, kind: "service-unseen", at: event.at + 1 },
      { ...event, kind: "service-seen", at: Math.max(running.at_ms, event.at + 2), node: running.on },
    ]
  })
}

/** What is up now is not away any more, even if no event tells when it came back. */
function endWith(now: State, points: (State & { at: number })[], until: number): void {
  const last = points.at(-1)
  if (last?.state !== "down" && last?.state !== "stopped") return
  // A stop that was ordered has not happened yet.
  if (last.state === "stopped" || last.at + 2 >= until) points.splice(-1, 1, { ...now, at: last.at })
  else points.push({ ...unknown, at: last.at + 1 }, { ...now, at: until - 1 })
}

/** In ms: how long after a cut the side that gets the vote has reported. */
const voteMax = 5_000

/**
 * After a cut, the witness follows the side that posts first until one side has quorum. A node that is then
 * reported up in a ring of the same sequence, or by the post that got the vote, was never down.
 */
function withoutRefuted(events: readonly WitnessEvent[]): readonly WitnessEvent[] {
  // The key ends with `SEQUENCE-TIME`.
  const sequenceOf = ({ id }: WitnessEvent): string | undefined => /:(\d+)-\d+$/.exec(id)?.[1]
  const own = (kind: string) => events.filter((each) => each.kind === kind && isOwn(each))
  const losses = own("node-down")
  const votes = own("voice-granted")
  const refuted = new Set<WitnessEvent>()
  for (const back of own("node-up")) {
    const sequence = sequenceOf(back)
    const loss = losses.findLast(
      (each) => each.subject === back.subject && each.at <= back.at && !refuted.has(each),
    )
    if (sequence === undefined || loss === undefined || back.at - loss.at > voteMax) continue
    const hasWon = votes.some(({ subject, at }) => subject === `voice:${back.site}` && at === back.at)
    if (hasWon || sequenceOf(loss) === sequence) refuted.add(loss).add(back)
  }
  return events.filter((each) => !refuted.has(each))
}

/** A site is silent from its last post on, although the witness says so only later. */
function backdated(event: WitnessEvent): WitnessEvent {
  const heardAt = event.kind === "site-silent" ? Number(event.id.split(":").at(-1)) : Number.NaN
  // The events of that post come first.
  return heardAt < event.at ? { ...event, at: heardAt + 1 } : event
}

function isOwn({ id, kind }: WitnessEvent): boolean {
  return id.startsWith(`${kind}:`)
}

type Subject = Pick<Lane, "kind" | "name" | "members">
type States = Map<string, State>

function subjectsOf(
  { sites, services, tickets }: Layout,
  events: readonly WitnessEvent[],
): readonly Subject[] {
  const links = events.filter(({ kind }) => kind === "link-down").map(({ subject }) => subject)
  const pairs = sites.flatMap((a, index) => sites.slice(index + 1).map((b) => [a.name, b.name]))
  const named = (kind: Lane["kind"], names: readonly string[]) => names.map((name) => ({ kind, name }))
  return [
    ...named("service", services),
    ...named("ticket", sites.length > 1 ? tickets : []),
    ...named("vote", [""]),
    ...pairs.map((members): Subject => ({ kind: "wan", name: members.join(" and "), members })),
    ...named(
      "site",
      sites.map(({ name }) => name),
    ),
    ...named("link", [...new Set(links)]),
    ...named(
      "node",
      sites.flatMap(({ nodes }) => nodes),
    ),
  ]
}

/** The first change of a lane may tell its state before. Otherwise that stays unknown. */
function firstStates(
  subjects: readonly Subject[],
  events: readonly WitnessEvent[],
  witnessed: Witnessed,
): States {
  const { layout, present } = witnessed
  const changed: States = new Map()
  const first: States = new Map()
  for (const event of events) {
    if (!apply(event, changed, witnessed)) continue
    for (const [key, { state }] of changed) {
      if (first.has(key)) continue
      const [kind, name] = key.split(" ")
      const move = events.find((each) => each.kind === "takeover" && each.subject === name)
      const isFirstStart = event.kind === "service-started" && move?.at !== event.at
      const node = kind === "service" && !isFirstStart ? move?.node : undefined
      const wasUp = state === "down" && kind !== "service" && kind !== "ticket"
      first.set(key, node === undefined ? (wasUp ? up : unknown) : runsOn(node, layout))
    }
  }
  return new Map(
    subjects.map(({ kind, name }) => {
      const key = `${kind} ${name}`
      return [key, first.get(key) ?? present.get(key) ?? unknown]
    }),
  )
}

function runsOn(node: string, layout: Layout): State {
  return { state: "up", node, site: siteOfNode(layout, node) }
}

/** Returns false for a kind of event that changes no lane. */
function apply(event: WitnessEvent, states: States, witnessed: Witnessed): boolean {
  const { layout, nameOf } = witnessed
  const { id, kind, subject, site = "" } = event
  const [ticket, holder] = subject.split("/")
  switch (kind) {
    case "service-started":
      // The key ends with `EPOCH-OWNER-TIME`.
      if (isOwn(event)) states.set(`service ${subject}`, runsOn(nameOf(Number(id.split("-").at(-2))), layout))
      break
    case "service-unseen":
      if (states.get(`service ${subject}`) === down) states.set(`service ${subject}`, unknown)
      break
    case "service-seen":
      if (states.get(`service ${subject}`) === unknown)
        states.set(`service ${subject}`, runsOn(event.node ?? "", layout))
      break
    case "operator-command":
      if (subject === "service-stop") states.set(`service ${argumentsOf(event).service}`, atRest)
      break
    case "node-down":
    case "node-up":
      // A node that is cut off reports the others as down. The witness's own event follows the quorum.
      if (!isOwn(event)) break
      states.set(`node ${subject}`, kind === "node-up" ? up : down)
      for (const [key, { node }] of states)
        if (kind === "node-down" && key.startsWith("service ") && node === subject) states.set(key, down)
      break
    case "site-silent":
    case "site-back":
      states.set(`site ${subject}`, kind === "site-back" ? up : down)
      break
    case "site-unreachable":
    case "site-reachable":
      states.set(`hears ${site} ${subject}`, kind === "site-reachable" ? up : down)
      if (kind === "site-reachable") states.set(`hears ${subject} ${site}`, up)
      break
    case "link-down":
    case "link-up":
      states.set(`link ${subject}`, kind === "link-up" ? up : down)
      break
    case "mandate-gained":
      states.set(`ticket ${ticket}`, { state: "up", site: holder })
      break
    case "mandate-lost":
      if (states.get(`ticket ${ticket}`)?.site === holder) states.set(`ticket ${ticket}`, down)
      break
    case "voice-granted":
      states.set(subject, { state: "up", site: subject.slice("voice:".length) })
      break
    case "voice-released":
      states.delete(subject)
      break
    default:
      if (!interruptions.includes(kind)) return false
      // A site that has lost the ticket may report this after the other one has started the service.
      if ((states.get(`service ${subject}`)?.site ?? site) === site) states.set(`service ${subject}`, down)
  }
  return true
}

/** What a silent site last reported is not known to be true any more. */
function shownState({ kind, name, members = [] }: Subject, states: States, layout: Layout): State {
  const isHeard = (site: string | undefined): boolean => states.get(`site ${site}`)?.state !== "down"
  const names = layout.sites.map((site) => site.name)
  const isCut = (a: string | undefined, b: string): boolean => states.get(`hears ${a} ${b}`)?.state === "down"
  if (kind === "wan") {
    const [a = "", b = ""] = members
    const isKnown = [a, b].some((site) => states.get(`site ${site}`)?.state === "up")
    return isCut(a, b) || isCut(b, a) ? down : isKnown ? up : unknown
  }
  if (kind === "vote") {
    const given = layout.sites
      .filter((site) => states.has(`voice:${site.name}`))
      .map(({ name: site, nodes }): State => {
        const left = nodes.filter((node) => states.get(`node ${node}`)?.state !== "down")
        return { state: "up", site, node: left.length < nodes.length ? left.join(", ") : undefined }
      })
    // A site that hears no other keeps its ticket only with the witness's vote.
    const alone = layout.tickets
      .flatMap((ticket) => states.get(`ticket ${ticket}`) ?? [])
      .filter(
        ({ site }) => site !== undefined && names.every((other) => other === site || isCut(site, other)),
      )
    return [...given, ...(names.length > 1 ? alone : [])].find(({ site }) => isHeard(site)) ?? atRest
  }
  const state = states.get(`${kind} ${name}`) ?? unknown
  return kind === "site" || isHeard(kind === "node" ? siteOfNode(layout, name) : state.site) ? state : unknown
}
