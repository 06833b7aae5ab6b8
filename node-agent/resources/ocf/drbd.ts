/**
 * A DRBD device of the operator's own configuration, which the agent `ocf:linbit:drbd` of drbd-utils sets up.
 * The rules are in `../drbd/replica.ts`. The cluster writes nothing to such a disk, so its epoch is kept in
 * /var/lib/drbd, and it has no offsets.
 */
import { setTimeout as sleep } from "node:timers/promises"
import { endings } from "../../../protocol/public-phrases.ts"
import type { Obstacle } from "../../core/step/obstacle.ts"
import type { Position } from "../../core/step/replica.ts"
import { bootId } from "../../host/kernel/machine-identity.ts"
import type { DriverContext, Right } from "../context.ts"
import { type Configured, configurationOf, disksOf, driverProblem, minorsOf } from "../drbd/commands.ts"
import { Records } from "../drbd/records.ts"
import { DrbdReplica, noData, realKernel, staleness } from "../drbd/replica.ts"
import type { DiskState } from "../drbd/state.ts"
import { missingProgram } from "../program.ts"
import type { Peer } from "../replica.ts"
import { ocfVariables } from "./agent.ts"
import type { OcfResource } from "./description.ts"
import { cacheAdvice, cacheText, configuredOf, volatileDisks, wrongSettings } from "./drbd-settings.ts"
import { ocfProgram } from "./metadata.ts"
import { promotableVariables } from "./scripted.ts"
import { createStandIns } from "./stand-ins.ts"

/** Variables that the agent always gets. With them, it leaves a disk disconnected when it starts it. */
export const drbdVariables = {
  ...promotableVariables,
  OCF_RESKEY_CRM_meta_clone_max: "2",
  OCF_RESKEY_connect_only_after_promote: "true",
  OCF_RESKEY_require_drbd_module_version_lt: "9.0.0",
}

const generationsKept = 256

/** Time in ms between two checks whether an operator has dealt with a diverged disk. */
const heldInterval = 2_000

/** A held disk tries to connect once in this many checks, in case it had failed for a passing reason. */
const checksPerFollow = 150

export class OwnDrbd extends DrbdReplica {
  readonly #config: OcfResource
  readonly #resource: Configured
  /** The disks beneath the volumes that have a volatile cache. Undefined until DRBD was asked. */
  #cached: readonly string[] | undefined
  #hasSnapshots = true
  /** DRBD's state when the generations were last recorded. */
  #recorded = ""

  /** Tests override `directory` and `kernel`. */
  constructor(config: OcfResource, context: DriverContext, directory = "/var/lib/drbd", kernel = realKernel) {
    const resource = configuredOf(config)
    super(config, context, new Records(`${directory}/quorumbeat-${resource.name}.`), kernel)
    this.#config = config
    this.#resource = resource
  }

  override async obstacle(): Promise<Obstacle | undefined> {
    return missingProgram(ocfProgram(this.#config.agent)) ?? (await super.obstacle())
  }

  protected get minors(): readonly number[] {
    return (this.records.get("minors").match(/\d+/g) ?? []).map(Number)
  }

  protected get portText(): string {
    return `the TCP port of the DRBD resource ${this.#resource.name}`
  }

  protected get secrets(): number {
    return 1
  }

  /** Whatever is on the disk may be out of the reach of a signal, so only the gate can hide its answers. */
  protected get mayGiveUpWrites(): boolean {
    return this.context.isGated === true
  }

  protected async setUp(signal: AbortSignal): Promise<void> {
    const problem = await driverProblem()
    if (problem !== undefined) throw new Error(problem)
    await this.#readConfiguration("refuses")
    const minors = await minorsOf(this.#resource, this.#config.monitorTimeout)
    await this.records.set("minors", minors.join(" "))
    // SPEC DR8.
    if (![bootId(), ""].includes(this.records.get("cached")) && this.records.get("stale") === "")
      await this.records.set("stale", staleness.unflushed)
    await this.records.set("cached", "")
    await this.records.reserve("cached", "epoch")
    await this.#runAgent("start", signal)
  }

  protected async tearDown(signal: AbortSignal): Promise<void> {
    await this.#runAgent("stop", signal)
    // A full disk must not fail a stop. The record then costs at most a failover after a reboot.
    await this.afterReceiving().catch(() => undefined)
  }

  protected connect(_attempt: number, discards: boolean): Promise<void> {
    return this.drbd.connectConfigured(this.#resource, discards)
  }

  protected disconnect(): Promise<void> {
    return this.drbd.disconnectConfigured(this.#resource)
  }

  protected override async beforeReceiving(): Promise<void> {
    if (this.#cached === undefined) await this.#readConfiguration()
    if (this.#cached?.length !== 0) await this.records.set("cached", bootId())
  }

  protected override async afterReceiving(): Promise<void> {
    if (this.records.get("cached") !== bootId()) return
    if (this.#cached === undefined) await this.#readConfiguration()
    for (const disk of this.#cached ?? []) await this.tools.read(["sync", disk])
    await this.records.set("cached", "")
  }

  protected async storedPosition({ isUsable }: DiskState): Promise<Position> {
    if (!isUsable) return noData
    const ended = this.records.get("generations").split(" ")
    const all = await Promise.all(this.minors.map((minor) => this.drbd.generations(minor)))
    // SPEC DR5.
    if (all.some(({ current }) => ended.includes(current))) {
      this.context.log("the disk was rolled back to an earlier generation of its data")
      return { epoch: "0", offset: 1 }
    }
    return { epoch: this.records.get("epoch") || "0", offset: 1 }
  }

  protected writtenOffset(): undefined {
    return undefined
  }

  protected async becomePrimary(right: Right, signal: AbortSignal): Promise<void> {
    await this.promoteDisk(right, signal)
    await this.#recordGenerations()
  }

  protected override belongTo(epoch: string): Promise<void> {
    return this.records.set("epoch", epoch)
  }

  /** Waits for the operator, because DRBD would overwrite the data in place. */
  protected async replaceDiverged(primary: Peer, signal: AbortSignal): Promise<void> {
    if (await this.mayDiscard()) throw new Error("DRBD does not connect; the kernel's log says why")
    const { name } = this.#resource
    const text = "DRBD does not connect, and this disk may have the only copy of acknowledged writes"
    const fix = `Save what you need. To overwrite it: drbdadm down ${name} && drbdadm create-md ${name} && drbdadm up ${name}`
    try {
      for (let checks = 0; ; checks += 1) {
        const { isReceiving, isIncomplete } = this.look()
        const isDue = isReceiving || isIncomplete || checks % checksPerFollow === 0
        const result = isDue && this.look().isUp ? await this.follow(primary, signal) : "diverged"
        if (result === "following") return
        this.shown.set("rejoin", { effect: "no-failover", text, fix })
        await sleep(heldInterval, undefined, { signal })
      }
    } finally {
      this.shown.set("rejoin", undefined)
    }
  }

  protected async tend(state: DiskState): Promise<void> {
    if (this.#cached === undefined) await this.#readConfiguration()
    const inPlace =
      "a resync overwrites the old data in place, because DRBD has no before-resync-target handler"
    this.shown.set(
      "data",
      state.isPrimary && !this.#hasSnapshots ? { effect: "info", text: inPlace } : undefined,
    )
    const cached = this.#cached ?? []
    const text =
      this.records.get("stale") === staleness.unflushed
        ? `a power cut may have taken its last writes from the cache of ${cached.join(", ") || "its disk"}`
        : cached.length > 0 && !state.isPrimary && cacheText(cached)
    this.shown.set("cache", text ? { effect: "info", text, fix: cacheAdvice } : undefined)
    // A generation ends only together with a change of the state.
    const key = `${state.text} ${state.isSuspended}`
    if (key === this.#recorded) return
    if (state.isUsable && (state.isPrimary || state.isReceiving)) await this.#recordGenerations()
    this.#recorded = key
  }

  /** Stores the generations that this disk has left behind, while it has the primary's data (SPEC DR5). */
  async #recordGenerations(): Promise<void> {
    const all = await Promise.all(this.minors.map((minor) => this.drbd.generations(minor)))
    const past = all.flatMap(({ bitmap, history }) => [bitmap ?? [], history].flat())
    const ended = new Set([...past, ...this.records.get("generations").split(" ")])
    for (const each of ["", "0".repeat(15), ...all.map(({ current }) => current)]) ended.delete(each)
    await this.records.set("generations", [...ended].slice(0, generationsKept).join(" "))
  }

  /** A wrong setting in the section `common` never kept a disk from starting, so it is only shown. */
  async #readConfiguration(how?: "refuses"): Promise<void> {
    const { monitorTimeout } = this.#config
    const dump = await configurationOf(this.#resource, monitorTimeout)
    const wrong = wrongSettings(dump)
    const own = wrong.filter(({ isCommon }) => !isCommon).map(({ text }) => text)
    if (how === "refuses" && own.length > 0) throw new Error(own.join("; "))
    const worst = wrong.find(({ isOverridden }) => !isOverridden) ?? wrong[0]
    const consequence = worst?.isOverridden
      ? "is overridden"
      : "could let writes go on without the other node"
    this.shown.set(
      "drbd-settings",
      worst && {
        effect: worst.isOverridden ? "info" : "unsafe",
        text: `a setting of DRBD ${consequence}`,
        fix: `In DRBD's configuration, ${worst.text}.`,
      },
    )
    this.#hasSnapshots = dump.includes("before-resync-target")
    this.#cached = volatileDisks(await disksOf(this.#resource, monitorTimeout))
  }

  async #runAgent(action: "start" | "stop", signal: AbortSignal): Promise<void> {
    const { context } = this
    const config = this.#config
    const timeLimit = config[`${action}Timeout`]
    const run = { action, timeout: timeLimit, interval: config.monitorInterval }
    const standIns = createStandIns(context.runtimeDirectory, `${context.service}~${config.name}`, "")
    const status = await context.run({
      verb: action,
      action: action === "stop" ? action : "change",
      timeLimit,
      signal,
      program: [ocfProgram(config.agent), action],
      environment: {
        ...ocfVariables(config, context.service, run),
        ...standIns,
        ...drbdVariables,
        BASH_ENV: standIns.QUORUMBEAT_STAND_INS ?? "",
      },
    })
    if (status !== 0) throw new Error(endings.exited(status))
  }
}
