/**
 * Warnings about a usable configuration that probably does not do what was intended. They do not change the
 * exit status of `config check`.
 */
import { basename } from "node:path"
import { canonicalJson } from "../../../protocol/canonical.ts"
import { hazardWarnings } from "../../../protocol/configuration/checks/hazards.ts"
import {
  type CloneConfig,
  type ClusterConfig,
  type FenceDevice,
  type ResourceConfig,
  replicatedDisk,
  type ServiceConfig,
} from "../../../protocol/configuration/cluster.ts"
import { siteLossWarnings } from "./site-loss.ts"

export function warningsOf(config: ClusterConfig): readonly string[] {
  const { services, clones = [], fences = [] } = config
  return [
    ...hazardWarnings(config),
    ...services.flatMap((service) =>
      [...unfencedData(service), ...siteLossWarnings(config, service), ...overwrittenVariables(service)].map(
        (text) => `service ${service.name}: ${text}`,
      ),
    ),
    ...clones.flatMap((clone) => clonedDisks(clone).map((text) => `service ${clone.name}: ${text}`)),
    ...fences.flatMap((device) =>
      [...falseConfirmations(device), ...sharedPlugs(device, config), ...copiedDevices(device, config)].map(
        (text) => `fence device ${device.name}: ${text}`,
      ),
    ),
  ]
}

function clonedDisks({ resources }: CloneConfig): readonly string[] {
  const names = resources.filter(usesDiskAlone).map(({ name }) => name)
  if (names.length === 0) return []
  return [
    `clone = true starts ${names.join(", ")} on all nodes at once, without fencing. This destroys the data of a disk that they share, unless it has a cluster file system`,
  ]
}

/** File systems that several nodes may mount at once. */
const sharedFileSystems = /^(nfs4?|efs|cifs|smbfs|gfs2|ocfs2|glusterfs|ceph|lustre|tmpfs|overlay(fs)?|none)$/

function usesDiskAlone(resource: ResourceConfig): boolean {
  if (resource.kind === "ocf" && sharedFileSystems.test(resource.parameters.fstype ?? "")) return false
  return isNamed(resource, diskNames)
}

function falseConfirmations({ agent, parameters }: FenceDevice): readonly string[] {
  if (agent === "fence_dummy") return ["fence_dummy turns nothing off, so it confirms a node that still runs"]
  if (!/^(1|yes|on|true)$/i.test(parameters.missing_as_off ?? "")) return []
  return ["with missing_as_off, a misspelt or renamed plug confirms that a node is off while it runs"]
}

/** Not an error, because guests of one host share their power, and each node may have other secrets. */
function sharedPlugs({ nodes, parameters }: FenceDevice, config: ClusterConfig): readonly string[] {
  const plugOf = new Map(nodes.map(({ node, plug }) => [node, plug ?? parameters.plug ?? parameters.port]))
  return [...new Set(plugOf.values())].flatMap((plug) => {
    const names = config.nodes
      .filter(({ id }) => plugOf.has(id) && plugOf.get(id) === plug)
      .map(({ name }) => name)
    if (names.length < 2) return []
    return [
      `${names.join(", ")} have ${plug === undefined ? "no plug" : `the same plug "${plug}"`}, so the device cannot tell them apart. It may turn off the wrong one and confirm a node that still runs. Give each node its own entry in plugs, or its own device`,
    ]
  })
}

/** Finds a table that was copied from an earlier one without a change of its address or plug. */
function copiedDevices(device: FenceDevice, config: ClusterConfig): readonly string[] {
  const { fences = [] } = config
  const earlier = fences.slice(0, fences.indexOf(device)).flatMap((each) => targetsOf(each, config))
  return targetsOf(device, config).flatMap(({ node, machine }) => {
    const other = earlier.find((each) => each.machine === machine && each.node !== node)
    if (other === undefined) return []
    return [
      `it turns off the same machine for ${node} as ${other.device} does for ${other.node}, so it may confirm a node that still runs. Check its parameters and plugs`,
    ]
  })
}

/** `machine` is all that selects what is turned off. Sites may have the same private addresses. */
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

/** The gate ends the traffic of a lost node's address, but not its writes to a disk. */
function unfencedData({ proof, replicas, resources }: ServiceConfig): readonly string[] {
  // Each node has replicated data of its own. On a replicated disk, those of the other resources are too.
  const [first] = resources
  const isDisk = first?.kind === "ocf" && first.agent === replicatedDisk
  const shared = replicas !== true ? resources : isDisk ? [] : resources.slice(1)
  const names = shared.filter((resource) => isNamed(resource, dataNames)).map(({ name }) => name)
  if (proof.kind !== "gate" || names.length === 0) return []
  return [
    `proof = "gate" only blocks the floating address of a lost node. That node may still write the data of ${names.join(", ")} while another node uses them. If nodes share these data, set proof = "watchdog", or "operator" with a fence device`,
  ]
}

/** Beginnings of OCF agents, units and programs that take a disk for themselves. */
const diskNames = [
  ...["filesystem", "mount", "lvm", "zfs", "zpool", "raid1", "mdraid", "drbd", "crypt", "vdo-vol"],
  "virtualdomain",
]

/** The same, and those that export a disk or run a database. */
const dataNames = [
  ...diskNames,
  ...["exportfs", "nfs-server", "nfs-kernel-server", "nfsserver", "iscsi", "nvmet", "smb-share"],
  ...["postgres", "pgsql", "pg_", "mysql", "mariadb", "galera", "mongo", "redis", "valkey", "influx"],
  ...["oracle", "db2", "sybase", "sapdatabase", "slapd", "etcd", "minio"],
]

function isNamed(resource: ResourceConfig, names: readonly string[]): boolean {
  const started = startedName(resource).toLowerCase()
  return started.endsWith(".mount") || names.some((name) => started.startsWith(name))
}

/** Name of the agent, unit or program that starts the resource. */
function startedName(resource: ResourceConfig): string {
  switch (resource.kind) {
    case "ocf":
      return resource.agent.split(":").at(-1) ?? ""
    case "systemd":
      return resource.unit
    case "command":
      return basename(resource.start[0] ?? "")
    case "ip":
    case "postgresql":
      return ""
  }
}

/** Variables that the agent sets for each program of a resource. */
const agentVariables = [
  "CLUSTER",
  "SITE",
  "NODE",
  "SERVICE",
  "LEASE_FILE",
  "RESOURCE",
  "EPOCH",
  "ACTION",
].map((name) => `QUORUMBEAT_${name}`)

function overwrittenVariables({ resources }: ServiceConfig): readonly string[] {
  return resources.flatMap((resource) => {
    if (resource.kind !== "command") return []
    const names = agentVariables.filter((name) => name in resource.environment)
    return names.length === 0
      ? []
      : [
          `environment of ${resource.name}: the agent sets ${names.join(", ")} itself and ignores the value given here`,
        ]
  })
}
