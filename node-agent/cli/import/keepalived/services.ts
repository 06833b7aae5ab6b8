/** Joins the roles that the nodes have in one virtual router to a service. */
import { bounds } from "../../../../protocol/configuration/bounds.ts"
import { type DraftService, Names, type Table, withoutReview } from "../draft.ts"
import { type Checks, checksOf } from "./checks.ts"
import type { Role } from "./node-file.ts"
import { identityOf } from "./resources.ts"
import { named, setting } from "./syntax.ts"
import { effectivePriority } from "./weights.ts"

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
    const devices = new Map<string, string | undefined>()
    const addresses = role.addresses.filter((address) => {
      const host = identityOf(address)
      if (!devices.has(host)) devices.set(host, address.device)
      const isOwn = devices.get(host) === address.device && (known.get(host) ?? service) === service
      if (!isOwn)
        role.notes.refuse(
          address.statement,
          "another interface or instance has this address, or the nodes' sync groups differ",
        )
      return isOwn
    })
    service.push({ ...role, addresses })
    for (const mark of marks) if (!known.has(mark)) known.set(mark, service)
  }
  return services
}

/** Nodes `withoutFile` come last, and are taken to be like the first. Verdicts go to the roles' notes. */
export function serviceOf(
  name: string,
  given: readonly Role[],
  withoutFile: readonly string[],
  checks: Checks,
): DraftService {
  const roles = given.toSorted((a, b) => effectivePriority(b) - effectivePriority(a))
  const nodes = [...roles.map(({ node }) => node), ...withoutFile]
  const failback = failbackOf(roles)
  const resources = resourcesOf(roles, withoutFile)
  const hasTie = new Set(roles.map((role) => effectivePriority(role))).size < roles.length
  const hasAddresses = roles.every(({ addresses }) => addresses.length > 0)
  const isGated = hasAddresses && roles.every(({ routes, commands }) => routes.length + commands.length === 0)
  for (const { block, instances, notes } of roles) {
    for (const each of new Set([block, ...instances])) notes.add(each, "kept", `service ${name}`)
    const order = `order of nodes: ${nodes.join(", ")}`
    for (const each of instances)
      if (hasTie)
        notes.add(
          setting(each, "priority"),
          "changed",
          withoutReview(`${order}; the order of the files breaks ties`),
        )
      else notes.add(setting(each, "priority"), "kept", order)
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
    ...checksOf(roles, nodes, checks),
  }
  const isEager = roles.some(({ tracks }) => tracks.some(({ keys }) => keys.fall === 1 && keys.rise === 1))
  if (isEager && failback === 1)
    questions.push(
      `${name} moves when a check fails once, and returns 1 s after it passes. If a check may flap, raise its fall and rise, or failback_after_s.`,
    )
  return { name, keys, resources: resources.slice(0, bounds.resources) }
}

/** Only the node with the highest priority can take the service back. */
function failbackOf(roles: readonly Role[]): number | undefined {
  const [first, second] = roles
  const isTie = first && second && effectivePriority(first) === effectivePriority(second)
  const delay = isTie ? undefined : first?.preemptDelay
  // The last node has no other to preempt.
  const isUniform = roles.slice(0, -1).every(({ preemptDelay }) => preemptDelay === delay)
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
      if (isSame && isUniform) notes.add(each, "kept", result)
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
  const resources = [...ipResources(roles, scopeOf), ...merged("routes"), ...merged("commands")]
  const idle = roles.filter(
    ({ addresses, routes, commands }) => addresses.length + routes.length + commands.length === 0,
  )
  // If any node of a service has a resource, each needs one (SPEC C23).
  if (resources.length > 0 && idle.length > 0) {
    const nodes = scopeOf(idle.map((role) => ({ role })))
    resources.push({ kind: "command", name: "nothing", start: ["/bin/true"], stop: ["/bin/true"], nodes })
  }
  return resources.map((each) => ({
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
    if (devices.size > 1)
      for (const { role, statement } of same) {
        const instance = statement.parent?.parent
        role.notes.add(
          instance && setting(instance, "interface"),
          "changed",
          withoutReview("the network decides"),
        )
      }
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
