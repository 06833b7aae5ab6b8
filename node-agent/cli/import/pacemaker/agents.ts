/** Chooses the kind of resource for a primitive, and translates its parameters. */

import { dirname } from "node:path"
import { parseAddress } from "../../../../protocol/configuration/address.ts"
import { replicatedDisk } from "../../../resources/ocf/description.ts"
import { notNeeded, type Table, withoutReview } from "../draft.ts"
import { looksSecret } from "../secrets.ts"
import { prefixOf, truthOf, unitOf } from "../values.ts"
import type { Cib, Setting } from "./cib.ts"
import { checkLevelOf, timingKeys } from "./operations.ts"
import type { Primitive } from "./resources.ts"

const addressAgents = /^ocf:heartbeat:(IPaddr2?|IPv6addr)$/
const postgresqlAgents = /^ocf:heartbeat:pgsql(ms)?$/

const refusedTypes: readonly (readonly [RegExp, string])[] = [
  [
    /^(controld|dlm|o2cb|lvmlockd|clvmd?|cmirrord|ctdb)(\.service)?$/i,
    "cluster file systems and their lock managers need Corosync",
  ],
  [/^remote$/, "remote nodes are not supported"],
  [/^(sg_persist|mpathpersist)$/, "SCSI reservations are not supported"],
]

/** These call Pacemaker's tools, for example to set node attributes. */
const needingPacemaker =
  /^ocf:(pacemaker:(?!Dummy$).*|\w+:(galera|mariadb|rabbitmq-(cluster|server-ha)|SAPHana.*|ethmonitor|pingd|booth-site))$/

/** The classes that are imported as units. */
const unitClasses = /^(systemd|service|lsb)$/

export function isOcfAgent({ standard }: Primitive): boolean {
  return /^ocf$/.test(standard)
}

export function isAddress(primitive: Primitive): boolean {
  return addressAgents.test(agentOf(primitive))
}

function isPostgresql(primitive: Primitive): boolean {
  return primitive.form === "promotable" && postgresqlAgents.test(agentOf(primitive))
}

export function agentOf(primitive: Primitive): string {
  const { standard, provider, type } = primitive
  return isOcfAgent(primitive) ? `ocf:${provider}:${type}` : `${standard}:${type}`
}

/** The keys of the resource besides its name. Meaningless if the primitive is refused afterwards. */
export function resourceKeys(cib: Cib, primitive: Primitive, defaultTimeout: Setting | undefined): Table {
  const reason = whyRefused(primitive)
  if (reason !== undefined && primitive.element.tag === "primitive")
    cib.ledger.refuse(primitive.element, reason, [primitive])
  if (reason !== undefined) return {}
  const agent = agentOf(primitive)
  const timings = (...names: string[]) => timingKeys(cib, primitive, names, defaultTimeout)
  if (addressAgents.test(agent)) return { kind: "ip", ...addressKeys(cib, primitive), ...timings() }
  if (isPostgresql(primitive))
    return { kind: "postgresql", ...postgresqlKeys(cib, primitive), ...timings("start", "stop") }
  const keys = isOcfAgent(primitive)
    ? {
        kind: "ocf",
        agent,
        instance: primitive.id,
        parameters: ocfParameters(cib, primitive),
        check_level: checkLevelOf(cib, primitive),
      }
    : { kind: "systemd", unit: unitOf(primitive.type) }
  const checks = primitive.form === "promotable" ? {} : checkDefaults
  return { ...keys, ...checks, ...timings("start", "stop", "monitor") }
}

/** Pacemaker gives a check 20 s, and acts on the first one that fails. */
const checkDefaults = { monitor_timeout_ms: 20_000, monitor_failures: 1 }

function whyRefused(primitive: Primitive): string | undefined {
  const { standard, type, form, group, parameters } = primitive
  const agent = agentOf(primitive)
  if (!isOcfAgent(primitive) && !unitClasses.test(standard))
    return "expected the class ocf, systemd, service, lsb or stonith"
  const [, reason] = refusedTypes.find(([pattern]) => pattern.test(type)) ?? []
  if (reason !== undefined) return reason
  if (needingPacemaker.test(agent)) return `${agent} works only under Pacemaker`
  if (type === "Filesystem" && /^(gfs2?|ocfs2)$/.test(parameters.get("fstype")?.value ?? ""))
    return "cluster file systems need Corosync"
  if (form === "clone" && addressAgents.test(agent))
    return "a virtual IP is on one node, and cannot be cloned"
  const needsPromotion = agent === replicatedDisk || type === "pgsqlms" || type === "conntrackd"
  if (form !== "promotable")
    return needsPromotion && isOcfAgent(primitive) ? `${agent} needs promotion` : undefined
  if (group !== undefined) return "a service has one replicated resource, so a group cannot be promotable"
  const replicates = [replicatedDisk, "ocf:heartbeat:redis"].includes(agent) || postgresqlAgents.test(agent)
  return replicates ? undefined : `only DRBD, Redis and PostgreSQL can be promoted, and this is ${agent}`
}

/** Notes the parameter of a built-in kind, and returns its value. */
function take(cib: Cib, primitive: Primitive, name: string, key: string): string | undefined {
  const setting = primitive.parameters.get(name)
  if (setting === undefined || setting.value === "") return undefined
  cib.ledger.note(
    setting.element,
    isAddress(primitive) ? { kept: "address" } : "changed",
    withoutReview(`\`${key}\``),
    [primitive],
  )
  return setting.value
}

function addressKeys(cib: Cib, primitive: Primitive): Table {
  const { ledger } = cib
  for (const [name, { value, element }] of primitive.parameters) {
    const isOn = name === "network_namespace" ? value !== "" : truthOf(value)
    if (/^(network_namespace|lvs_support|unique_clone_address)$/.test(name) && isOn)
      ledger.refuse(element, "a virtual IP has no such mode", [primitive])
    else if (/arp|^flush_routes$/.test(name))
      ledger.otherwiseLost(element, notNeeded("the agent announces the address itself"))
  }
  const given = take(cib, primitive, primitive.type === "IPv6addr" ? "ipv6addr" : "ip", "address")
  const address = parseAddress(given ?? "")
  const mask = take(cib, primitive, "cidr_netmask", "address") ?? take(cib, primitive, "netmask", "address")
  const full = address?.includes(":") ? 128 : 32
  const prefix = mask === undefined ? full : prefixOf(mask)
  if (address === undefined || prefix === undefined)
    ledger.refuse(primitive.element, "expected a literal IP address and a valid netmask", [primitive])
  else if (mask === undefined)
    ledger.note(primitive.element, "changed", `${address}/${full}, because it has no netmask`, [primitive])
  const [device, label] = take(cib, primitive, "nic", "device")?.split(":") ?? []
  const nic = primitive.parameters.get("nic")
  if (nic !== undefined && label !== undefined)
    ledger.note(nic.element, "changed", "`device`, without the label", [primitive])
  return { address: `${address}/${prefix}`, device }
}

function postgresqlKeys(cib: Cib, primitive: Primitive): Table {
  const { ledger } = cib
  for (const { element } of primitive.parameters.values())
    ledger.otherwiseLost(
      element,
      "the agent configures the server and its replication itself; see `settings`",
    )
  ledger.note(primitive.element, "changed", 'kind = "postgresql", which replaces the OCF agent', [primitive])
  // With pgsqlms on Debian, `pgdata` has only the configuration files.
  const data = take(cib, primitive, "datadir", "data") ?? take(cib, primitive, "pgdata", "data")
  const port = take(cib, primitive, "pgport", "port")
  const control = take(cib, primitive, "pgctl", "bin_dir")
  return {
    data: data ?? "/var/lib/pgsql/data",
    port: port === undefined ? undefined : Number(port) || 0,
    bin_dir: take(cib, primitive, "bindir", "bin_dir") ?? (control && dirname(control)),
  }
}

function ocfParameters(cib: Cib, primitive: Primitive): Table | undefined {
  const kept = [...primitive.parameters].flatMap(([name, { value, element }]) => {
    if (name === "OCF_CHECK_LEVEL") return []
    const isSecret = looksSecret(name, value)
    if (isSecret)
      cib.ledger.note(element, "lost", withoutReview("may hold a password, so it is not copied"), [primitive])
    else cib.ledger.note(element, { kept: "parameter" }, "in `parameters`", [primitive])
    return isSecret ? [] : [[name, value]]
  })
  return kept.length === 0 ? undefined : Object.fromEntries(kept)
}

/** What the operator has to do for this resource before the cut-over. */
export function questionsOf(primitive: Primitive, { agent, unit }: Table): readonly string[] {
  const { id, parameters, standard, form } = primitive
  const secrets = [...parameters].flatMap(([name, { value }]) => (looksSecret(name, value) ? name : []))
  const questions = [
    agent !== undefined &&
      secrets.length > 0 &&
      `add ${secrets.join(", ")} to the parameters of ${id}. They may hold passwords, so they were not copied.`,
    agent === replicatedDisk &&
      `the DRBD file of ${id} needs \`fencing resource-and-stonith\` and no fence-peer handlers. The import ` +
        "cannot see that file. DRBD 9 is not supported.",
    agent === "ocf:heartbeat:redis" &&
      form === "promotable" &&
      `prepare Redis for ${id} as docs/how-to/set-up/redis-drbd.md describes; it needs \`appendonly yes\`.`,
    isPostgresql(primitive) &&
      `prepare the existing database of ${id} as docs/tutorial/postgresql.md describes.`,
    standard === "lsb" && `${id} was an init script. Check that systemd knows it as ${unit}.`,
  ]
  return questions.filter((question) => question !== false)
}
