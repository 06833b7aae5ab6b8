/** Turns the `op` elements of a primitive into the timeouts and the monitor interval of its resource. */
import { bounds } from "../../../../protocol/configuration/bounds.ts"
import { defaults as ownDefaults } from "../../../../protocol/configuration/profiles.ts"
import { notNeeded, type Table, withoutReview } from "../draft.ts"
import { clamp, durationOf, truthOf } from "../values.ts"
import type { Cib, Setting } from "./cib.ts"
import type { Primitive } from "./resources.ts"
import { roleOf } from "./values.ts"
import { childrenOf, type Element } from "./xml.ts"

export interface Operation {
  readonly element: Element
  /** An attribute of the element, or else a pair in its meta attributes or the defaults. */
  get(name: string): Setting | undefined
}

const lostAttributes = {
  "on-fail": "a failed resource is restarted or its service moves, and a failed stop needs fencing",
  "start-delay": "checks begin right after the start",
  "interval-origin": "checks are not aligned to a time of day",
  "record-pending": notNeeded("the status always shows what is in progress"),
  requires: notNeeded("a service always needs quorum and its fencing method"),
}

/** The enabled operation with this name. Of several monitors, the most frequent one for the active role. */
export function operationOf(cib: Cib, primitive: Primitive, name: string): Operation | undefined {
  const defaults = childrenOf(cib.configuration, "op_defaults")
  const candidates = primitive.operations
    .filter(({ attributes }) => attributes.name === name)
    .map((element): Operation => {
      cib.ledger.refuseUnknown(element, [primitive])
      cib.ledger.otherwiseLost(
        element,
        "a resource has one start, one stop and one check, which is always on",
      )
      const meta = cib.settings([element, ...defaults], "meta_attributes", [primitive])
      const get = (key: string): Setting | undefined => {
        const value = element.attributes[key]
        return value === undefined ? meta.get(key) : { value, element }
      }
      return { element, get }
    })
    .filter(({ get }) => truthOf(get("enabled")?.value) !== false && roleOf(get("role")?.value) !== "stopped")
  if (name !== "monitor") return candidates[0]
  const interval = ({ get }: Operation) => durationOf(get("interval")?.value ?? "0")
  const rank = ({ get }: Operation): number => (roleOf(get("role")?.value) === "promoted" ? 0 : 1)
  return candidates
    .filter((each) => interval(each) !== 0)
    .sort((a, b) => rank(a) - rank(b) || (interval(a) ?? 0) - (interval(b) ?? 0))[0]
}

/** The `on-fail` of a start or a monitor. */
export function reactionOf(cib: Cib, primitive: Primitive, name: string): string {
  return operationOf(cib, primitive, name)?.get("on-fail")?.value ?? "restart"
}

/** An OCF agent's advice raises these values (SPEC H7.2.1). */
const raisedTimeouts: Table = {
  start_timeout_ms: ownDefaults.startTimeout,
  monitor_timeout_ms: ownDefaults.monitorTimeout,
}

/** The level of the monitor that is taken over. Pacemaker also accepts it as a parameter of the resource. */
export function checkLevelOf(cib: Cib, primitive: Primitive): number | undefined {
  const monitor = operationOf(cib, primitive, "monitor")
  const own = monitor && cib.settings([monitor.element], "instance_attributes", [primitive])
  const setting = own?.get("OCF_CHECK_LEVEL") ?? primitive.parameters.get("OCF_CHECK_LEVEL")
  if (setting === undefined || !/^\d{1,2}$/.test(setting.value)) return undefined
  cib.ledger.note(setting.element, { kept: "check-level" }, "`check_level`", [primitive])
  return Number(setting.value) || undefined
}

/** Only the operations in `names` are taken over. */
export function timingKeys(
  cib: Cib,
  primitive: Primitive,
  names: readonly string[],
  defaultTimeout: Setting | undefined,
): Table {
  const { ledger } = cib
  const keys: Record<string, number> = {}
  for (const element of primitive.operations)
    ledger.otherwiseLost(
      element,
      /^(start|stop|monitor)$/.test(element.attributes.name ?? "")
        ? notNeeded("this kind of resource is built in, and is checked every second")
        : "only start, stop and monitor have their own timeouts",
    )
  const takesAdvice = /^ocf$/.test(primitive.standard) && primitive.form !== "promotable"
  const take = (key: string, setting: Setting | undefined, max: number, isShared: boolean): string[] => {
    const duration = durationOf(setting?.value)
    if (setting === undefined || duration === 0) return []
    if (duration === undefined) {
      ledger.refuse(setting.element, "expected a duration, for example 30s or 2min", [primitive])
      return []
    }
    keys[key] = clamp(duration, 1, max)
    if (duration > max) ledger.note(setting.element, "changed", `${key} = ${max}, the maximum`, [primitive])
    if (duration === raisedTimeouts[key] && takesAdvice)
      ledger.note(
        setting.element,
        "changed",
        withoutReview(`${key} = ${duration}, or more if the agent advises it`),
        [primitive],
      )
    if (isShared)
      ledger.note(
        setting.element,
        { kept: "default-timeout" },
        withoutReview("written out in each resource"),
        [primitive],
      )
    return [`${key} = ${keys[key]}`]
  }
  for (const name of names) {
    const operation = operationOf(cib, primitive, name)
    const timeout = operation?.get("timeout") ?? defaultTimeout
    const interval = name === "monitor" ? operation?.get("interval") : undefined
    const taken = [
      ...take(`${name}_timeout_ms`, timeout, bounds.resourceTimeout, timeout?.element.tag !== "op"),
      ...take("monitor_interval_ms", interval, bounds.monitorInterval, interval?.element.tag !== "op"),
    ]
    if (operation === undefined) continue
    const text = taken.join(", ") || "with the default timeout"
    if (name === "monitor" && primitive.form === "promotable")
      ledger.note(
        operation.element,
        "changed",
        "a primary that fails two checks in a row hands over to a replica; Pacemaker restarted it after one",
        [primitive],
      )
    else ledger.note(operation.element, { kept: "operation" }, text, [primitive])
    for (const [attribute, reason] of Object.entries(lostAttributes))
      ledger.noteAttribute(operation.element, attribute, "lost", reason)
    if (
      name !== "stop" &&
      primitive.form === "single" &&
      operation.element.attributes["on-fail"] === "restart"
    )
      ledger.noteAttribute(operation.element, "on-fail", { kept: "on-fail" }, "`restart_limit`")
  }
  return keys
}
