/**
 * Detects that this node reaches no neighbour on the interface of a virtual IP, while another link keeps it
 * in the ring (SPEC G8.6). Its port is up, but the VLAN or the switch's uplink is gone.
 *
 * Silence alone does not locate the fault: in a pair, or behind a dead switch, no node receives anything. So
 * the node asks the other members, and gives up a service only if one of them does reach a neighbour.
 */

import { setTimeout as sleep } from "node:timers/promises"
import { virtualIpsOf } from "../../../protocol/configuration/checks/reserved-addresses.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { viewOf } from "../../../protocol/configuration/scope.ts"
import {
  type AdjustedInstant,
  after,
  millis,
  type NodeId,
  nodeId,
  type ServiceName,
} from "../../../protocol/units.ts"
import type { CommandResult } from "../../core/step/effects.ts"
import type { OperatorCommand } from "../../core/step/events.ts"
import type { Obstacle } from "../../core/step/obstacle.ts"
import { gatewayOf } from "../../host/kernel/address-changes.ts"
import { monotonicNow } from "../../host/kernel/clock.ts"
import { holdersOf, type NetworkInterface } from "../../host/kernel/interface.ts"
import { loadNative } from "../../host/kernel/native.ts"
import { Neighbours } from "../../resources/ip/neighbours.ts"
import { kinds } from "../../resources/kinds.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import type { Question } from "../history/answers.ts"

export interface IsolationOptions {
  readonly config: () => ClusterConfig
  /** Resolves with `undefined` if the real-time process does not answer. */
  readonly command: (command: OperatorCommand) => Promise<CommandResult | undefined>
  /** `obstacle` may now answer differently for the service. */
  readonly changed: (service: ServiceName) => void
}

/** An interface on which this node reaches no neighbour. */
interface Silence {
  readonly device: string
  /** Members that reached a neighbour in the last check, in the last two, and in any two in a row. */
  readonly answered: readonly number[]
  readonly reaching: readonly number[]
  readonly reached: readonly number[]
}

/**
 * Time before the first check, and between two. After a switch has failed, the status of every member shows
 * it within this time.
 */
const checkInterval = millis(2_000)
/** Routers answer ARP in software, and drop some requests. */
const gatewayRequests = 3
const gatewayTimeout = 100

export class Isolation {
  readonly #options: IsolationOptions
  #status: NodeStatus | undefined
  /** Keyed by link number. */
  readonly #silences = new Map<number, Silence>()
  #checkAt: AdjustedInstant | undefined
  #isChecking = false
  /** Members that seemed able to run a service but did not get it. They are not tried again. */
  readonly #ineligible = new Map<ServiceName, readonly number[]>()
  /** The interfaces on which each service must not run. */
  readonly #isolated = new Map<ServiceName, readonly string[]>()

  constructor(options: IsolationOptions) {
    this.#options = options
  }

  obstacle(service: ServiceName, { name }: NetworkInterface): Obstacle | undefined {
    if (this.#isolated.get(service)?.includes(name) !== true) return undefined
    return {
      cause: "isolated",
      detail: `no host is reachable on ${name}, but another node reaches that network`,
    }
  }

  see(status: NodeStatus): void {
    this.#status = status
    const silent = this.#links().flatMap((_, index) => (isSilent(status, index + 1) ? [index + 1] : []))
    for (const link of this.#silences.keys()) if (!silent.includes(link)) this.#silences.delete(link)
    this.#checkAt = silent.length === 0 ? undefined : (this.#checkAt ?? after(monotonicNow(), checkInterval))
    if (this.#checkAt !== undefined && this.#checkAt <= monotonicNow() && !this.#isChecking)
      void this.#check(silent)
    this.#evaluate()
  }

  /** Whether this node reaches a member or the gateway through the interface of one of its links. */
  async reaches(link: number): Promise<boolean> {
    return (await this.#probe(link))?.isReaching === true
  }

  async #check(silent: readonly number[]): Promise<void> {
    this.#isChecking = true
    for (const link of silent) {
      const own = await this.#probe(link)
      if (own === undefined || own.isReaching) this.#silences.delete(link)
      else {
        const answered = await this.#membersReaching(link)
        this.#silences.set(link, withAnswers(this.#silences.get(link), own.device, answered))
      }
    }
    this.#checkAt = undefined
    // Drops the links on which a member was heard meanwhile.
    if (this.#status !== undefined) this.see(this.#status)
    this.#isChecking = false
  }

  async #membersReaching(link: number): Promise<readonly number[]> {
    const { config, command } = this.#options
    const status = this.#status
    const hasIps = (id: NodeId) =>
      viewOf(config(), id).services.some((service) => virtualIpsOf(service, kinds).length > 0)
    const nodes = new Set<number>(
      config()
        .nodes.map(({ id }) => id)
        .filter(hasIps),
    )
    if (status === undefined || !nodes.has(status.node.id)) return []
    const members = membersOf(status).filter(({ id }) => nodes.has(id))
    const text = JSON.stringify({ kind: "reach", link } satisfies Question)
    const results = await Promise.all(
      members.map(({ id }) => command({ kind: "ask", node: nodeId(id), text })),
    )
    // Agents before 0.3.0 answer with an error.
    return members.filter((_, index) => results[index]?.message === "true").map(({ id }) => id)
  }

  /** `undefined` if no interface has the link's address, or the kernel does not answer. */
  async #probe(link: number): Promise<{ readonly device: string; readonly isReaching: boolean } | undefined> {
    const library = await loadNative()
    const links = this.#links()
    const own = links[link - 1]
    const status = this.#status
    if (library.kind === "error" || own === undefined || status === undefined) return undefined
    const interfaceOf = (address: string) =>
      holdersOf(library.value, address).find(({ on }) => !on.isLoopback)?.on
    try {
      const on = interfaceOf(own)
      if (on === undefined) return undefined
      const isHeard = links.some(
        (each, index) => hears(status, index + 1) && interfaceOf(each)?.index === on.index,
      )
      const gateway = isHeard ? undefined : gatewayOf(library.value, on, own)
      const isReaching =
        gateway === undefined ? isHeard : await answers(new Neighbours(library.value, on, gateway), own)
      return { device: on.name, isReaching }
    } catch {
      // The node then neither gives up a service nor offers to take one.
      return undefined
    }
  }

  /** This node's address on each network link. */
  #links(): readonly string[] {
    const self = this.#options.config().nodes.find(({ id }) => id === this.#status?.node.id)
    return self?.links.map(({ host }) => host.split("%")[0] ?? host) ?? []
  }

  #evaluate(): void {
    const status = this.#status
    if (
      status === undefined ||
      (this.#silences.size === 0 && this.#isolated.size === 0 && this.#ineligible.size === 0)
    )
      return
    if (this.#silences.size === 0) this.#ineligible.clear()
    for (const { name, nodes } of this.#options.config().services) {
      const service = status.services.find((each) => each.name === name)
      if (service === undefined) continue
      const before = this.#isolated.get(name) ?? []
      const able = ableMembers(status, service, nodes)
      if (service.state === "running" && service.owner !== status.node.name) this.#ineligible.delete(name)
      // Placement rules such as `anti_affinity` may keep the service off a member.
      if (service.down && before.length > 0)
        this.#ineligible.set(name, [...new Set([...(this.#ineligible.get(name) ?? []), ...able])])
      const eligible = able.filter((id) => this.#ineligible.get(name)?.includes(id) !== true)
      const devices = isolatedDevices(
        [...this.#silences.values()],
        eligible,
        service.owner === status.node.name ? "owner" : "other",
      )
      if (devices.length > 0) this.#isolated.set(name, devices)
      else this.#isolated.delete(name)
      if (devices.join() !== before.join()) this.#options.changed(name)
    }
  }
}

function withAnswers(before: Silence | undefined, device: string, answered: readonly number[]): Silence {
  const reaching = answered.filter((id) => before?.answered.includes(id))
  return { device, answered, reaching, reached: [...new Set([...(before?.reached ?? []), ...reaching])] }
}

/**
 * An owner gives up a service only for a member that currently reaches a neighbour. A non-owner stays
 * excluded even after that member has lost its last neighbour, because the fault was shown to be local.
 */
function isolatedDevices(
  silences: readonly Silence[],
  able: readonly number[],
  role: "owner" | "other",
): readonly string[] {
  return silences
    .filter(({ reaching, reached }) =>
      (role === "owner" ? reaching : reached).some((id) => able.includes(id)),
    )
    .map(({ device }) => device)
}

function ableMembers(
  status: NodeStatus,
  service: NodeStatus["services"][number],
  nodes: readonly number[],
): readonly number[] {
  const { unable, failures, migration_threshold: threshold } = service
  return membersOf(status)
    .filter(({ id, standby }) => nodes.includes(id) && !standby)
    .filter(({ name }) => !unable.some(({ node }) => node === name))
    .filter(({ name }) => !failures.some(({ node, count }) => node === name && count >= threshold))
    .map(({ id }) => id)
}

function membersOf({ node, peers }: NodeStatus): NodeStatus["peers"] {
  return peers.filter(({ site, state }) => site === node.site && state === "alive")
}

function statesOf(status: NodeStatus, link: number): readonly string[] {
  return membersOf(status).flatMap(({ links }) => links.find((each) => each.link === link)?.state ?? [])
}

function hears(status: NodeStatus, link: number): boolean {
  return statesOf(status, link).some((state) => state !== "down")
}

function isSilent(status: NodeStatus, link: number): boolean {
  return statesOf(status, link).length > 0 && !hears(status, link)
}

/** Closes `gateway`. */
async function answers(gateway: Neighbours, own: string): Promise<boolean> {
  try {
    for (let requests = 0; requests < gatewayRequests; requests += 1) {
      gateway.solicit(own)
      await sleep(gatewayTimeout)
      if (gateway.claimants().length > 0) return true
    }
    return false
  } finally {
    gateway.close()
  }
}
