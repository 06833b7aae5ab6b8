/** Translates between commands, standing orders, and the settings in the state of a site (SPEC OR1). */

import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import type { NodeId } from "../../../protocol/units.ts"
import type { OperatorCommand } from "../step/events.ts"
import { type Order, type OrderStamp, ordersOf } from "../step/order-list.ts"
import type { StepState } from "../step/state.ts"
import type { OrderedState, ServiceRecord } from "./state.ts"

export type Setting = Omit<Order, keyof OrderStamp>

type Place = Pick<StepState, "config" | "self">

/** What the command sets. Empty for a single act, such as a cleanup. */
export function settingsOf({ config, self }: Place, command: OperatorCommand): readonly Setting[] {
  switch (command.kind) {
    case "service-start":
      return [{ kind: "wanted", subject: command.service, value: "running" }]
    case "service-stop":
      return [{ kind: "wanted", subject: command.service, value: "stopped" }]
    case "service-automatic":
      return [modeSetting(config, command.service, "automatic")]
    case "service-manual":
      return [modeSetting(config, command.service, "manual")]
    case "service-move":
      return [
        { kind: "wanted", subject: command.service, value: "running" },
        {
          kind: "preferred",
          subject: command.service,
          site: self.site,
          value: command.once ? "" : String(command.to),
        },
      ]
    case "node-standby":
    case "node-online":
      return [
        { kind: "standby", subject: String(command.node), value: onIf(command.kind === "node-standby") },
      ]
    case "maintenance-on":
    case "maintenance-off": {
      const setting = { kind: "maintenance", value: onIf(command.kind === "maintenance-on") } as const
      if (command.service !== undefined) return [{ ...setting, subject: command.service }]
      const sites = command.isLocal ? [self.site] : config.sites.map(({ name }) => name)
      return sites.map((site) => ({ ...setting, subject: "", site }))
    }
    default:
      return []
  }
}

function onIf(isOn: boolean | undefined): string {
  return isOn ? "on" : ""
}

/** An order for the mode that the file has anyway only cancels the earlier order. */
function modeSetting(config: ClusterConfig, subject: string, mode: ServiceRecord["mode"]): Setting {
  return { kind: "mode", subject, value: modeInFile(config, subject) === mode ? "" : mode }
}

function modeInFile({ services }: ClusterConfig, service: string): ServiceRecord["mode"] | undefined {
  return services.find(({ name }) => name === service)?.mode
}

/** All settings of a site's state. */
export function settingsIn({ config, self }: Place, state: Omit<OrderedState, "number">): readonly Setting[] {
  const { site } = self
  const ofService = ({ service: subject, ...record }: ServiceRecord): readonly Setting[] => [
    { kind: "wanted", subject, value: record.wanted },
    modeSetting(config, subject, record.mode),
    { kind: "maintenance", subject, value: onIf(record.maintenance) },
    { kind: "preferred", subject, site, value: record.isPreferredOnce ? "" : String(record.preferred ?? "") },
  ]
  return [
    ...state.services.flatMap(ofService),
    ...nodesHere({ config, self }).map(
      (id): Setting => ({ kind: "standby", subject: String(id), value: onIf(state.standby?.includes(id)) }),
    ),
    { kind: "maintenance", subject: "", site, value: onIf(state.maintenance) },
  ]
}

function nodesHere({ config, self }: Place): readonly NodeId[] {
  return config.nodes.filter(({ site }) => site === self.site).map(({ id }) => id)
}

/** Orders that are neither cancelled nor ended. */
export function standingOrders(node: Pick<StepState, "config" | "durable">): readonly Order[] {
  return ordersOf(node).filter(
    ({ value, until }) => value !== "" && (until === undefined || node.config.version < until),
  )
}

/** Whether the configuration lacks what the order is about, or has made it the rule (SPEC OR6). */
export function isObsolete(config: ClusterConfig, { kind, subject, site, value }: Setting): boolean {
  const isNode = (text: string): boolean => config.nodes.some(({ id }) => String(id) === text)
  if (kind === "standby") return !isNode(subject)
  if (site !== undefined && !config.sites.some(({ name }) => name === site)) return true
  if (subject === "") return false
  const mode = modeInFile(config, subject)
  if (mode === undefined) return true
  return kind === "mode" ? mode === value : kind === "preferred" && value !== "" && !isNode(value)
}

/** The state with the settings of the file and the node's orders. Unchanged parts keep their identity. */
export function withOrders<State extends Omit<OrderedState, "number">>(
  node: Place & Pick<StepState, "durable">,
  state: State,
): State {
  const { config, self } = node
  const orders = standingOrders(node).filter(({ site = self.site }) => site === self.site)
  const setTo = (kind: Order["kind"], subject: string): string | undefined =>
    orders.find((each) => each.kind === kind && each.subject === subject)?.value
  const here = orders.length === 0 ? [] : nodesHere(node)
  const services = state.services.map((record) => {
    const { service } = record
    const mode = modeInFile(config, service)
    if (mode === undefined) return record
    // A service that is changed to manual mode keeps running.
    const wanted = setTo("wanted", service) ?? (mode === "automatic" ? "running" : record.wanted)
    const preferred = setTo("preferred", service)
    return withFields(record, {
      mode: (setTo("mode", service) ?? mode) === "manual" ? "manual" : "automatic",
      wanted: wanted === "stopped" ? "stopped" : "running",
      maintenance: setTo("maintenance", service) !== undefined || undefined,
      preferred: record.isPreferredOnce ? record.preferred : here.find((id) => String(id) === preferred),
    })
  })
  const resting = here.filter((id) => setTo("standby", String(id)) !== undefined)
  const standby = resting.length === 0 ? undefined : resting
  return withFields<Omit<OrderedState, "number">>(state, {
    services: services.every((each, index) => each === state.services[index]) ? state.services : services,
    standby: standby?.join() === state.standby?.join() ? state.standby : standby,
    maintenance: setTo("maintenance", "") !== undefined || undefined,
  }) as State
}

function withFields<T extends object>(before: T, fields: Partial<T>): T {
  for (const name in fields) if (fields[name] !== before[name]) return { ...before, ...fields }
  return before
}

const settingFields: ReadonlySet<string> = new Set(["mode", "wanted", "maintenance", "preferred", "standby"])

/** What is the same on all members after each message (SPEC I4). Orders reach them at different times. */
export function agreedText(state: OrderedState): string {
  return JSON.stringify(state, (name, value) => (settingFields.has(name) ? undefined : value))
}
