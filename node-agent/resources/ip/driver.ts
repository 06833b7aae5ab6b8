/**
 * An `ip` resource: one `IpResource` for each of its addresses. They start side by side, so that the checks
 * for duplicates do not add up in a takeover. The resource has failed if one address has.
 */

import type { Obstacle } from "../../core/step/obstacle.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import type { DriverContext, Right } from "../context.ts"
import type { Driver, Finding, Resource } from "../resource.ts"
import { IpResource } from "./address.ts"
import { ipProblems } from "./check.ts"
import { addressesIn, type IpResource as IpConfig } from "./description.ts"

export const ipDriver: Driver<IpConfig> = {
  create: (config, context) => new Addresses(config, context),
  async leaveRunning(config) {
    const addresses = addressesIn(config).map(({ address, prefix }) => `${address}/${prefix}`)
    return `add ${addresses.join(", ")} to this machine's network configuration`
  },
  async checkMachine(config) {
    const problems = await Promise.all(addressesIn(config).map(ipProblems))
    return { problems: [...new Set(problems.flat())], warnings: [] }
  },
}

class Addresses implements Resource {
  readonly config: IpConfig
  readonly isCheckCheap = true
  readonly #all: readonly IpResource[]

  constructor(config: IpConfig, context: DriverContext) {
    this.config = config
    this.#all = addressesIn(config).map((ip) => new IpResource({ ...config, ...ip }, context))
  }

  async start(right: Right, signal: AbortSignal): Promise<void> {
    await this.#each((address) => address.start(right, signal))
  }

  async prepare(): Promise<void> {
    await this.#each((address) => address.prepare())
  }

  async stop(): Promise<void> {
    await this.#each((address) => address.stop())
  }

  async monitor(epoch: string, signal?: AbortSignal): Promise<Finding> {
    const findings = await this.#each((address) => address.monitor(epoch, signal))
    const failed = findings.find(({ kind }) => kind === "failed")
    if (failed !== undefined) return failed
    const missing = this.#all.filter((_, index) => findings[index]?.kind === "stopped")
    if (missing.length === 0) return { kind: "running" }
    if (missing.length === findings.length) return { kind: "stopped" }
    return { kind: "failed", reason: `missing: ${missing.map(({ config }) => config.address).join(", ")}` }
  }

  obstacle(): Promise<Obstacle | undefined> {
    return this.#first((address) => address.obstacle())
  }

  standingObstacle(): Promise<Obstacle | undefined> {
    return this.#first((address) => address.standingObstacle())
  }

  precheck(): Promise<Obstacle | undefined> {
    return this.#first((address) => address.precheck())
  }

  impairment(): Obstacle | undefined {
    return this.#all.map((address) => address.impairment()).find(Boolean)
  }

  configure({ announceRate }: IpConfig): void {
    for (const address of this.#all) address.setRate(announceRate)
  }

  see(status: NodeStatus): void {
    for (const address of this.#all) address.see(status)
  }

  close(): void {
    for (const address of this.#all) address.close()
  }

  async #first(ask: (address: IpResource) => Promise<Obstacle | undefined>): Promise<Obstacle | undefined> {
    return (await this.#each(ask)).find(Boolean)
  }

  /** Rejects only after all have finished, so that nothing is still under way when the next verb begins. */
  async #each<T>(verb: (address: IpResource) => Promise<T>): Promise<readonly T[]> {
    const results = await Promise.allSettled(this.#all.map(verb))
    return results.map((result) => {
      if (result.status === "rejected") throw result.reason
      return result.value
    })
  }
}
