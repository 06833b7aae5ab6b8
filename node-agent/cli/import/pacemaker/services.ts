/**
 * Builds the services. A service enters the draft only whole, after all that it depends on, and only if the
 * draft still passes `config check` with it.
 */
import { bounds } from "../../../../protocol/configuration/bounds.ts"
import { storageByName } from "../../../../protocol/configuration/storage.ts"
import { kinds } from "../../../resources/kinds.ts"
import { replicatedDisk } from "../../../resources/ocf/description.ts"
import { type DraftService, Names, type Table } from "../draft.ts"
import { agentOf, isOcfAgent, questionsOf, resourceKeys } from "./agents.ts"
import type { Cib, Setting } from "./cib.ts"
import type { Constraints, Location, Relation } from "./constraints.ts"
import { connectedSets, inStartOrder } from "./grouping.ts"
import { lossesOf } from "./losses.ts"
import { placementOf, restartLimitOf, type SourceCluster } from "./placement.ts"
import type { Primitive } from "./resources.ts"
import { checkKeys } from "./rules.ts"

export interface Context extends SourceCluster {
  readonly constraints: Constraints
  readonly defaultTimeout: Setting | undefined
  /** The nodes that a fence device can power off. */
  readonly fenced: ReadonlySet<string>
  /** Returns the error of `config check` for a draft with these parts. */
  whyInvalid(parts: Parts): string | undefined
}

export interface Parts {
  readonly services: readonly DraftService[]
  readonly checks: readonly Table[]
}

/** The primitives of one service. */
interface Candidate {
  readonly name: string
  readonly members: readonly Primitive[]
  /** Those in which a member is the dependent. */
  readonly relations: Relation[]
  readonly locations: Location[]
}

export function buildServices(context: Context, primitives: readonly Primitive[]): Parts {
  const { ledger } = context.cib
  const names = new Names()
  const candidates = connectedSets(primitives, context.constraints.relations).map(
    (members): Candidate => ({ name: names.take(nameOf(members)), members, relations: [], locations: [] }),
  )
  const homes = new Map(candidates.flatMap((each) => each.members.map((member) => [member, each] as const)))
  for (const relation of context.constraints.relations)
    homes.get(relation.dependent)?.relations.push(relation)
  for (const location of context.constraints.locations)
    for (const first of location.members.slice(0, 1)) homes.get(first)?.locations.push(location)
  const builder = new Builder(context, homes)
  for (const candidate of candidates) builder.admit(candidate)
  const services = candidates.flatMap((candidate) => {
    const service = builder.admitted.get(candidate)
    if (service === undefined) return []
    const apart = new Set<string>()
    for (const { kind, element, on } of candidate.relations) {
      const other = homes.get(on)
      if (kind !== "apart" || other === undefined) continue
      ledger.note(element, "kept", `\`anti_affinity\` of ${candidate.name}`, [on])
      if (builder.admitted.has(other)) apart.add(other.name)
    }
    return { ...service, keys: { ...service.keys, anti_affinity: listOrNone(apart) } }
  })
  return { services, checks: builder.checksOf(services) }
}

/** The first group, or else the last program, says best what the service is for. */
function nameOf(members: readonly Primitive[]): string {
  const program = members.findLast(({ type }) => !/^IP(addr2?|v6addr)$/.test(type))
  return members.find(({ group }) => group)?.group?.attributes.id ?? (program ?? members[0])?.id ?? ""
}

function listOrNone(names: Iterable<string>): readonly string[] | undefined {
  const list = [...new Set(names)]
  return list.length === 0 ? undefined : list
}

class Builder {
  readonly admitted = new Map<Candidate, DraftService>()
  readonly #context: Context
  readonly #homes: ReadonlyMap<Primitive, Candidate>
  readonly #begun = new Set<Candidate>()
  readonly #checks = new Map<string, Table & { readonly name: string }>()
  readonly #checkNames = new Names()

  constructor(context: Context, homes: ReadonlyMap<Primitive, Candidate>) {
    this.#context = context
    this.#homes = homes
  }

  checksOf(services: readonly DraftService[]): readonly Table[] {
    const used = new Set(services.flatMap(({ keys }) => [keys.require, keys.prefer].flat()))
    return [...this.#checks.values()].filter(({ name }) => used.has(name))
  }

  admit(candidate: Candidate): void {
    if (this.#begun.has(candidate)) return
    this.#begun.add(candidate)
    const { cib, defaultTimeout, whyInvalid } = this.#context
    const { name, relations, locations } = candidate
    const inner = relations.filter(({ on }) => this.#homes.get(on) === candidate)
    const members = inStartOrder(cib, candidate.members, inner)
    const names = new Names()
    const resources = members.map((member) => {
      const { kind, ...keys } = resourceKeys(cib, member, defaultTimeout)
      return { kind, name: names.take(member.id), ...keys, restart_limit: restartLimitOf(member, members) }
    })
    const placement = placementOf(this.#context, members, locations)
    const fencing = fencingKeys(this.#context, members, resources, placement.nodes)
    const keys = {
      ...fencing,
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
    for (const question of [...questions, ...placement.questions, ...losses])
      cib.ledger.questions.add(question)
  }

  #relationKeys(candidate: Candidate): Table {
    const { ledger } = this.#context.cib
    const { name, members, relations } = candidate
    const awaited = { after: new Set<string>(), only_with: new Set<string>() }
    for (const { kind, element, dependent, on } of relations) {
      const other = this.#homes.get(on)
      if (kind === "together")
        ledger.note(element, "changed", `one service, ${name}, which fails over as a whole`, members)
      else if (other === candidate && kind === "apart")
        ledger.refuse(element, "other constraints put these resources into one service", members)
      else if (other === candidate || other === undefined) continue
      else if (kind === "apart") ledger.note(element, "kept", `\`anti_affinity\` of ${name}`, [dependent, on])
      else if (kind === "preferably-after")
        ledger.note(element, "lost", "an order between services is mandatory")
      else if (dependent.form === "clone")
        ledger.refuse(element, "a clone cannot wait for another service", members)
      else {
        this.admit(other)
        if (this.admitted.has(other)) awaited[kind].add(other.name)
        else if (on.refusal === undefined)
          ledger.refuse(element, "the services would wait for each other", members)
        else dependent.refusal ??= on.refusal
        const difference = kind === "after" ? `, without a restart when ${other.name} restarts` : ""
        ledger.note(element, "changed", `\`${kind}\` of ${name}${difference}`, members)
      }
    }
    return { after: listOrNone(awaited.after), only_with: listOrNone(awaited.only_with) }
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

function noteMembers(
  cib: Cib,
  name: string,
  members: readonly Primitive[],
  resources: readonly Table[],
): void {
  for (const [index, member] of members.entries()) {
    const { element, group, clone, form } = member
    cib.ledger.note(element, "kept", `kind = "${resources[index]?.kind}" in service ${name}`, [member])
    if (group !== undefined) cib.ledger.note(group, "kept", `service ${name}`, [member])
    const key = form === "clone" ? "clone" : "replicas"
    if (clone !== undefined) cib.ledger.note(clone, "kept", `${key} = true in service ${name}`, [member])
  }
}

/** The gate is chosen only where it stops everything that the service does, or DRBD stops the writes. */
function fencingKeys(
  { cib, fenced }: Context,
  members: readonly Primitive[],
  resources: readonly Table[],
  nodes: readonly string[],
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
  const isOnDrbd = replicas && agentOf(first) === replicatedDisk
  const reason =
    "its storage may not be on the DRBD device, and a service with DRBD can fence no other storage"
  if (isOnDrbd)
    for (const other of others.filter(mayUseOtherStorage)) cib.ledger.refuse(other.element, reason, members)
  const gated = Object.entries(kinds).flatMap(([name, { endsWith }]) => (endsWith === "gate" ? name : []))
  if (isOnDrbd || resources.every(({ kind }) => gated.includes(String(kind))))
    return { replicas, proof: "gate" }
  return { replicas, proof: nodes.every((node) => fenced.has(node)) ? "operator" : "watchdog" }
}

function mayUseOtherStorage(primitive: Primitive): boolean {
  const { type, parameters } = primitive
  if (!isOcfAgent(primitive)) return storageByName(type) === "exclusive-disk"
  if (type !== "Filesystem")
    return type === "iscsi" || (type !== "VirtualDomain" && storageByName(type) === "exclusive-disk")
  const isBind = parameters.get("options")?.value.split(",").includes("bind")
  return !isBind && !parameters.get("device")?.value.startsWith("/dev/drbd")
}

/** If there are too many resources, neighbouring virtual IPs of one interface become one resource. */
function withinLimit(resources: readonly Table[]): readonly Table[] {
  if (resources.length <= bounds.resources) return resources
  const merged: Table[] = []
  for (const resource of resources) {
    const last = merged.at(-1)
    if (
      last === undefined ||
      !("address" in last && "address" in resource) ||
      last.device !== resource.device
    )
      merged.push(resource)
    else {
      const addresses = [last.addresses ?? last.address, resource.address].flat()
      merged[merged.length - 1] = { ...last, address: undefined, addresses }
    }
  }
  return merged
}
