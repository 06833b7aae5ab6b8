/** What is known of a cluster's past, from the histories of its nodes or from the events at the witness. */
import type { StartSteps } from "../../../../protocol/events/start-steps.ts"
import { parseJson } from "../../../../protocol/json.ts"

/** A service or ticket that is `up` names its place, and so does the witness's vote while it is given. */
export interface State {
  readonly state: "up" | "down" | "stopped" | "unknown"
  readonly node?: string | undefined
  readonly site?: string | undefined
}

export interface Span extends State {
  readonly from: number
  readonly to: number
}

export interface Lane {
  /** `wan` is the link to another site, and `site` the path from a site to the witness. */
  readonly kind: "service" | "ticket" | "vote" | "wan" | "site" | "link" | "node"
  readonly name: string
  /** The sites or nodes that `name` lists, if the lane is about several. */
  readonly members?: readonly string[] | undefined
  /** In order and without gaps. */
  readonly spans: readonly Span[]
}

export interface PastEvent {
  readonly at: number
  readonly kind: string
  readonly subject: string
  /** `info` for a `node-down` that was planned. */
  readonly severity: string
  readonly detail: string
}

export interface PastCommand {
  readonly at: number
  /** For example `service-move web n2`. */
  readonly what: string
  readonly by?: string | undefined
}

interface OnNode {
  readonly at: number
  readonly service: string
  readonly node: string
}

/** All lists are in order of time. Only agents since 0.3.0 record starts, stops and silences. */
export interface Past {
  readonly from: number
  readonly until: number
  readonly lanes: readonly Lane[]
  readonly events: readonly PastEvent[]
  /** The times are those at which the witness was told, so they bound nothing. */
  readonly isHearsay?: boolean
  readonly commands: readonly PastCommand[]
  readonly starts: readonly (OnNode & StartSteps)[]
  readonly stops: readonly (OnNode & { readonly reason: string })[]
  /** How long a member had not heard a lost node when the ring broke. */
  readonly silences: readonly { readonly at: number; readonly node: string; readonly ms: number }[]
}

export interface Layout {
  readonly sites: readonly { readonly name: string; readonly nodes: readonly string[] }[]
  readonly services: readonly string[]
  readonly tickets: readonly string[]
  readonly hasWitness: boolean
}

export const unknown: State = { state: "unknown" }

export function membersOf({ name, members }: Pick<Lane, "name" | "members">): readonly string[] {
  return members ?? [name]
}

export function siteOfNode({ sites }: Pick<Layout, "sites">, node: string | undefined): string | undefined {
  return sites.find(({ nodes }) => node !== undefined && nodes.includes(node))?.name
}

/** The time before the first point is unknown. Points before `from` give the state at `from`. */
export function spansOf(
  points: readonly (State & { readonly at: number })[],
  { from, until }: Pick<Past, "from" | "until">,
): readonly Span[] {
  const starts: (State & { readonly from: number })[] = [{ ...unknown, from }]
  for (const { at, ...next } of points) {
    const begin = Math.min(Math.max(at, from), until)
    if (starts.at(-1)?.from === begin) starts.pop()
    const last = starts.at(-1)
    if (last?.state !== next.state || last.node !== next.node || last.site !== next.site)
      starts.push({ ...next, from: begin })
  }
  return starts.map((start, index) => ({ ...start, to: starts[index + 1]?.from ?? until }))
}

/** Each member reports a command that it applies, so this also finds those of a node that is away. */
export function commandsIn(
  events: readonly PastEvent[],
  nameOf: (id: number) => string,
): readonly PastCommand[] {
  return events.flatMap((event) => {
    if (event.kind !== "operator-command") return []
    const { service, ticket, node, to } = argumentsOf(event)
    const name = service ?? ticket ?? (node === undefined ? "" : nameOf(node))
    const target = to === undefined ? "" : ` ${typeof to === "number" ? nameOf(to) : to}`
    return [{ at: event.at, what: `${event.subject} ${name}${target}` }]
  })
}

interface CommandArguments {
  readonly service?: string
  readonly ticket?: string
  readonly node?: number
  /** A node, or a site. */
  readonly to?: number | string
}

/** The detail of an `operator-command` is the command as JSON, unless it was cut. */
export function argumentsOf({ detail }: PastEvent): CommandArguments {
  return parseJson<CommandArguments>(detail) ?? {}
}
