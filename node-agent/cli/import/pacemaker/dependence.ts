/** Which resources Pacemaker stops when another one cannot run. */

import { truthOf } from "../values.ts"
import type { Cib } from "./cib.ts"
import type { Relation } from "./constraints.ts"
import { connectedSets, neighboursInGroups } from "./grouping.ts"
import type { Primitive } from "./resources.ts"
import { roleOf } from "./values.ts"

/** The mandatory relations among `relations`, and those that the groups of `primitives` imply. */
export function dependencesOf(
  primitives: readonly Primitive[],
  relations: readonly Relation[],
): readonly Relation[] {
  const implied = neighboursInGroups(primitives).flatMap(([on, dependent]): readonly Relation[] => {
    const element = dependent.group ?? dependent.element
    const hasInfluence = truthOf(dependent.meta.get("critical")?.value) !== false
    return [
      { kind: "together", element, dependent, on, hasInfluence },
      { kind: "after", element, dependent, on, hasInfluence: false },
    ]
  })
  return [...implied, ...relations.filter(({ kind }) => kind !== "apart" && kind !== "preferably-after")]
}

/** `start`, and all that depend on them directly or indirectly. */
export function withDependents(start: Iterable<Primitive>, relations: readonly Relation[]): Set<Primitive> {
  return reached(start, relations, "on", "dependent")
}

/** `start`, and all that they depend on directly or indirectly. */
export function withNeeded(start: Iterable<Primitive>, relations: readonly Relation[]): Set<Primitive> {
  return reached(start, relations, "dependent", "on")
}

type End = "dependent" | "on"

function reached(start: Iterable<Primitive>, relations: readonly Relation[], from: End, to: End) {
  const leaving = Map.groupBy(relations, (relation) => relation[from])
  const found = new Set(start)
  // The loop also visits what it adds.
  for (const primitive of found) for (const relation of leaving.get(primitive) ?? []) found.add(relation[to])
  return found
}

/** The resources that `target-role` stops, directly or through what they depend on. */
export function stoppedAmong(
  primitives: readonly Primitive[],
  relations: readonly Relation[],
): ReadonlySet<Primitive> {
  const disabled = primitives.filter(({ meta }) => roleOf(meta.get("target-role")?.value) === "stopped")
  return withDependents(disabled, dependencesOf(primitives, relations))
}

/** Only a whole service can be stopped. So where the rest runs, its stopped members are left out. */
export function withoutStoppedParts(
  { ledger }: Cib,
  primitives: readonly Primitive[],
  relations: readonly Relation[],
  stopped: ReadonlySet<Primitive>,
): readonly Primitive[] {
  const omitted = connectedSets(primitives, relations)
    // A replicated disk alone serves no client, so its service counts as stopped.
    .filter((members) => members.some((member) => !stopped.has(member) && member.type !== "drbd"))
    .flatMap((members) => members.filter((member) => stopped.has(member)))
  // What waits for an omitted resource could otherwise be started without it.
  const absent = withDependents(omitted, dependencesOf(primitives, relations))
  const reason =
    "stopped in Pacemaker by a target-role, so the draft runs without it. To keep it, enable it and import again"
  for (const { element } of absent) ledger.note(element, "lost", reason)
  return primitives.filter((primitive) => !absent.has(primitive))
}
