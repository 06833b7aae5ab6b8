/** Turns the parts that a user has clicked away, and the simulator's result, into the diagram's data. */
import type { Line, NodeRow, ServiceRow, SiteRow, Topology, WitnessRow } from "../overview.ts"
import type { Part } from "./scene.ts"

export interface Layout {
  readonly sites: readonly string[]
  readonly nodes: readonly Pick<NodeRow, "id" | "name" | "site">[]
  readonly hasWitness: boolean
}

export interface Trial {
  /** The lost parts, as `quorumbeat simulate --down` names them. */
  readonly down: readonly string[]
  /** Undefined until the simulator has answered. */
  readonly result?: Result | { readonly error: string } | undefined
}

export interface Result {
  /** False while only the first of several timings has been tried. */
  readonly isFinal: boolean
  /** The worst outcome of each service. */
  readonly fates: readonly SimulatedService[]
  /** The outcomes in the one try that the diagram shows, and the nodes that are up at its end. */
  readonly drawn: readonly SimulatedService[]
  readonly survivors: readonly {
    readonly name: string
    readonly hasQuorum: boolean
    readonly tickets: readonly string[]
    readonly needsWitness: boolean
  }[]
}

export interface SimulatedService {
  readonly service: string
  /** `idle`: it does not run even in the healthy cluster. */
  readonly kind: "stays" | "pauses" | "moves" | "stops" | "blocked" | "idle"
  readonly from: string | undefined
  readonly to: string | undefined
  /** The downtime, or the time until it stops: `1.1 s`. */
  readonly time: string
  readonly why: string | undefined
  /** The columns ACTIVE and DOWNTIME of `quorumbeat simulate`. */
  readonly printed: readonly [string, string]
}

/** The name of a part in `quorumbeat simulate --down`. */
export function wordOf({ sites }: Layout, part: Part): string {
  switch (part.kind) {
    case "witness":
      return "witness"
    case "node":
      return ["witness", "wan"].includes(part.name) ? `node:${part.name}` : part.name
    case "site":
      return `site:${part.name}`
    case "leg":
      return `witness:${part.name}`
    case "path":
      if (sites.length === 2) return "wan"
      return [sites.length === 1 ? "links" : "wan", ...part.between].join(":")
  }
}

export function simulatedTopology(layout: Layout, { down, result: answer }: Trial): Topology {
  const result = answer !== undefined && "fates" in answer ? answer : undefined
  const isLost = (part: Part): boolean => down.includes(wordOf(layout, part))
  const isWitnessLost = isLost({ kind: "witness" })
  const nodesIn = (box: string) =>
    layout.nodes.filter(({ name, site }) => (isPair(layout) ? name : site) === box)
  const survivorsOf = (nodes: Layout["nodes"]) =>
    result?.survivors.filter(({ name }) => nodes.some((node) => node.name === name)) ?? []
  const isTaken = ({ name, site }: Layout["nodes"][number]): boolean =>
    isLost({ kind: "node", name }) || isLost({ kind: "site", name: site })
  const isOff = (node: Layout["nodes"][number]): boolean =>
    isTaken(node) || (result !== undefined && survivorsOf([node]).length === 0)
  const isBoxOff = (box: string): boolean => nodesIn(box).every(isOff)
  const hasVote = (box: string): boolean => survivorsOf(nodesIn(box)).some((each) => each.needsWitness)
  const leg = (name: string): Line => {
    if (isLost({ kind: "leg", name })) return lines.cut
    if (isWitnessLost || isBoxOff(name)) return lines.silent
    return hasVote(name) ? lines.deciding : lines.up
  }
  const path = (between: readonly [string, string]) => {
    if (isLost({ kind: "path", between })) return { between, ...lines.cut }
    return { between, ...(between.some(isBoxOff) ? lines.silent : lines.up) }
  }
  const nodeRow = (node: Layout["nodes"][number]): NodeRow => {
    const lacksQuorum = survivorsOf([node]).some(({ hasQuorum }) => !hasQuorum)
    const isFenced = isOff(node) && !isTaken(node)
    return {
      ...node,
      standby: false,
      heardAt: undefined,
      needsConfirmation: false,
      isHere: false,
      state: isOff(node) ? "down" : "up",
      remark: isFenced ? "Fenced, or reset by its watchdog" : lacksQuorum ? "No quorum" : undefined,
      toWitness: isPair(layout) ? leg(node.name) : undefined,
    }
  }
  const siteRow = (name: string): SiteRow => {
    const nodes = layout.nodes.filter(({ site }) => site === name)
    const quorate = survivorsOf(nodes).filter(({ hasQuorum }) => hasQuorum)
    const tickets = [...new Set(quorate.flatMap((each) => each.tickets))]
    const role = tickets.length > 0 || layout.sites.length === 1 ? "active" : "up"
    const simulated = quorate.length === 0 ? "no-quorum" : role
    return {
      name,
      heardAt: undefined,
      toWitness: isPair(layout) ? undefined : leg(name),
      state: nodes.every(isOff) ? "silent" : result === undefined ? "up" : simulated,
      links: tickets.length === 0 ? undefined : `holds ticket ${tickets.join(", ")}`,
    }
  }
  const boxes = isPair(layout) ? layout.nodes.map(({ name }) => name) : layout.sites
  return {
    sites: layout.sites.map(siteRow),
    nodes: layout.nodes.map(nodeRow),
    services: result?.drawn.flatMap(chipsOf) ?? [],
    witness: layout.hasWitness ? witnessRow(isWitnessLost, result && boxes.filter(hasVote)) : undefined,
    paths: boxes.flatMap((a, index) => boxes.slice(index + 1).map((b) => path([a, b]))),
    ballots: [],
  }
}

const isPair = ({ sites, nodes }: Layout): boolean => sites.length === 1 && nodes.length === 2

const lines = {
  up: { state: "up", label: "Connected" },
  deciding: { state: "deciding", label: "Deciding vote" },
  cut: { state: "cut", label: "Cut" },
  silent: { state: "unknown", label: "Silent" },
} as const satisfies Record<string, Line>

function witnessRow(isLost: boolean, voted: readonly string[] | undefined): WitnessRow {
  if (isLost) return { state: "unreachable", title: "lost", detail: "It gives no vote." }
  if (voted === undefined) return { state: "rests", title: "up", detail: "It answers requests for its vote." }
  return voted.length === 0
    ? { state: "rests", title: "up", detail: "Nothing runs on its vote." }
    : { state: "votes", title: `votes for ${voted.join(", ")}`, detail: "Its vote is the deciding one." }
}

/** A service that has moved also leaves a mark where it ran. */
function chipsOf({ service: name, kind, from, to, time }: SimulatedService): readonly ServiceRow[] {
  const row = (state: string, owner: string | undefined, caption?: string): ServiceRow => ({
    name,
    state,
    owner,
    caption,
    remarks: [],
    replicas: [],
    maintenance: false,
  })
  switch (kind) {
    case "idle":
      return []
    case "stays":
      return [row("running", to)]
    case "pauses":
      return [row("running", to, `${time} downtime`)]
    case "moves":
      return [row("running", to, `${time} downtime`), row("unknown", from)]
    case "stops":
      return [row("down", from, `stops ${stopTime(time)}`)]
    case "blocked":
      return [row("blocked", from)]
  }
}

export const stopTime = (time: string): string => (time === "0 ms" ? "at once" : `after ${time}`)
