/** The start and stop of a simulated service, resource by resource (SPEC S34). */
import { isStillNeeded } from "../../../protocol/configuration/stop-times.ts"
import type { ServiceName } from "../../../protocol/units.ts"
import { kindOf } from "../../resources/kinds.ts"
import type { Environment } from "../environment.ts"
import type { Host } from "../machine.ts"

/** Worst first. A stop that `lies` passes its check, and the resource is back a moment later. */
export const stopTroubles = ["hangs", "fails", "lies"] as const

type Trouble = (typeof stopTroubles)[number]

export interface ResourceStart {
  /** Time in ms until the start ends. */
  readonly takes: number
  readonly fails: boolean
  /** It begins with a write to the primary, and waits until that is acknowledged. */
  readonly writes?: boolean
}

export class WorldResources {
  /** By `node:service:resource`. */
  readonly troubles = new Map<string, Trouble>()
  /** By `node:service`: how the resources after one with replicas start. Otherwise they succeed at once. */
  readonly laterStarts = new Map<string, readonly ResourceStart[]>()
  readonly #around: Environment

  constructor(around: Environment) {
    this.#around = around
  }

  /** Returns the worst trouble that the stop meets. */
  stop(host: Host, service: ServiceName): Trouble | undefined {
    if (this.troubles.size === 0 || !host.running.has(service)) return undefined
    const members = (host.config.services.find(({ name }) => name === service)?.resources ?? []).map(
      (each) => ({
        name: each.name,
        isProgram: kindOf(each).needsFiles,
        trouble: this.troubles.get(`${host.id}:${service}:${each.name}`),
      }),
    )
    const unstopped: typeof members = []
    const met = new Set<Trouble | undefined>()
    for (const member of [...members].reverse()) {
      if (isStillNeeded(members, member, unstopped)) continue
      this.#around.hooks?.resourceStopping(
        host,
        service,
        member.name,
        unstopped.map(({ name }) => name),
      )
      met.add(member.trouble)
      if (member.trouble === "fails" || member.trouble === "hangs") unstopped.push(member)
    }
    return stopTroubles.find((each) => met.has(each))
  }
}
