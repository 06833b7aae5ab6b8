/** The services in the boxes: where each runs, would go next, has a replica, or was last seen. */
import { type Child, h } from "../element.ts"
import { type IconName, icon } from "../icons.ts"
import type { NodeRow, ReplicaRow, ServiceRow, SiteRow, Topology } from "../overview.ts"

export interface Chip {
  readonly kind: keyof typeof chipKinds
  readonly name: string
  readonly role?: string | undefined
  /** Left out where space is short. */
  readonly detail?: string | undefined
}

/** The symbol, and the words of the key. In the order in which a box lists them. */
export const chipKinds = {
  halted: ["cross", "does not run"],
  runs: ["run", "runs here"],
  changing: ["clock", "starts or stops"],
  next: ["next", "would go here"],
  copy: ["copy", "replica"],
  last: ["ask", "last seen here"],
} as const satisfies Record<string, readonly [IconName, string]>

const order = Object.keys(chipKinds)
const sorted = (chips: readonly Chip[]): readonly Chip[] =>
  chips.toSorted((a, b) => order.indexOf(a.kind) - order.indexOf(b.kind))

export function chipsOn(node: NodeRow, { services }: Topology): readonly Chip[] {
  return sorted(services.flatMap((service) => chipOn(node, service) ?? []))
}

function chipOn(node: NodeRow, service: ServiceRow): Chip | undefined {
  const { name, owner, replicas, instances, successors = [] } = service
  const instance = instances?.find((each) => each.node === node.name)
  if (instance !== undefined) {
    if (node.state === "unknown") return { kind: "last", name, role: instance.runs ? "ran here" : "stopped" }
    return instance.runs ? { kind: "runs", name, detail: "clone" } : { kind: "halted", name, role: "stopped" }
  }
  if (owner === node.name) {
    const chip = ownChip(service)
    return chip && { ...chip, role: service.caption ?? chip.role }
  }
  const replica = replicas.find((each) => each.node === node.name)
  if (replica !== undefined && node.state !== "up") return { kind: "last", name, role: "was replica" }
  if (successors.some((each) => each.node === node.name))
    return { kind: "next", name, role: "next", detail: replica && `replica ${replicaWords(replica)}` }
  return replica && { kind: "copy", name, role: "replica", detail: replicaWords(replica) }
}

function ownChip({ name, state, replicas, addresses = [] }: ServiceRow): Chip | undefined {
  const isPrimary = replicas.length > 0
  const [first, ...more] = addresses
  const detail = more.length === 0 ? first : `${first} +${more.length}`
  if (state === "running") return { kind: "runs", name, role: isPrimary ? "primary" : undefined, detail }
  if (state === "unknown") return { kind: "last", name, role: isPrimary ? "was primary" : "ran here" }
  if (state === "stopped") return undefined
  return { kind: state === "starting" || state === "stopping" ? "changing" : "halted", name, role: state }
}

export function replicaWords({ role, inSync, behind }: ReplicaRow): string {
  if (role === "away") return "away"
  if (inSync) return "in sync"
  return behind === undefined ? "may lack writes" : `${behind} behind`
}

/** From this number on, the services of a site that have the same role share a chip. */
const sharedMin = 4

/** The services of which only the site is known. */
export function chipsAt(site: SiteRow, { services }: Topology): readonly Chip[] {
  const chips = services.flatMap((service): Chip | readonly Chip[] => {
    const { name, owner, instances, successors = [] } = service
    if (instances !== undefined) return []
    if (service.site === site.name) return (owner === undefined && ownChip(service)) || []
    const isNext = successors.some((each) => each.node === undefined && each.site === site.name)
    return isNext ? { kind: "next", name, role: `if ${service.site} is lost` } : []
  })
  const groups = Map.groupBy(sorted(chips), ({ kind, role }) => `${kind} ${role}`)
  return [...groups.values()].flatMap(([first, ...others]): readonly Chip[] => {
    if (first === undefined) return []
    const all = [first, ...others]
    const name = all.map((each) => each.name).join(", ")
    return all.length < sharedMin ? all : [{ kind: first.kind, role: first.role, name }]
  })
}

/** `isDense`: small chips side by side, with only their names. */
export function chipList(chips: readonly Chip[], isDense: boolean): Child {
  if (chips.length === 0) return undefined
  const items = chips.map(({ kind, name, role, detail }) => {
    const [symbol, meaning] = chipKinds[kind]
    const words = [role, detail].filter(Boolean).join(" \u00b7 ")
    const wide = detail && h("span", { class: "wide" }, role === undefined ? detail : ` \u00b7 ${detail}`)
    return h(
      "li",
      { key: name, class: `chip ${kind}`, title: isDense ? words || meaning : undefined },
      icon(symbol),
      h("b", null, name),
      h("span", { class: isDense ? "unseen" : undefined }, role, wide),
      role === undefined ? h("span", { class: "unseen" }, meaning) : undefined,
    )
  })
  return h("ul", { class: isDense ? "chips dense" : "chips" }, ...items)
}
