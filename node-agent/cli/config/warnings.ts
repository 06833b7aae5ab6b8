/**
 * Warnings about a usable configuration that probably does not do what was intended. They do not change the
 * exit status of `config check`.
 */

import { canonicalJson } from "../../../protocol/canonical.ts"
import { hazardWarnings } from "../../../protocol/configuration/checks/hazards.ts"
import type {
  CloneConfig,
  ClusterConfig,
  FenceDevice,
  ResourceConfig,
  ServiceConfig,
} from "../../../protocol/configuration/cluster.ts"
import { gatedOf, withPointers } from "../../../protocol/configuration/kind.ts"
import { secretFields } from "../../../protocol/configuration/registration.ts"
import { appliesTo, serviceOn } from "../../../protocol/configuration/scope.ts"
import type { Storage } from "../../../protocol/configuration/storage.ts"
import { shortLeaseWarning } from "../../../protocol/proof-sheet/lease-advice.ts"
import { checksOf } from "../../core/service/checks/runs.ts"
import type { Line } from "../../host/output.ts"
import { kindOf, kinds } from "../../resources/kinds.ts"
import { collidingInstances } from "../../resources/ocf/instances.ts"
import { looksSecret } from "../import/secrets.ts"
import { siteLossWarnings } from "./site-loss.ts"
import { overriddenMetro } from "./wan-profile.ts"

export function warningsOf(config: ClusterConfig): readonly string[] {
  const { services, clones = [], fences = [] } = config
  return [
    ...hazardWarnings(config, kinds),
    ...[shortLeaseWarning(config) ?? []].flat(),
    ...saltWarnings(config),
    ...collidingInstances(config),
    ...overriddenMetro(config),
    ...services.flatMap((service) =>
      [
        ...unfencedData(service),
        ...unfencedClients(service, config),
        ...siteLossWarnings(config, service),
        ...cancelledCommits(service),
        ...partialPointers(service, config),
        ...ownWarnings(service, config),
      ].map((text) => `service ${service.name}: ${text}`),
    ),
    ...[...services, ...clones].flatMap((service) => unusedResources(service, config)),
    ...clones.flatMap((clone) => clonedDisks(clone).map((text) => `service ${clone.name}: ${text}`)),
    ...(config.checks ?? [])
      .filter(
        ({ name, isWatched }) => !isWatched && !services.some((service) => checksOf(service).includes(name)),
      )
      .map(
        ({ name }) =>
          `check ${name}: no service names it in prefer or require, so it never runs. To run it on its own, add watch = true`,
      ),
    ...fences.flatMap((device) =>
      [...falseConfirmations(device), ...sharedPlugs(device, config), ...copiedDevices(device, config)].map(
        (text) => `fence device ${device.name}: ${text}`,
      ),
    ),
  ]
}

/** Not an error, so that a site can be taken out of a service's `nodes` for a while. */
function unusedResources(
  { name, nodes, resources, pointers = [] }: CloneConfig & Pick<ServiceConfig, "pointers">,
  config: ClusterConfig,
): readonly string[] {
  const able = config.nodes.filter(({ id }) => nodes.includes(id))
  return [...resources, ...pointers]
    .filter((resource) => !able.some((node) => appliesTo(resource, node)))
    .map(
      (resource) =>
        `service ${name}: resource ${resource.name} is never used, because its ${resource.sites ? "sites" : "nodes"} include no node of the service`,
    )
}

function clonedDisks({ resources }: CloneConfig): readonly string[] {
  const names = resources
    .filter((resource) => storageOf(resource) === "exclusive-disk")
    .map(({ name }) => name)
  if (names.length === 0) return []
  return [
    `clone = true starts ${names.join(", ")} on all nodes at once, without fencing. This destroys the data on a shared disk, unless it has a cluster file system`,
  ]
}

function falseConfirmations({ agent, parameters }: FenceDevice): readonly string[] {
  if (agent === "fence_dummy")
    return ["fence_dummy powers nothing off, so it reports success while the node is still running"]
  if (!/^(1|yes|on|true)$/i.test(parameters.missing_as_off ?? "")) return []
  return ["with missing_as_off, a misspelled or renamed plug reports a node as off while it is still running"]
}

/** Not an error, because guests of one host share their power, and each node may have other secrets. */
function sharedPlugs({ nodes, parameters }: FenceDevice, config: ClusterConfig): readonly string[] {
  const plugOf = new Map(nodes.map(({ node, plug }) => [node, plug ?? parameters.plug ?? parameters.port]))
  return [...new Set(plugOf.values())].flatMap((plug) => {
    const names = config.nodes
      .filter(({ id }) => plugOf.has(id) && plugOf.get(id) === plug)
      .map(({ name }) => name)
    if (names.length < 2) return []
    if (plug === undefined)
      return [
        `${names.join(", ")} have no plug, so the device must know them by these names. A fence agent for a single machine's BMC knows no names, and is not used. Give each node its own entry in plugs, or its own device`,
      ]
    return [
      `${names.join(", ")} have the same plug "${plug}", so the device cannot tell them apart. It may power off the wrong one and report success while the node is still running. Give each node its own entry in plugs, or its own device`,
    ]
  })
}

/** Finds a table that was copied from an earlier one without changing its address or plug. */
function copiedDevices(device: FenceDevice, config: ClusterConfig): readonly string[] {
  const { fences = [] } = config
  const earlier = fences.slice(0, fences.indexOf(device)).flatMap((each) => targetsOf(each, config))
  return targetsOf(device, config).flatMap(({ node, machine }) => {
    const other = earlier.find((each) => each.machine === machine && each.node !== node)
    if (other === undefined) return []
    return [
      `it powers off the same machine for ${node} as ${other.device} does for ${other.node}, so it may report success while the node is still running. Check its parameters and plugs`,
    ]
  })
}

/** `machine` holds everything that selects the target. Sites may reuse the same private addresses. */
function targetsOf(
  { name: device, agent, nodes, parameters, secretsFile }: FenceDevice,
  config: ClusterConfig,
): readonly { readonly device: string; readonly node: string; readonly machine: string }[] {
  const address = parameters.ip ?? parameters.ipaddr ?? secretsFile ?? ""
  return nodes.flatMap(({ node, plug = "" }) =>
    config.nodes
      .filter(({ id }) => id === node)
      .map(({ name, site }) => ({
        device,
        node: name,
        machine: canonicalJson([site, agent, address, parameters, plug]),
      })),
  )
}

/** The gate blocks the traffic of a lost node's addresses and ports, but not its writes to a disk. */
function unfencedData({ proof, replicas, resources }: ServiceConfig): readonly string[] {
  // Each node has its own copy of replicated data. A replicated disk also covers the other resources' data.
  const [first] = resources
  const isDisk = first !== undefined && kindOf(first).replicas?.isDisk(first)
  const shared = replicas !== true ? resources : isDisk ? [] : resources.slice(1)
  const names = shared.filter((resource) => storageOf(resource) !== "none").map(({ name }) => name)
  if (proof.kind !== "gate" || names.length === 0) return []
  return [
    `proof = "gate" only blocks the virtual IPs and ports of a lost node. That node may still write the data of ${names.join(", ")} while another node uses it. If the nodes share this data, set proof = "watchdog", or "operator" with a fence device`,
  ]
}

/** A load balancer needs several failed checks to drop a node, and some use all nodes if none is healthy. */
function unfencedClients(service: ServiceConfig, config: ClusterConfig): readonly string[] {
  const { healthPort, proof } = service
  if (healthPort === undefined || proof.kind === "self-lease") return []
  const nodes = config.nodes.filter(({ id }) => service.nodes.includes(id))
  if (nodes.every((node) => gatedOf(serviceOn(service, [node]), kinds).length > 0)) return []
  return [
    `health_port is not fencing: a load balancer keeps sending clients to the old owner until its checks have failed. Add a resource of kind "port" for the port that clients use`,
  ]
}

/** PostgreSQL has no setting that prevents this. */
function cancelledCommits({ alone }: ServiceConfig): readonly string[] {
  const text = `even with alone = "wait", a commit whose wait a client cancels succeeds with only a warning, and may be on one node only`
  return alone === "wait" ? [text] : []
}

/** Pointers with the same identity, such as a DNS name, take turns. Those without one may all do so. */
function partialPointers({ nodes, pointers = [] }: ServiceConfig, config: ClusterConfig): readonly string[] {
  const able = config.nodes.filter(({ id }) => nodes.includes(id))
  const groups = Map.groupBy(pointers, (each) => kindOf(each).identities(each)[0]?.value)
  return [...groups.values()].flatMap((group) => {
    const without = able.filter((node) => !group.some((each) => appliesTo(each, node)))
    if (without.length === 0 || without.length === able.length) return []
    const namesOf = (all: readonly { readonly name: string }[]): string =>
      all.map(({ name }) => name).join(", ")
    return [
      `no pointer replaces ${namesOf(group)} on ${namesOf(without)}, so clients would not follow it there`,
    ]
  })
}

function ownWarnings(service: ServiceConfig, config: ClusterConfig): readonly string[] {
  const able = config.nodes.filter(({ id }) => service.nodes.includes(id))
  return withPointers(service).flatMap((resource) =>
    kindOf(resource).warnings(
      resource,
      able.filter((node) => appliesTo(resource, node)),
    ),
  )
}

function storageOf(resource: ResourceConfig): Storage {
  return kindOf(resource).storage(resource)
}

/** SPEC W27.3. */
function saltWarnings(config: ClusterConfig): readonly string[] {
  if (config.witness === undefined || config.salt !== undefined) return []
  const secret = secretFields(kinds)
  const hasPassword = (value: unknown, field: string): boolean => {
    if (typeof value !== "object" || value === null) return false
    if (secret.has(field) && Array.isArray(value)) return looksSecret(field, value.join(" "))
    return Object.entries(value).some(([name, each]) =>
      secret.has(field) ? looksSecret(name, String(each)) : hasPassword(each, name),
    )
  }
  if (!hasPassword(config, "")) return []
  return [
    "the file seems to contain a password, and the witness could test guesses against its checksum. " +
      'Add salt = "..." below version, with the output of `openssl rand -hex 16`',
  ]
}

export function newWarnings(from: ClusterConfig, to: ClusterConfig): readonly Line[] {
  const known = warningsOf(from)
  return warningsOf(to).flatMap((warning) => (known.includes(warning) ? [] : { warning }))
}
