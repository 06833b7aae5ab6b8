/** What the checks of fence devices have found, on this node and on the other members (SPEC S42). */
import type { FenceDevice, ServiceConfig } from "../../../../protocol/configuration/cluster.ts"
import { namesOf } from "../../../../protocol/proof-sheet/grade.ts"
import type { NodeId } from "../../../../protocol/units.ts"
import { announcesFencing } from "../../../../protocol/version.ts"
import { beginAct, endAct, updateView } from "../../quorum/view.ts"
import type { PlugFaults } from "../../replicated/messages.ts"
import { order, ringVersion } from "../../ring/token.ts"
import type { NodeEvent } from "../../step/events.ts"
import { report } from "../../step/notices.ts"
import { nameOf, withEntry, withoutEntry } from "../../step/step.ts"
import type { ServiceState, ServiceStep } from "../state.ts"

/** Reports each device that fails, and reports when all devices respond again. */
export function onDeviceChecked(
  step: ServiceStep,
  { device, node: target, problem }: NodeEvent & { readonly kind: "fence-device-checked" },
): void {
  const { node } = step
  const key = plugKey(device, target)
  if (problem === node.deadDevices.get(key)) return
  node.deadDevices =
    problem === undefined ? withoutEntry(node.deadDevices, key) : withEntry(node.deadDevices, key, problem)
  const plug = target === undefined ? "" : `${nameOf(node, target)}: `
  if (problem !== undefined)
    report(step, "fence-device-failed", node.self.name, `${device}: ${plug}${problem}`)
  else if (node.deadDevices.size === 0) report(step, "fence-device-ok", node.self.name, device)
}

/** Identifies a node's plug, or without a node the whole device. */
function plugKey(device: string, target: NodeId | undefined): string {
  return target === undefined ? device : `${device}:${target}`
}

/** A node does not check its own plug, so its peers tell it. A new view starts without these reports. */
export function reportPlugs(step: ServiceStep): void {
  const { node } = step
  const { view, self } = node
  const sent = view?.plugFaults?.get(self.id)
  if (view === undefined || (node.deadDevices.size === 0 && sent === undefined)) return
  if (node.membership.kind !== "operational" || ringVersion(node) < announcesFencing) return
  const faults = view.members
    .filter((id) => id !== self.id && !devicesOf(node, id).every((each) => works(node, each, id)))
    .map((id) => [id, canBeTurnedOff(node, id)] as const)
  if (faults.join() !== (sent ?? []).join() && beginAct(node, "plugs")) order(step, { kind: "plugs", faults })
}

export function onPlugsDelivered(node: ServiceState, origin: NodeId, faults: PlugFaults): void {
  if (origin === node.self.id) endAct(node, "plugs")
  updateView(node, ({ plugFaults = new Map() }) => ({
    plugFaults: faults.length > 0 ? withEntry(plugFaults, origin, faults) : withoutEntry(plugFaults, origin),
  }))
}

/** What other members have found wrong with this node's own devices. */
export function ownPlugFaults({
  view,
  self,
  config,
}: ServiceState): readonly { problem: string; hasOtherLevel: boolean }[] {
  return [...(view?.plugFaults ?? [])].flatMap(([origin, faults]) => {
    const problem = `a fence device of ${self.name} fails its check on ${namesOf(config, [origin])}`
    return faults.flatMap(([id, hasOtherLevel]) => (id === self.id ? [{ problem, hasOtherLevel }] : []))
  })
}

function devicesOf({ config }: ServiceState, id: NodeId): readonly FenceDevice[] {
  return (config.fences ?? []).filter((device) => device.nodes.some(({ node }) => node === id))
}

/** Devices that did not answer this node. */
export function silentDevices(node: ServiceState, { nodes }: ServiceConfig): readonly string[] {
  const devices = new Set(nodes.flatMap((id) => devicesOf(node, id)))
  return [...devices].flatMap(({ name }) => {
    const problem = node.deadDevices.get(name)
    if (problem !== undefined) return `fence device ${name} is not used, because its check failed: ${problem}`
    return nodes.flatMap((id) => {
      const ofPlug = node.deadDevices.get(plugKey(name, id))
      return ofPlug === undefined
        ? []
        : `fence device ${name} cannot fence ${namesOf(node.config, [id])}: ${ofPlug}`
    })
  })
}

/** Whether all devices of some level answer. */
export function canBeTurnedOff(node: ServiceState, id: NodeId): boolean {
  const devices = devicesOf(node, id)
  return devices.some(({ level }) =>
    devices.filter((each) => each.level === level).every((each) => works(node, each, id)),
  )
}

function works({ deadDevices }: ServiceState, { name }: FenceDevice, id: NodeId): boolean {
  return !deadDevices.has(name) && !deadDevices.has(plugKey(name, id))
}
