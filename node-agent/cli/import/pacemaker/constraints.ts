/**
 * Reads the constraints as relations between primitives, with resource sets, tags and templates expanded.
 * A mandatory constraint that has no counterpart refuses the resources that it restricts.
 */
import { notNeeded, withoutReview } from "../draft.ts"
import { truthOf } from "../values.ts"
import { isAddress } from "./agents.ts"
import type { Cib } from "./cib.ts"
import type { Node } from "./corosync.ts"
import type { Primitive, Resources } from "./resources.ts"
import {
  attributeOf,
  type CheckUse,
  checkUseOf,
  isSensor,
  isServiceResource,
  requirementOfRule,
} from "./rules.ts"
import { infinity, matcherOf, roleOf, scoreOf } from "./values.ts"
import { childrenOf, type Element, subtree } from "./xml.ts"

/** `dependent` runs with `on`, apart from it, or starts after it. */
export interface Relation {
  readonly kind: "together" | "only_with" | "apart" | "after" | "preferably-after"
  readonly element: Element
  readonly dependent: Primitive
  readonly on: Primitive
  /** `on` leaves a node on which `dependent` cannot run. */
  readonly hasInfluence: boolean
}

export interface Location {
  readonly element: Element
  /** The primitives of one resource that the constraint names. */
  readonly members: readonly Primitive[]
  /** By the node's name in the draft. */
  readonly scores: ReadonlyMap<string, number>
  readonly check?: CheckUse
}

/** A resource as a constraint names it. */
interface Mention {
  readonly members: readonly Primitive[]
  readonly role: string | undefined
  readonly action: string | undefined
}

export class Constraints {
  readonly relations: Relation[] = []
  readonly locations: Location[] = []
  readonly #cib: Cib
  readonly #resources: Resources
  readonly #nodes: readonly Node[]
  readonly #sensors: readonly Primitive[]

  constructor(cib: Cib, resources: Resources, nodes: readonly Node[]) {
    this.#cib = cib
    this.#resources = resources
    this.#nodes = nodes
    this.#sensors = resources.primitives.filter((each) => isSensor(each) && each.form === "clone")
    for (const element of cib.section("constraints")) this.#confineClone(element)
    for (const element of cib.section("constraints")) this.#read(element)
  }

  /** A clone that must run with a single resource has only one instance. */
  #confineClone(element: Element): void {
    const { attributes: given } = element
    if (element.tag !== "rsc_colocation" || scoreOf(given.score) !== infinity) return
    const followed = this.#mentions(element, given["with-rsc"], given["with-rsc-role"])
    if (!followed.some((mention) => placeOf(mention) === "one")) return
    for (const member of this.#mentions(element, given.rsc).flatMap(({ members }) => members))
      if (member.form === "clone" && !truthOf(member.meta.get("globally-unique")?.value))
        member.form = "single"
  }

  #read(element: Element): void {
    const { ledger } = this.#cib
    const { tag, attributes } = element
    const isMove = attributes.id?.startsWith("cli-prefer-")
    const isExpiring = isMove && subtree(element).some((part) => part.tag === "date_expression")
    if (tag === "rsc_location" && (isExpiring || /^cli-(ban|standby)-/.test(attributes.id ?? ""))) {
      ledger.note(
        element,
        "lost",
        "left over from a move or a ban; see `quorumbeat service move SERVICE NODE`",
      )
      if (!isMove)
        ledger.questions.add(
          `the ban ${attributes.id} is not imported, so ${attributes.rsc} may run on that node again. To keep it away, set \`nodes\` of its service.`,
        )
      return
    }
    if (isMove)
      ledger.questions.add(
        `${attributes.id} is left over from a move, and still decides where ${attributes.rsc} runs. To end that, clear it and import again.`,
      )
    const sets = childrenOf(element, "resource_set")
    const named = this.#named(element)
    const all = named.flatMap(({ members }) => members)
    ledger.otherwiseLost(element, notNeeded("it restricts no resource of a service"))
    if (tag === "rsc_ticket") ledger.refuse(element, "Booth's tickets are not imported; see [[ticket]]", all)
    else if (!["rsc_location", "rsc_colocation", "rsc_order"].includes(tag))
      ledger.refuse(element, "the import does not know it here", all)
    else
      for (const part of [element, ...sets, ...sets.flatMap(({ children }) => children)])
        ledger.refuseUnknown(part, all)
    if (tag === "rsc_location") this.#location(element, named)
    if (tag === "rsc_colocation") this.#colocation(element, sets)
    if (tag === "rsc_order") this.#order(element, sets)
  }

  /** Every resource that the constraint names. */
  #named(element: Element): readonly Mention[] {
    const { attributes } = element
    const pattern = attributes["rsc-pattern"]
    const matches = matcherOf(pattern ?? "")
    const matched = (pattern === undefined ? [] : this.#cib.section("resources"))
      .filter(({ tag, attributes: { id = "" } }) => tag !== "template" && (matches?.(id) ?? true))
      .map((resource) => resource.attributes.id)
    const ids = [attributes.rsc, attributes["with-rsc"], attributes.first, attributes.then, ...matched]
    const named = [
      ...ids.flatMap((id) => this.#mentions(element, id, attributes.role, undefined)),
      ...childrenOf(element, "resource_set").flatMap((set) => this.#ofSet(set)),
    ]
    const all = named.flatMap(({ members }) => members)
    if (matches === undefined)
      this.#cib.ledger.refuse(element, "this pattern could match any resource; name the resources", all)
    return named
  }

  #mentions(at: Element, id?: string, role?: string, action?: string): readonly Mention[] {
    if (id === undefined) return []
    const cib = this.#cib
    const named = cib.find(id)
    const elements = named?.tag === "tag" ? named.children.map((ref) => cib.find(ref.attributes.id)) : [named]
    return elements.flatMap((element) => {
      const known =
        element && (this.#resources.members.get(element) ?? (element.tag === "template" ? [] : undefined))
      if (known === undefined) return cib.fail(at, "names a resource that does not exist")
      cib.spend(1 + known.length, at)
      const members = known.filter(isServiceResource)
      const resources = element?.tag === "template" ? members.map((each) => [each]) : [members]
      return resources.filter(({ length }) => length > 0).map((each) => ({ members: each, role, action }))
    })
  }

  #ofSet(set: Element): readonly Mention[] {
    const { role, action } = set.attributes
    return set.children.flatMap((ref) => this.#mentions(ref, ref.attributes.id, role, action))
  }

  #pairs(at: Element, left: readonly Mention[], right: readonly Mention[]): (readonly [Mention, Mention])[] {
    const size = (side: readonly Mention[]) => side.reduce((sum, { members }) => sum + members.length, 0)
    this.#cib.spend(size(left) * size(right), at)
    return left.flatMap((one) => right.map((other) => [one, other] as const))
  }

  #relate(kind: Relation["kind"], element: Element, dependent: Mention, on: Mention): void {
    const influences = kind === "together" && (truthOf(element.attributes.influence) ?? isCritical(dependent))
    // The later members of a group have influence only through its first one.
    for (const [index, each] of dependent.members.entries())
      for (const other of on.members)
        if (each !== other)
          this.relations.push({
            kind,
            element,
            dependent: each,
            on: other,
            hasInfluence: influences && index === 0,
          })
  }

  #colocation(element: Element, sets: readonly Element[]): void {
    const { attributes: given } = element
    const side = (key: string) => this.#mentions(element, given[key], given[`${key}-role`])
    const colocate = (pairs: readonly (readonly [Mention, Mention])[], score = given.score): void => {
      for (const [dependent, on] of pairs) this.#colocate(element, dependent, on, scoreOf(score ?? "0"))
    }
    colocate(this.#pairs(element, side("rsc"), side("with-rsc")))
    let previous: readonly Mention[] = []
    for (const set of sets) {
      const { score = given.score, sequential, ordering } = set.attributes
      const listed = ordering === "listed" ? this.#ofSet(set).toReversed() : this.#ofSet(set)
      const isChain = truthOf(sequential) !== false
      const isApart = (text: string | undefined): boolean => (scoreOf(text) ?? 0) < 0
      if (isChain)
        for (const [index, each] of listed.entries())
          colocate(
            this.#pairs(set, [each], listed.slice(isApart(score) ? 0 : Math.max(index - 1, 0), index)),
            score,
          )
      // A set depends on the next one. Of a chain, only one end is tied to the neighbouring set.
      const usesEnds = isChain && !isApart(given.score)
      colocate(this.#pairs(set, previous, usesEnds ? listed.slice(-1) : listed))
      previous = usesEnds ? listed.slice(0, 1) : listed
    }
  }

  #colocate(element: Element, dependent: Mention, on: Mention, score: number | undefined): void {
    const { ledger } = this.#cib
    const refuse = (reason: string): void => ledger.refuse(element, reason, dependent.members)
    const own = placeOf(dependent)
    const meansPrimary =
      own === "one" && score === infinity && on.members[0]?.type === "drbd" && roleOf(on.role) === "started"
    if (meansPrimary)
      ledger.note(
        element,
        "changed",
        "runs with DRBD's primary, although it names no role",
        dependent.members,
      )
    const other = meansPrimary ? "one" : placeOf(on)
    if (score === undefined) refuse("expected a number or INFINITY as the score")
    else if (Math.abs(score) < infinity)
      ledger.note(element, "lost", "only a preference; each service is placed by its own `nodes`")
    else if ((element.attributes["node-attribute"] ?? "#uname") !== "#uname")
      refuse("nodes have no attributes")
    else if (own === undefined || other === undefined)
      refuse("of a promotable clone, only the promoted instance can be named")
    else if (score < 0 && (own === "all" || other === "all"))
      refuse("a clone cannot be kept apart from a service")
    else if (score < 0) this.#relate("apart", element, dependent, on)
    else if (own === other) this.#relate("together", element, dependent, on)
    else if (own === "one") this.#relate("only_with", element, dependent, on)
    else refuse("a clone runs on all its nodes, and cannot follow another resource")
  }

  #order(element: Element, sets: readonly Element[]): void {
    const { attributes: given } = element
    const firstAction = given["first-action"]
    const first = this.#mentions(element, given.first, undefined, firstAction)
    const then = this.#mentions(element, given.then, undefined, given["then-action"] ?? firstAction)
    const kindOf = ({ kind, score }: Element["attributes"]): string | undefined =>
      kind ?? (score === undefined ? undefined : scoreOf(score) === 0 ? "Optional" : "Mandatory")
    const order = (
      pairs: readonly (readonly [Mention, Mention])[],
      needsAll?: string,
      kind = kindOf(given),
    ) => {
      for (const [earlier, later] of pairs)
        this.#sequence(element, earlier, later, kind ?? "Mandatory", truthOf(needsAll) !== false)
    }
    order(this.#pairs(element, first, then), given["require-all"])
    let previous: readonly Mention[] = []
    let needsAll: string | undefined
    for (const set of sets) {
      const listed = this.#ofSet(set)
      if (truthOf(set.attributes.sequential) !== false)
        for (const [index, each] of listed.entries())
          order(
            this.#pairs(set, [each], listed.slice(index + 1, index + 2)),
            undefined,
            kindOf(set.attributes),
          )
      order(this.#pairs(set, previous, listed), needsAll)
      previous = listed
      needsAll = set.attributes["require-all"]
    }
  }

  #sequence(element: Element, earlier: Mention, later: Mention, kind: string, needsAll: boolean): void {
    const { ledger } = this.#cib
    const both = (pattern: RegExp) => [earlier, later].every(({ action = "start" }) => pattern.test(action))
    const isUp = both(/^(start|promote)$/)
    const isDown = both(/^(stop|demote)$/)
    const relation = kind === "Optional" ? "preferably-after" : "after"
    const isOneWay = truthOf(element.attributes.symmetrical) === false
    const isPrimaryFirst = earlier.members.every(({ form, type }) => form === "promotable" && type !== "drbd")
    if (isOneWay && isUp) {
      const reason = "also applies to stops, in reverse"
      ledger.note(
        element,
        "changed",
        isPrimaryFirst ? withoutReview("the primary starts first") : reason,
        later.members,
      )
    }
    if (isOneWay && isDown && isPrimaryFirst && later.members.every(isAddress))
      ledger.note(element, "lost", notNeeded("a database stops before the addresses of its service"))
    else if (isOneWay && isDown) ledger.note(element, "lost", "stops are in the reverse order of starts")
    else if (isUp && earlier.members.every(isAddress) && later.members[0]?.form === "clone")
      ledger.note(element, "lost", "a clone does not wait for an address, and does not restart when it moves")
    else if (kind === "Serialize")
      ledger.note(element, "lost", "different services may start at the same time")
    else if (isUp && needsAll) this.#relate(relation, element, later, earlier)
    else if (isDown && needsAll) this.#relate(relation, element, earlier, later)
    else if (kind === "Optional") ledger.note(element, "lost", "an optional order that has no counterpart")
    else if (needsAll) ledger.refuse(element, "a start cannot be ordered against a stop", later.members)
    else ledger.refuse(element, "a service waits for all of `after`, and not for one of them", later.members)
  }

  #location(element: Element, named: readonly Mention[]): void {
    const { ledger } = this.#cib
    const { id = "", node, score } = element.attributes
    ledger.noteAttribute(element, "resource-discovery", "lost", notNeeded("only a service's nodes probe it"))
    const rules = childrenOf(element, "rule").map((rule) => this.#cib.resolve(rule))
    for (const { members, role } of named) {
      const refuse = (reason: string): void => ledger.refuse(element, reason, members)
      const add = (effect: Pick<Location, "scores" | "check"> | string, ofRule?: string): void => {
        const wanted = members[0]?.form === "promotable" ? roleOf(ofRule ?? role) : "started"
        if (typeof effect === "string") refuse(effect)
        else if (wanted !== "started" && wanted !== "promoted") refuse("only the primary can be placed")
        else if (wanted === "promoted" && [...effect.scores.values()].some((each) => each < 0))
          refuse("every node that has a replica may become the primary")
        else this.locations.push({ element, members, ...effect })
      }
      if (id.startsWith("drbd-fence-by-handler")) {
        refuse("DRBD has marked a node's data as outdated; let it resync, then save the CIB again")
        continue
      }
      for (const rule of rules) add(this.#effectOf(rule), rule.attributes.role)
      if (rules.length > 0) continue
      const known = this.#nodes.find(({ uname }) => uname.toLowerCase() === node?.toLowerCase())
      const points = scoreOf(score)
      if (points === undefined) refuse("expected a number or INFINITY as the score")
      else if (known === undefined) ledger.note(element, "lost", "names a node that is not in the cluster")
      else add({ scores: new Map([[known.name, points]]) })
    }
  }

  /** A text is the reason for a refusal. */
  #effectOf(rule: Element): Pick<Location, "scores" | "check"> | string {
    const condition = requirementOfRule(this.#cib, rule)
    const score = scoreOf(rule.attributes.score)
    if (condition?.attribute === "#uname" && score !== undefined) {
      const nodes = this.#nodes.filter(({ uname }) => condition.holds(uname))
      return { scores: new Map(nodes.map(({ name }) => [name, score])) }
    }
    this.#cib.spend(this.#sensors.length, rule)
    const [sensor, second] = this.#sensors.filter((each) => attributeOf(each) === condition?.attribute)
    const check =
      condition && sensor && second === undefined ? checkUseOf(rule, condition, sensor) : undefined
    if (check !== undefined) return { scores: new Map(), check }
    return "a rule can only test node names, or whether one ping or ethmonitor clone succeeds"
  }
}

/** A group has a value of its own, which its members may override for themselves. */
function isCritical({ members }: Mention): boolean {
  const setting = members
    .flatMap(({ meta }) => meta.get("critical") ?? [])
    .find(({ element }) => members.length === 1 || element.parent?.parent?.tag !== "primitive")
  return truthOf(setting?.value) !== false
}

/** On how many nodes the role runs. Undefined for a promotable clone in another role than promoted. */
function placeOf({ members, role }: Mention): "one" | "all" | undefined {
  const form = members[0]?.form
  if (form === "promotable") return roleOf(role) === "promoted" ? "one" : undefined
  return form === "clone" ? "all" : "one"
}
