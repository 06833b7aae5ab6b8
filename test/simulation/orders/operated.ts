/** A world in which an operator waits for each answer, and which notes every start of a service. */

import { hasQuorum } from "../../../node-agent/core/quorum/rights.ts"
import type { CommandResult, NodeEffect } from "../../../node-agent/core/step/effects.ts"
import type { OperatorCommand } from "../../../node-agent/core/step/events.ts"
import type { Host } from "../../../node-agent/simulation/machine.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { serviceName } from "../../../protocol/units.ts"
import { readDocument } from "../faults/documents.ts"
import { World } from "../world/world.ts"

export const ledger = serviceName("ledger")
export const stop = { kind: "service-stop", service: ledger } as const
export const start = { kind: "service-start", service: ledger } as const

export class Operated extends World {
  /** The nodes that have started the service since the last answer. */
  starts: number[] = []

  constructor(config: ClusterConfig, seed = 1) {
    super(config, { seed, readConfiguration: readDocument })
  }

  get ids(): readonly number[] {
    return [...this.hosts.keys()]
  }

  /** Starts all agents, and waits for the service. */
  up(): this {
    this.start()
    if (!this.runs()) throw new Error("the service did not start")
    this.run(3_000)
    return this
  }

  runs(limit = 90_000): boolean {
    return this.runUntil(() => this.active(ledger).length === 1, limit)
  }

  give(at: number, command: OperatorCommand): CommandResult {
    const request = this.command(at, command)
    const answer = () => this.answers.find((each) => each.request === request)?.result
    this.runUntil(() => answer() !== undefined, 15_000)
    this.starts = []
    return answer() ?? { kind: "refused", reason: "timeout", message: "no answer" }
  }

  isInCharge(id: number): boolean {
    const { node } = this.host(id)
    if (node === undefined || !hasQuorum(node, node.steppedAt)) return false
    return node.sites.size === 0 || [...node.tickets.values()].every((each) => each.gainedAt !== undefined)
  }

  /** Waits until the node's site could start the service, and then some more. */
  takesOver(id: number): boolean {
    const result = this.runUntil(() => this.isInCharge(id), 120_000)
    this.run(8_000)
    return result
  }

  /** What is wrong, unless the node's site takes over and leaves the service off. */
  keepsOff(id: number): string | undefined {
    if (!this.takesOver(id)) return `node ${id} did not take over`
    return this.starts.length > 0
      ? `OR: node ${this.starts[0]} started the service against an order`
      : this.violations[0]
  }

  protected override effect(host: Host, effect: NodeEffect): void {
    if (effect.kind === "start-service" && effect.service === ledger) this.starts.push(host.id)
    super.effect(host, effect)
  }
}
