/** A cluster with one pointer outside it, and nodes whose way to clients breaks. It plays the control process. */
import type { OperatorCommand } from "../../../node-agent/core/step/events.ts"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { calmRing } from "../../support/calm.ts"
import { resource } from "../../support/config-builder.ts"
import { configOf, type LayoutName, selfLease } from "../../support/layouts.ts"
import { probeUplinks } from "../services/forecast-trials.ts"
import { World } from "../world/world.ts"

export const web = serviceName("web")
export const route = {
  kind: "command",
  name: "route",
  pointer: true,
  start: ["/opt/set"],
  monitor: ["/opt/check"],
}

/** `token`: wrong credentials that no probe finds. `key`: a probe finds them. `port`: the firewall is closed. */
export type WayFault = "token" | "key" | "port"

const failure = { pointer: "route", reason: "unauthorized" }
const timings = { ...calmRing, mandate_ttl_ms: 4_000, wan_silent_ms: 3_000, voice_ttl_ms: 10_000 }

export class ClientWays {
  readonly world: World
  readonly faults = new Map<number, WayFault | undefined>()
  /** The owner of each activation so far. */
  readonly owners: number[] = []
  #pointsTo: number | undefined
  #duty = { epoch: "", failures: 0 }

  constructor(
    layout: LayoutName,
    keys: object = {},
    { others = [] as readonly object[], more = {}, seed = 1 } = {},
  ) {
    const service = [...others, { name: web, ...selfLease, resource: [resource("daemon"), route], ...keys }]
    this.world = new World(configOf(layout, { service, timings, ...more }), { seed })
    this.world.start()
    this.run(15)
    probeUplinks(this.world)
    this.run(2)
  }

  /** Without a fault, the node is repaired. */
  set(id: number, fault?: WayFault): void {
    this.faults.set(id, fault)
    const reason = fault === "port" ? "port 80 is closed" : undefined
    this.world.event(nodeId(id), { kind: "reachability-checked", service: web, reason })
    this.#tell(id, "unable", fault === "key")
    this.run(2)
  }

  run(seconds: number): void {
    for (let second = 0; second < seconds; second += 1) {
      this.world.run(1_000)
      for (const owner of this.world.active(web)) this.#keepPointer(owner)
    }
  }

  /** Returns the answer. */
  order(id: number, command: OperatorCommand): string | undefined {
    const request = this.world.command(id, command)
    this.run(15)
    return this.world.answers.find((answer) => answer.request === request)?.result.message
  }

  /** The node that answers a client. */
  get serving(): number | undefined {
    return this.world.active(web).find((id) => id === this.#pointsTo && this.faults.get(id) !== "port")
  }

  #keepPointer(owner: number): void {
    const epoch = this.world.epochOf(owner, web) ?? ""
    if (epoch !== this.#duty.epoch) {
      this.#duty = { epoch, failures: 0 }
      this.owners.push(owner)
    }
    const fails = (this.faults.get(owner) ?? "port") !== "port"
    this.#duty.failures = fails ? this.#duty.failures + 1 : 0
    if (!fails) this.#pointsTo = owner
    if (!fails || this.#duty.failures === 30) this.#tell(owner, "wrong", fails)
  }

  #tell(id: number, state: "wrong" | "unable", fails: boolean): void {
    this.world.event(nodeId(id), {
      kind: "pointers-checked",
      service: web,
      state,
      failure: fails ? failure : undefined,
    })
  }
}
