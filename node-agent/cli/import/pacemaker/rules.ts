/**
 * Translates location rules. A rule about node names is evaluated for each node. A rule about the attribute
 * of a `ping` or `ethmonitor` clone is evaluated for each value that the agent can set, and becomes a check.
 */
import { deviceName } from "../../../../protocol/configuration/values.ts"
import { type Table, withoutReview } from "../draft.ts"
import { isPingTarget, pingKeys } from "../ping.ts"
import { clamp, durationOf, truthOf, wordsOf } from "../values.ts"
import { agentOf } from "./agents.ts"
import type { Cib } from "./cib.ts"
import { operationOf } from "./operations.ts"
import type { Primitive } from "./resources.ts"
import { infinity, roleOf, scoreOf } from "./values.ts"
import type { Element } from "./xml.ts"

export interface Condition {
  /** The attribute that all expressions test. */
  readonly attribute: string
  holds(value: string | undefined): boolean
}

const comparisons = new Map<string, (order: number) => boolean>([
  ["lt", (order) => order < 0],
  ["lte", (order) => order <= 0],
  ["gt", (order) => order > 0],
  ["gte", (order) => order >= 0],
  ["eq", (order) => order === 0],
  ["ne", (order) => order !== 0],
])
const depthMax = 8

/** Undefined for a rule with dates, with several attributes, or with anything unknown. */
export function requirementOfRule(cib: Cib, element: Element, depth = 0): Condition | undefined {
  const probe = { refusal: undefined }
  if (depth > depthMax || !["rule", "expression"].includes(element.tag)) return undefined
  const resolved = cib.resolve(element)
  cib.ledger.refuseUnknown(resolved, [probe])
  if (probe.refusal !== undefined) return undefined
  if (element.tag === "expression") return comparisonOf(element)
  const read = resolved.children.map((child) => requirementOfRule(cib, child, depth + 1))
  const parts = read.filter((part) => part !== undefined)
  const attribute = parts[0]?.attribute
  if (attribute === undefined || read.some((part) => part?.attribute !== attribute)) return undefined
  const quantifier = resolved.attributes["boolean-op"] === "or" ? "some" : "every"
  return { attribute, holds: (value) => parts[quantifier]((part) => part.holds(value)) }
}

function comparisonOf({ attributes }: Element): Condition | undefined {
  const { attribute, operation = "", value: wanted, type } = attributes
  if (attribute === undefined) return undefined
  if (operation === "defined" || operation === "not_defined")
    return { attribute, holds: (value) => (value !== undefined) === (operation === "defined") }
  const accepts = comparisons.get(operation)
  if (accepts === undefined || wanted === undefined || type === "version") return undefined
  const isNumeric = type === undefined ? !["eq", "ne"].includes(operation) : type !== "string"
  if (isNumeric && (attribute === "#uname" || !Number.isFinite(Number(wanted)))) return undefined
  const orderOf = (value: string): number =>
    isNumeric ? Number(value) - Number(wanted) : value.toLowerCase().localeCompare(wanted.toLowerCase())
  return { attribute, holds: (value) => (value === undefined ? operation === "ne" : accepts(orderOf(value))) }
}

/** An agent that only sets a node attribute. With `failure_score`, a single one also fails its group. */
export function isSensor(primitive: Primitive): boolean {
  const sensors = /^ocf:(pacemaker:pingd?|heartbeat:(pingd|ethmonitor))$/
  const isPassive = primitive.form === "clone" || !primitive.parameters.has("failure_score")
  return isPassive && sensors.test(agentOf(primitive))
}

/** Fence devices, sensors and Pacemaker's own monitor become no part of a service. */
export function isServiceResource(primitive: Primitive): boolean {
  return primitive.standard !== "stonith" && !isSensor(primitive) && primitive.type !== "ClusterMon"
}

export function attributeOf({ type, parameters }: Primitive): string {
  const standard = type === "ethmonitor" ? `ethmonitor-${parameters.get("interface")?.value}` : "pingd"
  return parameters.get("name")?.value || standard
}

export interface CheckUse {
  readonly key: "require" | "prefer"
  readonly sensor: Primitive
  /** Whether every host has to answer, or one is enough. */
  readonly needsAll: boolean
}

/** Undefined if the rule does not divide the nodes into those that reach the network and the others. */
export function checkUseOf(rule: Element, condition: Condition, sensor: Primitive): CheckUse | undefined {
  const hosts = sensor.type === "ethmonitor" ? 1 : hostsOf(sensor).length
  const multiplier = Number(sensor.parameters.get("multiplier")?.value ?? 1)
  const isOwnScore = rule.attributes["score-attribute"] === condition.attribute
  const score = scoreOf(rule.attributes.score)
  if ((score === undefined && !isOwnScore) || hosts === 0 || hosts > hostsMax) return undefined
  const scores = Array.from({ length: hosts + 1 }, (_, answering) =>
    condition.holds(String(answering * multiplier)) ? (score ?? answering * multiplier) : 0,
  )
  const [none = 0, one = 0] = scores
  const all = scores.at(-1) ?? 0
  const needsAll = one === none
  const isStep = scores.slice(1, -1).every((each) => each === (needsAll ? none : all))
  if (!(all > none) || all < 0 || !(isStep || isOwnScore)) return undefined
  return { key: none === -infinity ? "require" : "prefer", sensor, needsAll }
}

const hostsMax = 32

function hostsOf({ parameters }: Primitive): readonly string[] {
  return wordsOf(parameters.get("host_list")?.value)
}

/** The keys of the check besides its name. Refuses the sensor if it cannot be translated. */
export function checkKeys(cib: Cib, { sensor, needsAll }: CheckUse): Table {
  const { ledger } = cib
  const take = (name: string): string | undefined => {
    const setting = sensor.parameters.get(name)
    if (setting !== undefined)
      ledger.note(setting.element, "changed", withoutReview("part of the check"), [sensor])
    return setting?.value
  }
  const refuse = (reason: string): void => ledger.refuse(sensor.element, reason, [sensor])
  const { meta } = sensor
  if (
    roleOf(meta.get("target-role")?.value) !== "started" ||
    truthOf(meta.get("is-managed")?.value) === false
  )
    refuse("is stopped or unmanaged, but a rule depends on it")
  take("name")
  take("multiplier")
  const monitor = operationOf(cib, sensor, "monitor")
  const interval = clamp(durationOf(monitor?.get("interval")?.value) ?? 10_000, 100, 3_600_000)
  if (monitor !== undefined) ledger.note(monitor.element, "changed", `interval_ms = ${interval}`, [sensor])
  if (sensor.type === "ethmonitor") {
    const device = take("interface") ?? ""
    if (!/^[A-Za-z0-9][\w.-]{0,14}$/.test(device)) refuse(`expected ${deviceName.expected}`)
    const run = ["/bin/grep", "-qx", "1", `/sys/class/net/${device}/carrier`]
    ledger.note(sensor.element, "changed", "a check of the carrier only, without ARP probes", [sensor])
    return { run, interval_ms: interval, fall: 1, rise: 1 }
  }
  const hosts = wordsOf(take("host_list"))
  if (!hosts.every(isPingTarget)) refuse("expected hosts in host_list")
  const options = wordsOf(take("options"))
  if (options.length > 8 || !options.every((word) => /^[\w.:-]{1,64}$/.test(word)))
    refuse("expected at most 8 plain words in options")
  const wait = Math.max(Number(take("attempts")) || 3, (durationOf(take("timeout")) ?? 0) / 1_000)
  const seconds = clamp(Math.ceil(wait), 1, 60)
  const dampen = durationOf(take("dampen")) ?? 5_000
  return {
    ...pingKeys({ hosts, seconds, options, needsAll }),
    interval_ms: interval,
    fall: clamp(1 + Math.ceil(dampen / interval), 1, 1_000),
    rise: 1,
  }
}
