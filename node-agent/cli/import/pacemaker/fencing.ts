/**
 * Turns stonith resources and the fencing topology into `[[fence]]` tables. A device or a level is imported
 * whole or not at all, because part of one could confirm a node that still runs.
 */
import { bounds } from "../../../../protocol/configuration/bounds.ts"
import { unfencingAgents } from "../../../../protocol/configuration/checks/unfencing.ts"
import { Names, notNeeded, type Table, withoutReview } from "../draft.ts"
import { looksSecret } from "../secrets.ts"
import { clamp, durationOf, truthOf, wordsOf } from "../values.ts"
import type { Setting } from "./cib.ts"
import type { Node } from "./corosync.ts"
import { sbdQuestion } from "./options.ts"
import type { SourceCluster } from "./placement.ts"
import type { Primitive } from "./resources.ts"
import { matcherOf, roleOf } from "./values.ts"
import type { Element } from "./xml.ts"

interface Device {
  readonly primitive: Primitive
  /** The plug of each node that the device can power off, by the node's name in the draft. */
  readonly plugs: ReadonlyMap<string, string | undefined>
  readonly keys: Table
  readonly secrets: readonly string[]
}

export interface Fencing {
  readonly fences: readonly Table[]
  /** The nodes that a device can power off. */
  readonly fenced: ReadonlySet<string>
}

/** These talk to the management controller of one machine, and ignore the plug. */
const singleMachineAgents =
  /^fence_(ipmilan|ipmilanplus|ilo\w*|idrac|drac|imm|redfish|amt\w*|rsa|rsb|irmc|alom)$/
const instead = 'services get proof = "watchdog" unless other devices cover their nodes'

/** `whyInvalid` returns the error of `config check` for a draft with these tables. */
export function readFencing(
  surroundings: SourceCluster,
  primitives: readonly Primitive[],
  whyInvalid: (fences: readonly Table[]) => string | undefined,
): Fencing {
  const { cib, nodes } = surroundings
  const devices = new Map<string, Device>()
  for (const primitive of primitives) {
    const device = readDevice(surroundings, primitive)
    if (device === undefined || primitive.refusal !== undefined) continue
    const error = whyInvalid([tableOf(device, "device", 1, [...device.plugs.keys()])])
    if (error === undefined) devices.set(primitive.id, device)
    else cib.ledger.refuse(primitive.element, error, [primitive])
  }
  const uses = nodes.flatMap((node) =>
    levelsOf(surroundings, node, devices).flatMap((level, index) =>
      level.map((device) => ({ device, node: node.name, level: index + 1 })),
    ),
  )
  const names = new Names()
  const fences = [...devices.values()].flatMap((device) => {
    const { primitive, secrets } = device
    cib.ledger.otherwiseLost(primitive.element, "no fencing level that was imported uses it")
    const own = uses.filter((use) => use.device === device)
    return [...Map.groupBy(own, ({ level }) => level)].map(([level, targets]) => {
      const name = names.take(primitive.id)
      const covered = targets.map(({ node }) => node)
      const table = tableOf(device, name, level, covered)
      cib.ledger.note(primitive.element, { kept: "fence-device" }, `[[fence]] ${name}`, [primitive])
      for (const parent of [primitive.group, primitive.clone])
        if (parent !== undefined) cib.ledger.note(parent, "changed", "any node can use a fence device")
      if (secrets.length > 0)
        cib.ledger.questions.add(
          `create ${table.secrets_file} on each node, with mode 0400 and the lines ${secrets.map((each) => `${each}=...`).join(", ")}`,
        )
      return table
    })
  })
  return { fences, fenced: new Set(uses.map(({ node }) => node)) }
}

function tableOf(
  { primitive, plugs, keys, secrets }: Device,
  name: string,
  level: number,
  nodes: string[],
): Table {
  const plugged = nodes.flatMap((node) => (plugs.get(node) === undefined ? [] : [[node, plugs.get(node)]]))
  return {
    name,
    agent: primitive.type,
    nodes,
    plugs: plugged.length === 0 ? undefined : Object.fromEntries(plugged),
    level: level === 1 ? undefined : level,
    ...keys,
    secrets_file: secrets.length === 0 ? undefined : `/etc/quorumbeat/${name}.secrets`,
  }
}

/** Pacemaker 3 renames the properties `stonith-*` to `fencing-*`. */
function property({ properties }: SourceCluster, name: string): Setting | undefined {
  return properties.get(`fencing-${name}`) ?? properties.get(`stonith-${name}`)
}

function readDevice(surroundings: SourceCluster, primitive: Primitive): Device | undefined {
  const { ledger } = surroundings.cib
  const { type, element, parameters, meta } = primitive
  const isOff = truthOf(property(surroundings, "enabled")?.value) === false
  if (unfencingAgents.includes(type) || meta.get("provides")?.value === "unfencing") {
    const disks = wordsOf(parameters.get("devices")?.value, /[\s,]+/).join(" and ")
    const reservation = disks === "" ? "" : `, so nothing reserves ${disks} any more`
    ledger.refuse(element, `${type} needs unfencing, which is not supported${reservation}; ${instead}`, [
      primitive,
    ])
    if (disks !== "") ledger.questions.add(`clear the SCSI reservation of ${disks} at the cut-over.`)
  } else if (/^(external\/sbd|fence_sbd|fence_watchdog)$/.test(type)) {
    ledger.note(element, "changed", `no device: ${instead}`)
    ledger.questions.add(sbdQuestion)
  } else if (isOff || roleOf(meta.get("target-role")?.value) === "stopped")
    ledger.note(element, "lost", `Pacemaker does not use it either; ${instead}`)
  else if (/^fence_(kdump|heuristics_ping)$/.test(type))
    ledger.note(element, "lost", `${type} cannot confirm that a node is off`)
  else if (!type.startsWith("fence_"))
    ledger.refuse(element, `only the agents of fence-agents can be used; ${instead}`, [primitive])
  else {
    const plugs = plugsOf(surroundings, primitive)
    if (typeof plugs !== "string") return { primitive, plugs, ...deviceKeys(surroundings, primitive) }
    ledger.refuse(element, `${plugs}; ${instead}`, [primitive])
  }
  return undefined
}

/** A text is the reason for a refusal. */
function plugsOf({ nodes }: SourceCluster, { type, parameters }: Primitive): Device["plugs"] | string {
  const value = (name: string): string | undefined => parameters.get(name)?.value
  const entries = wordsOf(value("pcmk_host_map"), /[;\s]+/).map((entry) =>
    /^([^:=]+)[:=]([^:=\\]+)$/.exec(entry),
  )
  if (entries.includes(null)) return "expected NODE:PLUG;NODE:PLUG in pcmk_host_map"
  const mapped = new Map(entries.map((entry) => [entry?.[1]?.toLowerCase(), entry?.[2]]))
  const listed = wordsOf(value("pcmk_host_list")?.toLowerCase(), /[;,\s]+/)
  const targets = nodes.filter(
    ({ uname }) => listed.includes(uname.toLowerCase()) || mapped.has(uname.toLowerCase()),
  )
  if (targets.length === 0) return "neither pcmk_host_list nor pcmk_host_map names a node of the cluster"
  const argument = value("pcmk_host_argument") ?? "plug"
  if (!/^(plug|port|none)$/.test(argument)) return "the node can only be passed as the plug"
  const ignoresPlug = argument === "none" || (singleMachineAgents.test(type) && !truthOf(value("port_as_ip")))
  const isFixed = ignoresPlug || (value("plug") ?? value("port")) !== undefined
  if (isFixed && targets.length > 1) return "it would power off the same machine for each of its nodes"
  return new Map(
    targets.map(({ name, uname }) => [
      name,
      isFixed ? undefined : (mapped.get(uname.toLowerCase()) ?? uname),
    ]),
  )
}

function deviceKeys(surroundings: SourceCluster, primitive: Primitive): Pick<Device, "keys" | "secrets"> {
  const { ledger } = surroundings.cib
  const { parameters } = primitive
  const kept: [string, string][] = []
  const secrets: string[] = []
  for (const [name, { value, element }] of parameters) {
    // Fence agents accept both spellings, and cluster.toml only this one.
    const key = name.replaceAll("-", "_")
    if (/^pcmk_host_(list|map|check|argument)$/.test(key))
      ledger.note(element, { kept: "fence-hosts" }, "`nodes` and `plugs`", [primitive])
    else if (/^(pcmk_delay_(base|max)|delay)$/.test(key))
      ledger.otherwiseLost(element, notNeeded("only the side with quorum fences, so there is no race"))
    else if (/^(pcmk_|action$|stonith_timeout$|priority$)/.test(key)) continue
    else if (looksSecret(key, value)) {
      secrets.push(key)
      ledger.note(element, "changed", withoutReview("not copied; belongs in the device's `secrets_file`"), [
        primitive,
      ])
    } else {
      kept.push([key, value])
      ledger.note(element, { kept: "fence-parameter" }, "in `parameters`", [primitive])
    }
  }
  for (const element of primitive.operations)
    ledger.otherwiseLost(element, notNeeded("each node checks the device every five minutes"))
  const actions = [parameters.get("pcmk_reboot_action"), property(surroundings, "action")]
  const action = actions.some((each) => /^(power)?off$/.test(each?.value ?? "")) ? "off" : "reboot"
  for (const { element } of actions.filter((each) => each !== undefined)) {
    if (action === "off") ledger.note(element, { kept: "fence-action" }, "`action`", [primitive])
    else
      ledger.note(element, "changed", withoutReview("`action`, as a power-off and a power-on"), [primitive])
  }
  const limit =
    parameters.get(`pcmk_${action}_timeout`) ??
    parameters.get("stonith-timeout") ??
    property(surroundings, "timeout")
  const timeout = durationOf(limit?.value) || undefined
  if (limit !== undefined && timeout !== undefined)
    ledger.note(
      limit.element,
      timeout > bounds.resourceTimeout ? "changed" : { kept: "fence-timeout" },
      "`timeout_ms`",
      [primitive],
    )
  const keys = {
    action,
    parameters: kept.length === 0 ? undefined : Object.fromEntries(kept),
    timeout_ms: timeout && clamp(timeout, 1, bounds.resourceTimeout),
  }
  return { keys, secrets }
}

/** Without a topology, Pacemaker tries a node's devices one after the other, so each is a level. */
function levelsOf(
  { cib }: SourceCluster,
  node: Node,
  devices: ReadonlyMap<string, Device>,
): readonly (readonly Device[])[] {
  const { ledger } = cib
  const topology = cib.section("fencing-topology")
  const isUnclear = (level: Element): boolean => appliesTo(level, node) === undefined
  for (const level of topology) ledger.otherwiseLost(level, notNeeded("it names no node of the cluster"))
  // An unclear level may demand two devices together for this node, so no device is trusted alone.
  for (const level of topology.filter(isUnclear))
    ledger.refuse(level, "the import cannot tell its nodes, so it imports no device; use `target`", [])
  if (topology.some(isUnclear)) return []
  const own = topology.filter((level) => appliesTo(level, node))
  // Levels that name the node replace those that match it by a pattern.
  const named = own.filter(({ attributes }) => attributes.target !== undefined)
  const chosen = named.length > 0 ? named : own
  const able = [...devices.values()].filter(({ plugs }) => plugs.has(node.name))
  if (chosen.length === 0) return able.slice(0, bounds.fenceLevels).map((device) => [device])
  const byIndex = Map.groupBy(chosen, ({ attributes }) => Number(attributes.index))
  const levels = [...byIndex].sort(([a], [b]) => a - b).slice(0, bounds.fenceLevels)
  return levels.flatMap(([, elements]) => {
    const ids = new Set(elements.flatMap(({ attributes }) => wordsOf(attributes.devices, /[,\s]+/)))
    const level = able.filter(({ primitive }) => ids.has(primitive.id))
    const isWhole = level.length > 0 && level.length === ids.size
    for (const element of elements) {
      if (isWhole) ledger.note(element, { kept: "fence-level" }, "`level` of its devices")
      else ledger.note(element, "lost", `needs a device that is not imported for ${node.name}`)
    }
    return isWhole ? [level] : []
  })
}

function appliesTo({ attributes }: Element, { uname }: Node): boolean | undefined {
  const { target, "target-pattern": pattern } = attributes
  if (target !== undefined) return target.toLowerCase() === uname.toLowerCase()
  return pattern === undefined ? undefined : matcherOf(pattern)?.(uname)
}
