/** The virtual IPs and ports that the gate controls on this node (SPEC G). */

import { zoned } from "../../protocol/configuration/address.ts"
import {
  hasPrograms,
  isAddressOf,
  virtualIpsOf,
} from "../../protocol/configuration/checks/reserved-addresses.ts"
import type { ClusterConfig, ServiceConfig } from "../../protocol/configuration/cluster.ts"
import { gatedOf } from "../../protocol/configuration/kind.ts"
import { addressesOf } from "../../protocol/configuration/node-addresses.ts"
import { viewOf } from "../../protocol/configuration/scope.ts"
import { type NodeId, type ServiceName, serviceName } from "../../protocol/units.ts"
import { prerequisitesOf } from "../core/service/coordinator/sequence.ts"
import { areServicesIdle } from "../core/service/idle.ts"
import type { Activation, ServiceState } from "../core/service/state.ts"
import type { NodeEvent } from "../core/step/events.ts"
import type { RecordedAddress } from "../host/files/address-record.ts"
import { readDocument } from "../host/files/configuration-document.ts"
import type { PortUse } from "../host/kernel/gate/database-rules.ts"
import type { Gate, GatedServices } from "../host/kernel/gate/gate.ts"
import type { Transition } from "../host/kernel/gate/switchover.ts"
import { kinds } from "../resources/kinds.ts"
import type { GateState } from "../status/report/host-status.ts"

/** No service can have this name, so no lease opens its addresses. */
const noService = serviceName("(none)")

/**
 * `ofMachine` lists the virtual IPs that pass as the machine's own addresses. `strays` stay closed even if
 * their service is no longer for this node (SPEC G8.4), and so do the ports of `abandoned` (SPEC GB5).
 */
export function gatedServices(
  { services, nodes, nextStep, timings }: ClusterConfig,
  self: NodeId,
  ofMachine: readonly string[] = [],
  strays: readonly string[] = [],
  abandoned: readonly ServiceConfig[] = [],
): GatedServices {
  const own = viewOf({ services, nodes }, self).services
  // Blocking a node's address would break the ring. The service with that IP is disabled (SPEC C21).
  const site = nodes.find(({ id }) => id === self)?.site
  const reached = nodes.map((node) =>
    node.site === site ? node : { ...node, links: [], wanBind: undefined },
  )
  const addresses = own.flatMap(({ name, resources }) => {
    const all = virtualIpsOf({ resources }, kinds)
    const gated = all
      .filter((ip) => !isAddressOf(reached, ip.address) && !ofMachine.includes(zoned(ip)))
      .map(zoned)
    return all.length === 0 ? [] : [[name, gated] as const]
  })
  const unassigned = strays.filter((stray) => !addresses.some(([, gated]) => gated.includes(stray)))
  if (unassigned.length > 0) addresses.push([noService, unassigned])
  // Under its own name, such a database would pass for a replica.
  const closed = abandoned.map((service) => ({
    ...service,
    name: serviceName(`(abandoned ${service.name})`),
  }))
  const ports = [...own, ...closed].flatMap((service) =>
    gatedOf(service, kinds).flatMap((gated) =>
      "port" in gated ? [[service.name, gated.port] as const] : [],
    ),
  )
  const servicePorts = [...own, ...closed, ...returning(nextStep, services, self)].flatMap((service) => {
    const all = gatedOf(service, kinds).flatMap((gated) =>
      "servicePort" in gated ? [gated.servicePort] : [],
    )
    return all.length === 0 ? [] : [[service.name, all] as const]
  })
  return {
    addresses: new Map(addresses),
    ports: new Map(ports),
    nodes: ports.length === 0 ? [] : addressesOf(nodes),
    servicePorts: new Map(servicePorts),
    own: [...addressesOf(nodes.filter(({ id }) => id === self)), ...ofMachine],
    lease: timings.lease,
  }
}

export function addressesOfServices({
  services,
}: Pick<ClusterConfig, "services">): readonly Omit<RecordedAddress, "of">[] {
  return services.flatMap((service) =>
    virtualIpsOf(service, kinds).map(({ address, device }) => ({ address, device, service: service.name })),
  )
}

/** The virtual IPs of all nodes, including those that a later step of a change adds. */
export function virtualIpsAnywhere(config: ClusterConfig): readonly string[] {
  const next = config.nextStep && readDocument(config.nextStep.document)?.config
  return [...addressesOfServices(config).map(zoned), ...(next === undefined ? [] : virtualIpsAnywhere(next))]
}

/** Services that a later step of a change adds. Their ports stay closed until then (SPEC G11.4). */
function returning(
  nextStep: ClusterConfig["nextStep"],
  present: readonly ServiceConfig[],
  self: NodeId,
): readonly ServiceConfig[] {
  const next = nextStep && readDocument(nextStep.document)?.config
  if (next === undefined) return []
  const added = viewOf(next, self).services.filter(({ name }) => !present.some((each) => each.name === name))
  return [...added, ...returning(next.nextStep, [...present, ...added], self)]
}

/** Call after each step. */
export function writeGate(gate: Gate, node: ServiceState): void {
  gate.setPorts((service, before) => portUseOf(node.activations.get(service), before))
  if (!areServicesIdle(node) || gate.switchover.hasTransitions)
    gate.switchover.set((service) => transitionOf(node, service))
  gate.write()
}

/**
 * A stopped service still runs as a replica (SPEC RS1). A primary remains the primary while it is stopping,
 * and while only the resources after it restart.
 */
export function portUseOf(activation: Activation | undefined, before: PortUse): PortUse {
  if (activation?.phase === "running") return "primary"
  const isChanging = activation?.phase === "starting" || activation?.phase === "stopping"
  if (isChanging && before === "primary") return "primary"
  return activation?.phase === "stopped" && activation.epoch === undefined ? "replica" : "closed"
}

/** An address is not `starting` if nothing starts with it or after it, because a refusal is then true. */
function transitionOf({ activations, config }: ServiceState, service: ServiceName): Transition | undefined {
  const activation = activations.get(service)
  if (activation?.phase === "stopping" || activation?.right?.drain !== undefined) return "stopping"
  if (activation?.phase !== "starting") return undefined
  const isAwaited = config.services.some((each) =>
    each.name === service ? hasPrograms(each, kinds) : prerequisitesOf(each).includes(service),
  )
  return isAwaited ? "starting" : undefined
}

export function gateAtStart(state: GateState): Pick<ServiceState, "gate" | "gateFault"> {
  if (state.kind !== "missing") return { gate: state.kind }
  return { gate: state.kind, gateFault: { reason: state.reason, blocks: state.blocks } }
}

export function gateChanged(state: GateState): NodeEvent {
  if (state.kind !== "missing") return { kind: "gate-changed", missing: undefined }
  return { kind: "gate-changed", missing: state.reason, blocks: state.blocks }
}
