/** Joins the roles that the nodes have in one virtual router to a service. */
import { bounds } from "../../../../protocol/configuration/bounds.ts"
import { type DraftService, Names, type Table } from "../draft.ts"
import type { Role } from "./node-file.ts"
import { identityOf } from "./resources.ts"
import { named, numberOf, setting } from "./syntax.ts"
import type { Track } from "./tracks.ts"

/** Nodes may name one virtual router differently, so its addresses identify it. Otherwise its ids do. */
export function matched(roles: readonly Role[]): readonly (readonly Role[])[] {
  const services: Role[][] = []
  const known = new Map<string, Role[]>()
  for (const role of roles) {
    const ids = role.instances.map((each) => setting(each, "virtual_router_id")?.values[0]).sort()
    const hosts = role.addresses.map(identityOf)
    const marks = [...hosts, `${role.name} ${ids}`, ...(hosts.length === 0 ? [`${ids}`] : [])]
    const same = marks
      .map((mark) => known.get(mark))
      .find((each) => each?.every(({ node }) => node !== role.node))
    const service = same ?? []
    if (same === undefined) services.push(service)
    service.push(role)
    const devices = new Map<string, string | undefined>()
    for (const address of role.addresses) {
      const host = identityOf(address)
      const statement = address.statement
      if (
        (devices.has(host) && devices.get(host) !== address.device) ||
        (known.get(host) ?? service) !== service
      )
        role.notes.refuse(
          statement,
          "another interface or instance has this address, or the nodes' sync groups differ",
        )
      devices.set(host, address.device)
    }
    for (const mark of marks) if (!known.has(mark)) known.set(mark, service)
  }
  return services
}

/** The checks of a draft. Services share a check that has the same name and keys. */
export class Checks {
  readonly #names = new Names()
  readonly #tables = new Map<string, Table>()

  nameOf({ name, run, keys }: Track): string {
    const identity = JSON.stringify([name, run, keys])
    const table = this.#tables.get(identity) ?? { name: this.#names.take(name), run, ...keys }
    this.#tables.set(identity, table)
    return String(table.name)
  }

  usedBy(services: readonly DraftService[]): readonly Table[] {
    const used = new Set(services.flatMap(({ keys }) => [keys.prefer, keys.require].flat()))
    return [...this.#tables.values()].filter(({ name }) => used.has(name))
  }
}

/** Nodes `withoutFile` come last, and are taken to be like the first. Verdicts go to the roles' notes. */
export function serviceOf(
  name: string,
  given: readonly Role[],
  withoutFile: readonly string[],
  checks: Checks,
): DraftService {
  const roles = given.toSorted((a, b) => b.priority - a.priority)
  const nodes = [...roles.map(({ node }) => node), ...withoutFile]
  const failback = failbackOf(roles)
  const resources = resourcesOf(roles, withoutFile)
  const hasAddresses = roles.every(({ addresses }) => addresses.length > 0)
  const isGated = hasAddresses && roles.every(({ routes, commands }) => routes.length + commands.length === 0)
  for (const { block, instances, notes } of roles) {
    for (const each of new Set([block, ...instances])) notes.add(each, "kept", `service ${name}`)
    for (const each of instances)
      notes.add(setting(each, "priority"), "kept", `order of nodes: ${nodes.join(", ")}`)
    if (resources.length > bounds.resources)
      notes.refuse(
        block,
        `needs ${resources.length} resources, but a service has at most ${bounds.resources}`,
      )
  }
  const { questions = [] } = roles[0]?.notes ?? {}
  if (nodes.length === 1) questions.push(`only ${nodes[0]} has ${name}, so it cannot fail over.`)
  if (
    new Set(roles.map(({ addresses }) => [...new Set(addresses.map(({ host }) => host))].sort().join()))
      .size > 1
  )
    questions.push(
      `the files give ${name} different addresses, so some disappear when it moves. If that is a mistake, correct the files and import again.`,
    )
  const keys = {
    nodes,
    proof: resources.length === 0 ? undefined : isGated ? "gate" : "watchdog",
    failback_after_s: failback,
    ...checksOf(roles, checks),
  }
  const isEager = roles.some(({ tracks }) => tracks.some(({ keys }) => keys.fall === 1 && keys.rise === 1))
  if (isEager && failback === 1)
    questions.push(
      `${name} moves when a check fails once, and returns 1 s after it passes. If a check may flap, raise its fall and rise, or failback_after_s.`,
    )
  return { name, keys, resources }
}

/** keepalived ignores `nopreempt` and `preempt_delay` in an instance that begins as master. */
function preemptDelay({ instances }: Role): number | undefined {
  const delays = instances.map((instance) => {
    if (setting(instance, "state")?.values[0] === "MASTER") return 0
    if (named(instance.children, "preempt", "nopreempt").at(-1)?.keyword === "nopreempt") return undefined
    const delay = setting(instance, "preempt_delay")
    return delay === undefined ? 0 : numberOf(delay, 0, bounds.placementSeconds)
  })
  return delays.includes(undefined) ? undefined : Math.max(...delays.map(Number))
}

/** Only the node with the highest priority can take the service back. */
function failbackOf(roles: readonly Role[]): number | undefined {
  const [first, second] = roles
  const delay = first === undefined || first.priority === second?.priority ? undefined : preemptDelay(first)
  const failback = delay === undefined ? undefined : Math.max(1, Math.ceil(delay))
  const result = failback === undefined ? "no failback" : `failback_after_s = ${failback}`
  for (const { instances, notes } of roles)
    for (const each of instances.flatMap(({ children }) =>
      named(children, "preempt", "nopreempt", "preempt_delay"),
    )) {
      const isSame =
        each.keyword === "preempt_delay"
          ? Number(each.values[0]) === failback
          : (each.keyword === "nopreempt") === (failback === undefined)
      if (isSame) notes.add(each, "kept", result)
      else
        notes.add(
          each,
          "changed",
          `${result}: the node with the highest priority decides, and state MASTER preempts at once`,
        )
    }
  return failback
}

/** A resource that only some files have is limited to their nodes. */
function resourcesOf(roles: readonly Role[], withoutFile: readonly string[]): readonly Table[] {
  const scopeOf = (having: readonly { readonly role: Role }[]): readonly string[] | undefined => {
    const some = roles.filter((each) => having.some(({ role }) => role === each))
    if (some.length === roles.length) return undefined
    return [...some.map(({ node }) => node), ...(some[0] === roles[0] ? withoutFile : [])]
  }
  const merged = (part: "routes" | "commands"): readonly Table[] => {
    const all = roles.flatMap((role) => role[part].map((resource) => ({ role, resource })))
    return [...Map.groupBy(all, ({ resource }) => JSON.stringify(resource)).values()].map((same) => ({
      ...same[0]?.resource,
      nodes: scopeOf(same),
    }))
  }
  const names = new Names()
  return [...ipResources(roles, scopeOf), ...merged("routes"), ...merged("commands")].map((each) => ({
    ...each,
    name: names.take(String(each.name)),
  }))
}

/** One resource for each interface. An address has one device on all nodes, or none. */
function ipResources(
  roles: readonly Role[],
  scopeOf: (having: readonly { readonly role: Role }[]) => readonly string[] | undefined,
): readonly Table[] {
  const all = roles.flatMap((role) => role.addresses.map((address) => ({ role, ...address })))
  const addresses = [...Map.groupBy(all, identityOf).values()].map((same) => {
    const text = `${same[0]?.host}/${same[0]?.prefix}`
    const devices = new Set(same.map(({ device }) => device))
    const device = devices.size === 1 ? same[0]?.device : undefined
    const place = device ?? "the interface whose network contains it"
    for (const { role, statement, prefix } of same)
      if (devices.size === 1 && prefix === same[0]?.prefix)
        role.notes.add(statement, "kept", `${text} on ${place}`)
      else role.notes.add(statement, "changed", `${text} on ${place}, because the files differ`)
    return { text, device, nodes: scopeOf(same) }
  })
  return [...Map.groupBy(addresses, ({ device, nodes }) => `${device} ${nodes}`).values()].flatMap((same) =>
    Array.from({ length: Math.ceil(same.length / bounds.addresses) }, (_, part) => {
      const texts = same.slice(part * bounds.addresses, (part + 1) * bounds.addresses).map(({ text }) => text)
      const { device, nodes } = same[0] ?? {}
      const keys = texts.length === 1 ? { address: texts[0] } : { addresses: texts }
      return { kind: "ip", name: device ?? "address", ...keys, device, nodes }
    }),
  )
}

/** A check is the same on all nodes. That of the first node counts. */
function checksOf(roles: readonly Role[], checks: Checks): Table {
  const all = roles.flatMap((role) => role.tracks.map((track) => ({ role, track })))
  const byRun = new Map(all.toReversed().map(({ track }) => [JSON.stringify(track.run), track.name]))
  const weights = new Map<string, number>()
  for (const same of Map.groupBy(all, ({ track }) => byRun.get(JSON.stringify(track.run))).values()) {
    const [first] = same
    if (first === undefined) continue
    const name = checks.nameOf(first.track)
    const weight = same.some(({ track }) => track.weight === 0) ? 0 : first.track.weight
    weights.set(name, weight)
    const missing = roles.filter((role) => !same.some((each) => each.role === role)).map(({ node }) => node)
    if (missing.length > 0)
      first.role.notes.questions.push(
        `check ${name} will also run on ${missing.join(", ")}, whose file does not have it. Make sure that it passes there.`,
      )
    for (const { role, track } of same) {
      const doubt =
        JSON.stringify(track.keys) !== JSON.stringify(first.track.keys)
          ? `with the settings of ${first.role.node}`
          : weight === 0
            ? track.weight === 0
              ? undefined
              : "because another line gives it no weight"
            : whyWeightless(roles, role, track)
      const result = `${weight === 0 ? "require" : "prefer"} ${name}`
      if (JSON.stringify(track.run) !== JSON.stringify(first.track.run))
        role.notes.refuse(
          track.statement,
          `runs another command on ${first.role.node}; put the difference into a script with one path on all nodes`,
        )
      else
        role.notes.add(
          track.statement,
          doubt === undefined ? "kept" : "changed",
          doubt === undefined ? result : `${result}, ${doubt}`,
        )
    }
  }
  const names = (isWanted: (weight: number) => boolean): readonly string[] | undefined => {
    const wanted = [...weights].filter(([, weight]) => isWanted(weight)).sort(([, a], [, b]) => b - a)
    return wanted.length === 0 ? undefined : wanted.map(([name]) => name)
  }
  return { prefer: names((weight) => weight > 0), require: names((weight) => weight === 0) }
}

/** Why a failure did not move the addresses under keepalived, although it will move the service. */
function whyWeightless(
  [first, second]: readonly Role[],
  role: Role,
  { statement, weight }: Track,
): string | undefined {
  if (first === undefined) return undefined
  const moves = "which now moves the service"
  if (
    statement.parent?.parent !== role.block &&
    setting(role.block, "sync_group_tracking_weight") === undefined
  )
    return `${moves}; keepalived ignores weights in the instances of a sync group`
  if (second === undefined) return undefined
  if (preemptDelay(second) === undefined) return `${moves}; with nopreempt, a weight moved nothing`
  const difference = first.priority - second.priority
  return weight > difference
    ? undefined
    : `${moves}; its weight of ${weight} alone was too small for priorities that differ by ${difference}`
}
