/** Finds the primitives that form one service, and their start order. */
import { withoutReview } from "../draft.ts"
import { isAddress } from "./agents.ts"
import type { Cib } from "./cib.ts"
import type { Relation } from "./constraints.ts"
import type { Primitive } from "./resources.ts"
import { titleOf } from "./xml.ts"

/** The sets that groups and mandatory colocations connect, each in the order of the file. */
export function connectedSets(
  primitives: readonly Primitive[],
  relations: readonly Relation[],
): readonly (readonly Primitive[])[] {
  const sets = new Map(primitives.map((primitive) => [primitive, [primitive]]))
  const join = (one: Primitive, other: Primitive): void => {
    const kept = sets.get(one)
    const merged = sets.get(other)
    if (kept === undefined || merged === undefined || kept === merged) return
    kept.push(...merged)
    for (const primitive of merged) sets.set(primitive, kept)
  }
  for (const [previous, next] of neighboursInGroups(primitives)) join(previous, next)
  for (const { kind, dependent, on } of relations) if (kind === "together") join(dependent, on)
  return [...Map.groupBy(primitives, (primitive) => sets.get(primitive)).values()]
}

export function neighboursInGroups(
  primitives: readonly Primitive[],
): readonly (readonly [Primitive, Primitive])[] {
  return primitives.flatMap((primitive, index) => {
    const next = primitives[index + 1]
    return primitive.group !== undefined && next?.group === primitive.group
      ? [[primitive, next] as const]
      : []
  })
}

/** `relations` are those between the members. Refuses the members if their orders contradict each other. */
export function inStartOrder(
  cib: Cib,
  members: readonly Primitive[],
  relations: readonly Relation[],
): readonly Primitive[] {
  const { ledger } = cib
  const replicated = members.find(({ form }) => form === "promotable")
  const earlier = new Map(
    members.map((each) => [
      each,
      new Set(replicated === undefined || each === replicated ? [] : [replicated]),
    ]),
  )
  for (const [previous, next] of neighboursInGroups(members)) earlier.get(next)?.add(previous)
  const predecessors = (primitive: Primitive): ReadonlySet<Primitive> => {
    const found = new Set(earlier.get(primitive))
    // The loop also visits what it adds.
    for (const each of found) for (const other of earlier.get(each) ?? []) found.add(other)
    cib.spend(found.size >> 4, primitive.element)
    return found
  }
  const orders = ["after", "preferably-after"].flatMap((kind) =>
    relations.filter((each) => each.kind === kind),
  )
  for (const { kind, element, dependent, on } of orders) {
    const reason =
      dependent === replicated
        ? `${titleOf(dependent.element)} is replicated, so it starts first in its service`
        : "contradicts a group or another order"
    if (!predecessors(on).has(dependent)) {
      earlier.get(dependent)?.add(on)
      const text = "the order of the resources in their service"
      if (kind === "after")
        ledger.note(element, { kept: element.children.length > 0 ? "order-set" : "order" }, text, members)
      else
        ledger.note(element, "changed", withoutReview(`${text}, which may also apply to restarts`), members)
    } else if (kind === "after" && !(dependent === replicated && isAddress(on)))
      ledger.refuse(element, reason, members)
    else ledger.note(element, "lost", reason)
  }
  const sorted = new Set<Primitive>()
  const add = (primitive: Primitive): void => {
    if (sorted.has(primitive)) return
    for (const each of earlier.get(primitive) ?? []) add(each)
    sorted.add(primitive)
  }
  for (const member of members) add(member)
  return [...sorted]
}
