/**
 * Decides which resources of a service are minor, and says where that differs from Pacemaker.
 *
 * In Pacemaker, a resource that can start nowhere stops only its dependents. Before that, it takes the
 * others to another node if a chain of colocations with influence leads to them. Neither stickiness nor a
 * location score prevents that move, even at INFINITY.
 */
import { bounds } from "../../../../protocol/configuration/bounds.ts"
import { storageByName } from "../../../../protocol/configuration/storage.ts"
import { withoutReview } from "../draft.ts"
import { truthOf } from "../values.ts"
import { isAddress } from "./agents.ts"
import type { Cib } from "./cib.ts"
import type { Relation } from "./constraints.ts"
import { dependencesOf, withDependents, withNeeded } from "./dependence.ts"
import { inStartOrder } from "./grouping.ts"
import { reactionOf } from "./operations.ts"
import type { SourceCluster } from "./placement.ts"
import type { Primitive } from "./resources.ts"
import { infinity, scoreOf } from "./values.ts"

export interface Minor {
  readonly importance: "preferred" | "optional"
  /** Earlier minor resources. */
  readonly needs: readonly Primitive[]
}

export interface Arrangement {
  /** In start order. */
  readonly members: readonly Primitive[]
  /** The other members are required. */
  readonly minors: ReadonlyMap<Primitive, Minor>
}

/**
 * `listed` is in the order of the file, and `relations` are those between these resources. Other services
 * wait for the `awaited` ones.
 */
export function arrange(
  source: SourceCluster,
  listed: readonly Primitive[],
  relations: readonly Relation[],
  awaited: ReadonlySet<Primitive>,
): Arrangement {
  const { cib } = source
  const ordered = inStartOrder(cib, listed, relations)
  const isTooLarge = ordered.filter((member) => !isAddress(member)).length > bounds.resources
  if (isTooLarge || ordered[0]?.form === "clone") return { members: ordered, minors: new Map() }
  const dependences = dependencesOf(listed, relations)
  cib.spend((listed.length * dependences.length) >> 4, cib.configuration)
  const required = requiredAmong(ordered, dependences, awaited)
  const influential = withDependents(
    [...required, ...leadersAmong(ordered, dependences)],
    dependences.filter(({ hasInfluence }) => hasInfluence),
  )
  const others = ordered.filter((member) => !required.has(member))
  const preferred = new Set(
    others.filter(
      (member) => evacuates(cib, member) || (influential.has(member) && !staysAfterFailure(source, member)),
    ),
  )
  const members = [
    ...ordered.filter((member) => required.has(member)),
    // As in their start, the preferred ones come first.
    ...neededFirst([...preferred, ...others.filter((member) => !preferred.has(member))], dependences),
  ]
  const minors = new Map<Primitive, Minor>()
  for (const member of members.slice(required.size)) {
    const needs = [...minors.keys()].filter((earlier) =>
      dependences.some(({ dependent, on }) => dependent === member && on === earlier),
    )
    minors.set(member, { importance: preferred.has(member) ? "preferred" : "optional", needs })
  }
  const arrangement = { members, minors }
  noteRequired(cib, arrangement, dependences)
  noteInfluence(cib, arrangement, dependences)
  noteOrders(cib, arrangement, relations, dependences)
  return arrangement
}

/** Addresses, replicated and awaited resources cannot be minor, nor can anything that they need. */
function requiredAmong(
  ordered: readonly Primitive[],
  dependences: readonly Relation[],
  awaited: ReadonlySet<Primitive>,
): Set<Primitive> {
  const fixed = ordered.filter(
    (member) => isAddress(member) || member.form === "promotable" || awaited.has(member),
  )
  const first = [...leadersAmong(ordered, dependences), ...ordered].slice(0, 1)
  const needed = withNeeded(fixed.length > 0 ? fixed : first, dependences)
  // As a minor resource, such a disk would be mounted only after a program that may have its data there.
  const lastProgram = ordered.findLastIndex((member) => needed.has(member) && !isAddress(member))
  const disks = ordered.filter(({ type }, at) => at < lastProgram && storageByName(type) === "exclusive-disk")
  return withNeeded([...needed, ...disks], dependences)
}

/** The members that follow no other one to its node. */
function leadersAmong(members: readonly Primitive[], dependences: readonly Relation[]): readonly Primitive[] {
  const followers = new Set(
    dependences.flatMap(({ kind, dependent }) => (kind === "together" ? dependent : [])),
  )
  return members.filter((member) => !followers.has(member))
}

/** Resources that need each other keep their order. */
function neededFirst(minors: readonly Primitive[], dependences: readonly Relation[]): readonly Primitive[] {
  const needed = new Map(minors.map((minor) => [minor, withNeeded([minor], dependences)]))
  const sorted = new Set<Primitive>()
  const add = (minor: Primitive): void => {
    if (sorted.has(minor)) return
    for (const other of minors)
      if (needed.get(minor)?.has(other) && !needed.get(other)?.has(minor)) add(other)
    sorted.add(minor)
  }
  for (const minor of minors) add(minor)
  return [...sorted]
}

/** Whether a failure makes Pacemaker move everything off the node. */
function evacuates(cib: Cib, member: Primitive): boolean {
  return ["start", "monitor"].some((action) => /^(standby|fence)$/.test(reactionOf(cib, member, action)))
}

/** Whether Pacemaker tries no other node after a failed start. */
function staysAfterFailure({ cib, properties }: SourceCluster, member: Primitive): boolean {
  const threshold = scoreOf(member.meta.get("migration-threshold")?.value) ?? infinity
  if (threshold === 0) return true
  // Failed checks still move it at its threshold.
  if (threshold < infinity) return false
  const isFatal = truthOf(properties.get("start-failure-is-fatal")?.value) !== false
  return !isFatal || /^(stop|block|ignore)$/.test(reactionOf(cib, member, "start"))
}

/** A required resource stops all others, and in Pacemaker only its dependents. */
function noteRequired(
  { ledger }: Cib,
  { members, minors }: Arrangement,
  dependences: readonly Relation[],
): void {
  const colocations = dependences.filter(({ kind }) => kind === "together")
  const differences = members
    .filter((member) => !minors.has(member))
    .map((member) => {
      const down = withDependents([member], dependences)
      // Pacemaker keeps the front of a group even if other constraints lead back to it.
      for (const earlier of members.slice(0, members.indexOf(member)))
        if (member.group !== undefined && earlier.group === member.group) down.delete(earlier)
      const survivors = members.filter((other) => !down.has(other))
      // Clients notice nothing unless Pacemaker would have kept an address.
      return { member, down, survivors, isNoticed: survivors.some(isAddress) }
    })
  for (const { member, down, survivors, isNoticed } of differences) {
    const kept = (survivors.findLast(isAddress) ?? survivors.at(-1))?.id
    const reason = `${member.id} is required, so the whole service stops if it can start nowhere. Pacemaker kept ${kept} running`
    const crossing = colocations.filter(({ dependent, on }) => down.has(dependent) && !down.has(on))
    for (const element of new Set(crossing.map(({ element }) => element)))
      ledger.note(element, "changed", isNoticed ? reason : withoutReview(reason), members)
  }
}

function noteInfluence(
  { ledger }: Cib,
  { members, minors }: Arrangement,
  dependences: readonly Relation[],
): void {
  const textOf = (member: Primitive): string =>
    `importance = "${minors.get(member)?.importance ?? "required"}" of ${member.id}`
  const leaders = leadersAmong(members, dependences)
  for (const member of members) {
    const setting = member.meta.get("critical")
    if (setting === undefined) continue
    const isSame = minors.has(member) || leaders.includes(member) || truthOf(setting.value) !== false
    if (isSame) ledger.note(setting.element, { kept: "critical" }, "decides `importance`", [member])
    else
      ledger.note(setting.element, "changed", `${textOf(member)}, so its failure moves the service`, [member])
  }
  for (const { kind, element, dependent, on } of dependences) {
    if (kind !== "together") continue
    const influence = truthOf(element.attributes.influence)
    if (influence === false && !minors.has(dependent))
      ledger.note(element, "changed", `${textOf(dependent)}, so its failure moves the service`, members)
    else if (influence !== undefined) ledger.note(element, { kept: "influence" }, textOf(dependent), members)
    if (leaders.length > 1 && leaders.includes(on) && element.tag !== "group")
      ledger.note(
        element,
        "changed",
        withoutReview(`${on.id} never moves without the rest of its service`),
        members,
      )
  }
}

/** The resources of a service are always in order, also where Pacemaker only had them on one node. */
function noteOrders(
  { ledger }: Cib,
  { members, minors }: Arrangement,
  relations: readonly Relation[],
  dependences: readonly Relation[],
): void {
  const orders = dependences.filter(({ kind }) => kind === "after")
  const awaited = new Map(members.map((member) => [member, withNeeded([member], orders)]))
  for (const { kind, element, dependent, on } of relations) {
    const isReversed = members.indexOf(dependent) < members.indexOf(on)
    const first = isReversed ? dependent : on
    const second = isReversed ? on : dependent
    if (kind === "preferably-after" && isReversed)
      ledger.note(element, "lost", `${on.id} starts after ${dependent.id} in their service`, members)
    if (kind !== "together") continue
    if (isReversed && minors.has(on))
      ledger.note(
        element,
        "changed",
        `${dependent.id} keeps running without ${on.id}, which starts later`,
        members,
      )
    else if (!awaited.get(second)?.has(first))
      ledger.note(
        element,
        "changed",
        withoutReview(`one service, in which ${second.id} also starts and restarts after ${first.id}`),
        members,
      )
  }
}
