/** An Open Cluster Framework (OCF) resource agent. It gets its parameters as OCF_RESKEY_*. */
import { bounds } from "../../../protocol/configuration/bounds.ts"
import type { ResourceConfig } from "../../../protocol/configuration/cluster.ts"
import { type ConfigOf, describeKind } from "../../../protocol/configuration/kind.ts"
import { checkPointerKeys, pointerKeys } from "../../../protocol/configuration/pointer-keys.ts"
import { defaults } from "../../../protocol/configuration/profiles.ts"
import {
  optional,
  refuse,
  required,
  withDefault,
  withOmittedDefault,
} from "../../../protocol/configuration/schema.ts"
import { storageByName } from "../../../protocol/configuration/storage.ts"
import { argument, integer, pattern, variables } from "../../../protocol/configuration/values.ts"
import { type Millis, millis } from "../../../protocol/units.ts"

export type OcfResource = ConfigOf<typeof ocf>

/** With this agent, the first resource of a service with replicas is a disk for the others (SPEC DR). */
export const replicatedDisk = "ocf:linbit:drbd"

/** Promotable agents do not report replication progress, so Redis and DRBD are queried directly. */
const replicatedAgents = ["ocf:heartbeat:redis", replicatedDisk]

/** Parameters by which common agents name their address or data. Without one, only the agent is compared. */
const namingParameters =
  "ip ipv6addr device directory volgrpname vgname drbd_resource pgdata datadir config".split(" ")

/** File systems that several nodes may mount at once. */
const sharedFileSystems = /^(nfs4?|efs|cifs|smbfs|gfs2|ocfs2|glusterfs|ceph|lustre|tmpfs|overlay(fs)?|none)$/

/**
 * The most that an agent's advice can make of a timeout (SPEC H7.2.1). The failover bounds count this much
 * for a check. Advice for `stop` is never taken, because other nodes calculate their waits from the file.
 */
const adviceMax = { start: millis(bounds.resourceTimeout), stop: millis(0), monitor: millis(60_000) }

/**
 * The timeout of an action on a node whose agent advises `advice`. A default that is written out is treated
 * like one that is left out, because both files have the same checksum (SPEC C10).
 */
export function timeoutOf(config: ResourceConfig, action: keyof typeof adviceMax, advice = 0): Millis {
  const configured = config[`${action}Timeout`]
  if (configured !== defaults[`${action}Timeout`]) return configured
  return millis(Math.max(configured, Math.min(advice, adviceMax[action])))
}

/** Provider and type are path components, so they have no slash and no leading dot. */
const ocfAgent = pattern(
  /^ocf:[A-Za-z0-9][A-Za-z0-9._-]{0,62}:[A-Za-z0-9][A-Za-z0-9._-]{0,62}$/,
  "an OCF agent, for example ocf:heartbeat:pgsql",
)

/** Covers the ids of Pacemaker. Agents put it into paths and command lines. */
const instanceName = pattern(
  /^[\p{L}\p{N}_][\p{L}\p{N}_.:-]{0,254}$/u,
  "a name of letters, digits, _, ., : and -",
)

export function instanceOf({ instance, name }: OcfResource, service: string): string {
  return instance ?? `${service}_${name}`
}

export const ocf = describeKind({
  keys: {
    agent: required("agent", ocfAgent, "Resource agent below `/usr/lib/ocf/resource.d`."),
    parameters: withDefault("parameters", variables(argument), {}, "Parameters of the agent.").with({
      isSecret: true,
    }),
    instance: optional(
      "instance",
      instanceName,
      "`OCF_RESOURCE_INSTANCE`, from which agents derive pid files, container names and SCSI IDs.",
      "`SERVICE_RESOURCE`",
    ).with({ since: 5 }),
    checkLevel: withOmittedDefault(
      "check_level",
      integer(0, 99),
      0,
      "`OCF_CHECK_LEVEL` for checks of the running resource, usually 0, 10 or 20.",
    ).with({ since: 5 }),
    ...pointerKeys,
  },
  since: 2,
  endsWith: "node",
  mayBeCloned: true,
  providesFiles: true,
  needsFiles: true,
  monitorInterval: defaults.monitorInterval,
  checkTime: (config) => timeoutOf(config, "monitor", adviceMax.monitor),
  replicas: {
    isRequired: false,
    ownKeys: [],
    condition: {
      text: `with the agent ${replicatedAgents.join(" or ")}`,
      holds: ({ agent }) => agent === undefined || replicatedAgents.includes(agent),
    },
    canBlockWrites: false,
    isSynchronous: ({ agent }) => agent === replicatedDisk,
    offsetText: String,
    isDisk: ({ agent }) => agent === replicatedDisk,
    otherSites: ({ agent }) => ({ kind: "unsupported", reason: `${agent} replicates within one site only` }),
  },
  identities: () => [],
  occupies({ agent, parameters }) {
    const named = namingParameters.flatMap((name) => parameters[name] ?? [])
    return named.length > 0 ? named : [agent]
  },
  label: ({ name, agent }) => `${name} (${agent.split(":").at(-1)})`,
  software: ({ agent }) => ({ programs: agent.split(":").slice(-1), units: [] }),
  storage({ agent, parameters: { fstype = "" } }) {
    const storage = storageByName(agent.split(":").at(-1) ?? "")
    return storage === "exclusive-disk" && sharedFileSystems.test(fstype) ? "data" : storage
  },
  dataDirectories: () => [],
  check({ agent, pointer, table: own }, { table, isReplicated, siteCount, nodeCount }) {
    checkPointerKeys(own, pointer)
    if (!isReplicated) return
    // These replicas cannot follow a primary at another site, which has a different address there.
    if (siteCount > 1)
      refuse(table, "replicas", `found true with ${siteCount} sites, expected a ticket of one site [C16]`)
    if (agent !== replicatedDisk) return
    if (nodeCount !== 2)
      refuse(table, "nodes", `found ${nodeCount}, expected 2, because DRBD 8.4 has two nodes [C16]`)
  },
  warnings: () => [],
})
