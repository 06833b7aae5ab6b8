/** The rules of a VRRP election: priorities, preemption, and the wait for a silent master. */
import { bounds } from "../../../../protocol/configuration/bounds.ts"
import type { Notes } from "./ledger.ts"
import { isOn, named, type Statement, setting } from "./syntax.ts"

export interface Election {
  readonly priority: number
  /** In seconds. Undefined if the node never takes the addresses from a living master. */
  readonly preemptDelay: number | undefined
  /** The silence in ms after which the node takes over as a backup. */
  readonly masterDown: number
}

/** The priority of the address owner, which no weight changes. */
export const ownerPriority = 255

type Globals = ReadonlyMap<string, Statement>

/** The instances of a sync group take over only when all of them are ready to. */
export function electionOf(instances: readonly Statement[], globals: Globals, notes: Notes): Election {
  const delays = instances.map((instance) => preemptDelayOf(instance, globals, notes))
  return {
    priority: Math.max(...instances.map((instance) => priorityOf(instance, notes))),
    preemptDelay: delays.includes(undefined) ? undefined : Math.max(...delays.map(Number)),
    masterDown: Math.max(...instances.map((instance) => masterDownOf(instance, globals, notes))),
  }
}

export function priorityOf(instance: Statement, notes: Notes): number {
  const priority = setting(instance, "priority")
  if (priority === undefined && isMaster(instance)) return ownerPriority
  return notes.number(priority, 1, ownerPriority) ?? 100
}

function isMaster(instance: Statement): boolean {
  return setting(instance, "state")?.values[0] === "MASTER"
}

/** keepalived ignores `nopreempt` and `preempt_delay` in an instance that begins as master. */
function preemptDelayOf(instance: Statement, globals: Globals, notes: Notes): number | undefined {
  if (isMaster(instance) || priorityOf(instance, notes) === ownerPriority) return 0
  if (named(instance.children, "preempt", "nopreempt").at(-1)?.keyword === "nopreempt") return undefined
  if (isOn(setting(instance, "strict_mode") ?? globals.get("vrrp_strict"))) return 0
  return notes.number(setting(instance, "preempt_delay"), 0, bounds.placementSeconds) ?? 0
}

/** RFC 3768 and RFC 5798, section 6.1. Only in version 3 does the skew grow with the interval. */
function masterDownOf(instance: Statement, globals: Globals, notes: Notes): number {
  const own = (keyword: string): Statement | undefined =>
    setting(instance, keyword) ?? globals.get(`vrrp_${keyword}`)
  const [address] = setting(instance, "virtual_ipaddress")?.children ?? []
  const isVersion3 = own("version")?.values[0] === "3" || address?.keyword.includes(":")
  const given = notes.number(setting(instance, "advert_int"), 0.01, 255) ?? 1
  // Version 2 has whole seconds only.
  const interval = isVersion3 ? given : Math.max(1, Math.round(given))
  const skew = ((256 - priorityOf(instance, notes)) / 256) * (isVersion3 ? interval : 1)
  return Math.ceil(1_000 * ((notes.number(own("down_timer_adverts"), 1, 100) ?? 3) * interval + skew))
}
