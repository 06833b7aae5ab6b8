/**
 * Builds the services. A service enters the draft only whole, after all that it depends on, and only if the
 * draft still passes `config check` with it.
 */

import { bounds } from "../../../../protocol/configuration/bounds.ts"
import type { BlockDevices } from "../block-devices.ts"
import { type DraftService, Names, type Table, withoutReview } from "../draft.ts"
import { mainResource } from "../purpose.ts"
import { withinLimit } from "../validity.ts"
import { isAddress, isOcfAgent, questionsOf, resourceKeys } from "./agents.ts"
import type { Cib, Setting } from "./cib.ts"
import type { Constraints, Location, Relation } from "./constraints.ts"
import { stoppedAmong, withoutStoppedParts } from "./dependence.ts"
import { connectedSets } from "./grouping.ts"
import { type Arrangement, arrange } from "./importance.ts"
import { lossesOf } from "./losses.ts"
import { type Placement, placementOf, restartLimitOf, type SourceCluster } from "./placement.ts"
import { isGateEnough, storageQuestions } from "./proof.ts"
import type { Primitive } from "./resources.ts"
import { checkKeys } from "./rules.ts"
import type { Element } from "./xml.ts"

export interface Context extends SourceCluster {
  readonly constraints: Constraints
  readonly defaultTimeout: Setting | undefined
  /** The nodes that a fence device can power off. */
  readonly fenced: ReadonlySet<string>
  /** Undefined unless the import runs on a node. */
  readonly local: BlockDevices | undefined
  /** Returns the error of `config check` for a draft with these parts. */
  whyInvalid(parts: Parts): string | undefined
}

export interface Parts {
  readonly services: readonly DraftService[]
  readonly checks: readonly Table[]
}

/** The primitives of one service. */
interface Candidate extends Arrangement {
  readonly name: string
  /** Those in which a member is the dependent. */
  readonly relations: readonly Relation[]
  readonly locations: Location[]
}

export function buildServices(context: Context, primitives: readonly Primitive[]): Parts {
  const { relations: all } = context.constraints
  const stopped = stoppedAmong(primitives, all)
  const present = withoutStoppedParts(context.cib, primitives, all, stopped)
  const sets = connectedSets(present, all)
  const setOf = new Map(sets.flatMap((listed) => listed.map((member) => [member, listed] as const)))
  const relationsOf = Map.groupBy(all, ({ dependent }) => setOf.get(dependent))
  const crossing = all.filter(
    ({ dependent, on }) => setOf.has(dependent) && setOf.get(dependent) !== setOf.get(on),
  )
  const awaited = new Set(crossing.flatMap(({ kind, on }) => (kind === "after" ? on : [])))
  const names = new Names()
  const candidates = sets.map((listed): Candidate => {
    const relations = relationsOf.get(listed) ?? []
    const arrangement = arrange(
      context,
      listed,
      relations.filter(({ on }) => setOf.get(on) === listed),
      awaited,
    )
    return { name: names.take(nameOf(arrangement)), ...arrangement, relations, locations: [] }
  })
  const homes = new Map(candidates.flatMap((each) => each.members.map((member) => [member, each] as const)))
  for (const location of context.constraints.locations)
    for (const first of location.members.slice(0, 1)) homes.get(first)?.locations.push(location)
  const builder = new Builder(context, homes, stopped)
  for (const candidate of candidates) builder.admit(candidate)
  const services = candidates.flatMap((candidate) => {
    const service = builder.admitted.get(candidate)
    if (service === undefined) return []
    const apart = new Set<string>()
    for (const { kind, on } of candidate.relations) {
      const other = homes.get(on)
      if (kind !== "apart" || other === undefined) continue
      if (builder.admitted.has(other)) apart.add(other.name)
    }
    return { ...service, keys: { ...service.keys, anti_affinity: listOrNone(apart) } }
  })
  return { services, checks: builder.checksOf(services) }
}

/** The name of a group says more than that of a resource, unless the group has only helpers. */
function nameOf({ members, minors }: Arrangement): string {
  const main =
    mainResource(
      members.filter(({ type }) => type !== "drbd"),
      ({ type }) => type,
    ) ?? members[0]
  const group = main?.group ?? members.find((member) => member.group && !minors.has(member))?.group
  return group?.attributes.id ?? main?.id ?? ""
}

function listOrNone(names: Iterable<string>): readonly string[] | undefined {
  const list = [...new Set(names)]
  return list.length === 0 ? undefined : list
}

class Builder {
  readonly admitted = new Map<Candidate, DraftService>()
  readonly #context: Context
  readonly #homes: ReadonlyMap<Primitive, Candidate>
  readonly #stopped: ReadonlySet<Primitive>
  readonly #begun = new Set<Candidate>()
  readonly #checks = new Map<string, Table & { readonly name: string }>()
  readonly #checkNames = new Names()

  constructor(context: Context, homes: ReadonlyMap<Primitive, Candidate>, stopped: ReadonlySet<Primitive>) {
    this.#context = context
    this.#homes = homes
    this.#stopped = stopped
  }

  checksOf(services: readonly DraftService[]): readonly Table[] {
    const used = new Set(services.flatMap(({ keys }) => [keys.require, keys.prefer].flat()))
    return [...this.#checks.values()].filter(({ name }) => used.has(name))
  }

  admit(candidate: Candidate): void {
    if (this.#begun.has(candidate)) return
    this.#begun.add(candidate)
    const { cib, whyInvalid } = this.#context
    const { name, members, locations } = candidate
    const placement = placementOf(this.#context, candidate, locations, this.#stopped)
    const resources = resourcesOf(this.#context, candidate, placement)
    const keys: Table = {
      ...fencingKeys(this.#context, members, resources, placement),
      ...placement.keys,
      ...this.#relationKeys(candidate),
      ...this.#checkKeys(candidate),
    }
    const service = { name, keys, resources: withinLimit(resources) }
    noteMembers(cib, name, members, resources)
    const refuse = (reason: string): void => {
      const [first] = members
      if (first !== undefined && members.every(({ refusal }) => refusal === undefined))
        cib.ledger.refuse(first.group ?? first.element, `service ${name}: ${reason}`, members)
    }
    if (placement.nodes.length === 0) refuse("its location constraints leave no node")
    if (this.admitted.size === bounds.services) refuse(`a cluster has at most ${bounds.services} services`)
    const cause = (): string | undefined => members.find(({ refusal }) => refusal !== undefined)?.refusal
    const services = [...this.admitted.values(), service]
    const error =
      cause() === undefined ? whyInvalid({ services, checks: this.checksOf(services) }) : undefined
    if (error !== undefined) refuse(error)
    const refusal = cause()
    for (const member of members) member.refusal ??= refusal
    if (refusal !== undefined) return
    this.admitted.set(candidate, service)
    const questions = members.flatMap((member, index) => questionsOf(member, resources[index] ?? {}))
    const losses = lossesOf(service, members, this.#context.properties)
    const storage = storageQuestions(name, members, keys.proof, this.#context.local)
    for (const question of [...questions, ...storage, ...placement.questions, ...losses])
      cib.ledger.questions.add(question)
  }

  #relationKeys(candidate: Candidate): Table {
    const { ledger } = this.#context.cib
    const { name, members, relations } = candidate
    const awaited = { after: new Set<string>(), only_with: new Set<string>() }
    const awaiting: { element: Element; other: string }[] = []
    for (const { kind, element, dependent, on } of relations) {
      const other = this.#homes.get(on)
      if (kind === "together" && dependent.form === "clone")
        ledger.note(element, "changed", `one clone, ${name}`, members)
      else if (kind === "together")
        ledger.note(
          element,
          { kept: element.children.length > 0 ? "colocation-set" : "colocation" },
          `one service, ${name}`,
          members,
        )
      else if (other === candidate && kind === "apart")
        ledger.refuse(element, "other constraints put these resources into one service", members)
      else if (other === candidate || other === undefined) continue
      else if (kind === "apart")
        ledger.note(
          element,
          "changed",
          `\`anti_affinity\` of ${name}. If one node is left, the service that runs there stays; Pacemaker gave it to ${other.name}`,
          [dependent, on],
        )
      else if (kind === "preferably-after")
        ledger.note(element, "lost", "an order between services is mandatory")
      else if (dependent.form === "clone")
        ledger.refuse(element, "a clone cannot wait for another service", members)
      else {
        this.admit(other)
        // A service can wait only for the instance of a clone that is on its own node.
        if (this.admitted.has(other)) awaited[on.form === "clone" ? "only_with" : kind].add(other.name)
        else if (on.refusal === undefined)
          ledger.refuse(element, "the services would wait for each other", members)
        else dependent.refusal ??= on.refusal
        awaiting.push({ element, other: other.name })
      }
    }
    for (const { element, other } of awaiting) {
      const reason = awaited.only_with.has(other)
        ? `\`only_with\` and \`after\` of ${name}, which stops or moves as a whole if ${other} fails and is not restarted in place`
        : `\`after\` of ${name}, which keeps running when ${other} stops or restarts`
      ledger.note(element, "changed", reason, members)
    }
    // With `only_with` alone, the service would keep running when the clone runs nowhere (SPEC S30.1).
    return {
      after: listOrNone([...awaited.after, ...awaited.only_with]),
      only_with: listOrNone(awaited.only_with),
    }
  }

  #checkKeys({ name, members, locations }: Candidate): Table {
    const { cib } = this.#context
    const used = { require: new Set<string>(), prefer: new Set<string>() }
    for (const { element, check: use } of locations) {
      if (use === undefined) continue
      const { sensor, needsAll, key } = use
      const identity = `${needsAll} ${sensor.id}`
      const check = this.#checks.get(identity) ?? {
        name: this.#checkNames.take(sensor.clone?.attributes.id ?? sensor.id),
        ...checkKeys(cib, use),
      }
      this.#checks.set(identity, check)
      used[key].add(check.name)
      for (const part of [sensor.element, sensor.group, sensor.clone])
        if (part !== undefined)
          cib.ledger.note(part, "changed", `[[check]] ${check.name}`, [sensor, ...members])
      cib.ledger.note(element, "changed", `${key} = ${check.name} in service ${name}`, members)
      if (members[0]?.form === "clone")
        cib.ledger.refuse(element, "a clone cannot depend on a check", members)
      for (const member of members) member.refusal ??= sensor.refusal
    }
    return {
      require: listOrNone(used.require),
      prefer: listOrNone([...used.prefer].filter((check) => !used.require.has(check))),
    }
  }
}

function resourcesOf(
  { cib, defaultTimeout }: Context,
  { members, minors }: Arrangement,
  { scopes }: Placement,
): readonly Table[] {
  const taken = new Names()
  const names = new Map(members.map((member) => [member, taken.take(member.id)]))
  return members.map((member) => {
    const { kind, ...keys } = resourceKeys(cib, member, defaultTimeout)
    const { importance, needs = [] } = minors.get(member) ?? {}
    return {
      kind,
      name: names.get(member),
      ...keys,
      restart_limit: restartLimitOf(member, members),
      nodes: scopes?.get(member),
      importance,
      needs: listOrNone(needs.flatMap((needed) => names.get(needed) ?? [])),
    }
  })
}

const cloneRestart =
  "with a `restart_limit`, its dependents keep running during a restart, and move at its third failure in five minutes"

const cloneDifferences = {
  single: "one instance, because it follows a resource that runs on one node",
  clone: "clone = true, which also runs without quorum",
  promotable: "replicas = true; the cluster promotes a replica that is in sync, and ignores promotion scores",
}

function noteMembers(
  { ledger }: Cib,
  name: string,
  members: readonly Primitive[],
  resources: readonly Table[],
): void {
  for (const [index, member] of members.entries()) {
    const { element, group, clone, form, standard } = member
    const { kind, importance } = resources[index] ?? {}
    const text = `kind = "${kind}"${importance ? `, importance = "${importance}"` : ""} in service ${name}`
    const program = isOcfAgent(member) ? "ocf" : "systemd"
    if (form === "clone") ledger.note(element, "changed", withoutReview(`${text}; ${cloneRestart}`), [member])
    else if (form === "single" && importance === undefined && members[0]?.form === "promotable")
      ledger.note(element, "changed", withoutReview(`${text}; its restart also restarts the primary`), [
        member,
      ])
    else if (form === "promotable" || /^(lsb|service)$/.test(standard))
      ledger.note(element, "changed", withoutReview(text), [member])
    else ledger.note(element, { kept: isAddress(member) ? "address" : program }, text, [member])
    if (group !== undefined && form === "clone")
      ledger.note(group, "changed", `clone ${name}, which keeps retrying a member that cannot start`, [
        member,
      ])
    else if (group !== undefined) ledger.note(group, { kept: "group" }, `service ${name}`, [member])
    if (clone !== undefined)
      ledger.note(clone, "changed", withoutReview(`service ${name}: ${cloneDifferences[form]}`), [member])
  }
}

function fencingKeys(
  { cib, fenced, local, whyInvalid }: Context,
  members: readonly Primitive[],
  resources: readonly Table[],
  { nodes, keys }: Placement,
): Table {
  const [first, ...others] = members
  if (first === undefined || first.form === "clone") return {}
  for (const other of others.filter(({ form }) => form === "promotable"))
    cib.ledger.refuse(
      other.element,
      `a service has one replicated resource, and this one has ${first.id}`,
      members,
    )
  const replicas = first.form === "promotable" ? true : undefined
  if (isGateEnough(members, resources, local)) {
    const gated = { replicas, proof: "gate" }
    const service = { name: "gated", keys: { ...keys, ...gated }, resources: withinLimit(resources) }
    // Beside DRBD there may be no virtual IP, or a guest or a DHCP server that the gate does not block.
    if (!replicas || whyInvalid({ services: [service], checks: [] }) === undefined) return gated
  }
  return { replicas, proof: nodes.every((node) => fenced.has(node)) ? "operator" : "watchdog" }
}
