/**
 * Warnings about a usable configuration that probably does not do what was intended. They do not change the
 * exit status of `config check`.
 */
import { basename } from "node:path"
import {
  type ClusterConfig,
  type ResourceConfig,
  replicatedDisk,
  type ServiceConfig,
} from "../../../protocol/configuration/cluster.ts"
import { hazardWarnings } from "../../../protocol/configuration/hazards.ts"

export function warningsOf(config: ClusterConfig): readonly string[] {
  const ofServices = config.services.flatMap((service) =>
    [...unfencedData(service), ...overwrittenVariables(service)].map(
      (text) => `service ${service.name}: ${text}`,
    ),
  )
  return [...hazardWarnings(config), ...ofServices]
}

/** The gate ends the traffic of a lost node's address, but not its writes to a disk. */
function unfencedData({ proof, replicas, resources }: ServiceConfig): readonly string[] {
  // Each node has replicated data of its own. On a replicated disk, those of the other resources are too.
  const [first] = resources
  const isDisk = first?.kind === "ocf" && first.agent === replicatedDisk
  const shared = replicas !== true ? resources : isDisk ? [] : resources.slice(1)
  const names = shared.filter(hasData).map(({ name }) => name)
  if (proof.kind !== "gate" || names.length === 0) return []
  return [
    `proof = "gate" only blocks the floating address of a lost node. That node may still write the data of ${names.join(", ")} while another node uses them. If nodes share these data, set proof = "watchdog", or "operator" with a fence device`,
  ]
}

/** Beginnings of OCF agents, units and programs that mount or export a disk, or run a database. */
const dataNames = [
  ...["filesystem", "mount", "lvm", "zfs", "zpool", "raid1", "mdraid", "drbd", "crypt", "vdo-vol"],
  ...["exportfs", "nfs-server", "nfs-kernel-server", "nfsserver", "iscsi", "nvmet", "smb-share"],
  ...["postgres", "pgsql", "pg_", "mysql", "mariadb", "galera", "mongo", "redis", "valkey", "influx"],
  ...["oracle", "db2", "sybase", "sapdatabase", "slapd", "etcd", "virtualdomain", "minio"],
]

function hasData(resource: ResourceConfig): boolean {
  const started = startedName(resource).toLowerCase()
  return started.endsWith(".mount") || dataNames.some((name) => started.startsWith(name))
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
