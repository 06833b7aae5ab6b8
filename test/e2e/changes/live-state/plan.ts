/** The configuration variants for the tests of live changes, and their text. */
import { dirname, join } from "node:path"
import type { ClusterLayout } from "../../../support/cluster/layout.ts"

export interface PlannedService {
  /** A program that acts by its lease file, a program behind a virtual IP, or a program on each node. */
  readonly kind: "job" | "address" | "clone"
  /** Its first node is a1 if it has that one. */
  readonly nodes: readonly string[]
  /** Another number gives it another resource and address. */
  readonly variant: number
  readonly stopSeconds?: number
}

export interface Plan {
  readonly services: Readonly<Record<string, PlannedService | undefined>>
  readonly hasSecondLink: boolean
  readonly hasDisk: boolean
  /** A third node, whose agent never runs. */
  readonly hasThirdNode: boolean
  /** Number of the device; 0 for none. */
  readonly watchdog: number
  readonly fence: number
}

export const emptyPlan: Plan = {
  services: {},
  ...{ hasSecondLink: false, hasDisk: false, hasThirdNode: false, watchdog: 0, fence: 0 },
}

/** Services that it does not name stay, and those that it names as `undefined` are removed. */
export type Change = Partial<Plan>

export function changed(plan: Plan, change: Change): Plan {
  return { ...plan, ...change, services: { ...plan.services, ...change.services } }
}

export function servicesOf({ services }: Plan): readonly (readonly [string, PlannedService])[] {
  return Object.entries(services).flatMap(([name, each]) =>
    each === undefined ? [] : [[name, each] as const],
  )
}

/** Each check of a resource or of a fence device adds a line to this file. */
export const checksFile = (nodeDirectory: string): string => join(nodeDirectory, "checks.log")

/** `generated` is the lab's file for a1 and a2. a1 has a majority on its own. */
export function tomlOf(plan: Plan, version: number, generated: string, layout: ClusterLayout): string {
  const { directory, nodes } = layout
  // It is below /dev, as the path of a watchdog has to be. There is no such file, so nothing can be reset.
  const watchdog = join(dirname(nodes[0]?.runtimeDirectory ?? ""), `dog${plan.watchdog}`)
  const linksOf = (host: number): string => {
    const networks = (plan.hasSecondLink ? [0, 1] : [0]).map((network) => `10.98.${network}.${host}:5405`)
    return `links = ${JSON.stringify([...networks, ...(plan.hasDisk ? [`disk:${directory}/disk`] : [])])}`
  }
  const own = (host: number): string =>
    [
      linksOf(host),
      ...(host === 1 ? ["votes = 3"] : []),
      ...(plan.watchdog === 0 ? [] : [`watchdog = { device = "${watchdog}", timeout_s = 30 }`]),
    ].join("\n")
  const base = nodes.reduce(
    (text, { link }, index) => text.replace(`links = ["${link}"]`, own(index + 1)),
    generated.replace("version = 1", `version = ${version}`),
  )
  const third = `[[node]]\nid = 13\nname = "a3"\nsite = "a"\n${linksOf(3)}\npublic_key = "${"A".repeat(43)}"\n`
  const fence = `[[fence]]\nname = "power"\nagent = "fence_dummy"\nnodes = ["a1", "a2"]\nplugs = { a1 = "1", a2 = "2" }\nparameters = { type = "fence${plan.fence}" }\nmonitor_interval_ms = 1000\n`
  return [
    base,
    ...(plan.hasThirdNode ? [third] : []),
    ...(plan.fence === 0 ? [] : [fence]),
    ...servicesOf(plan).map(([name, service]) => serviceTables(name, service, directory)),
  ].join("\n")
}

const proofs = {
  job: 'proof = "self-lease"\nself_lease_margin_ms = 50',
  address: 'proof = "gate"',
  clone: "clone = true",
}

function serviceTables(name: string, service: PlannedService, directory: string): string {
  const { kind, nodes, variant, stopSeconds = 0 } = service
  const node = `${directory}/$QUORUMBEAT_NODE`
  const flag = `${node}/${name}.runs`
  const script = (text: string): string => JSON.stringify(["/bin/sh", "-c", text])
  // A node remembers an address that has moved to other nodes (SPEC GB5), so each placement has its own.
  const base = nodes.length > 1 ? 100 : nodes[0] === "a1" ? 150 : 200
  const address = `10.98.1.${base + 10 * Number(name.at(-1)) + variant}/24`
  return [
    `[[service]]\nname = "${name}"\nnodes = ${JSON.stringify(nodes)}\n${proofs[kind]}`,
    ...(kind === "address" ? [`[[service.resource]]\nkind = "ip"\nname = "ip"\naddress = "${address}"`] : []),
    `[[service.resource]]\nkind = "command"\nname = "program${variant}"\nmonitor_interval_ms = 500`,
    `start = ${script(`touch ${flag}`)}`,
    `stop = ${script(`test ! -e ${flag} || sleep ${stopSeconds}; rm -f ${flag}`)}`,
    `stop_timeout_ms = ${(stopSeconds + 20) * 1000}`,
    `monitor = ${script(`test -e ${flag} || exit 7; echo ${name} ${variant} >> ${checksFile(node)}`)}\n`,
  ].join("\n")
}
