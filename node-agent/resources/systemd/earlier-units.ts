/** Remembers which units ran before `service add`, and starts them again if the service fails (SPEC SU12). */
import * as v from "valibot"
import type { ResourceConfig } from "../../../protocol/configuration/cluster.ts"
import { isInactive } from "./findings.ts"
import { readGroup, unitNames, unitsOf } from "./group.ts"
import { type Systemctl, showUnits, systemctl } from "./systemctl.ts"

export const unitQuestion = v.object({
  kind: v.literal("unit"),
  verb: v.picklist(["note", "look", "restore"]),
  unit: v.string(),
})
export type UnitQuestion = v.InferOutput<typeof unitQuestion>

export interface UnitAnswer {
  /** For `look`, of the unit. Otherwise of the noted units of its group. */
  readonly state: "running" | "changing" | "stopped"
  /** Changes with each restart of a running unit. */
  readonly run?: string
}

export class EarlierUnits {
  readonly #run: Systemctl
  readonly #noted = new Map<string, { readonly ids: readonly string[]; isRestored: boolean }>()

  constructor(run = systemctl) {
    this.#run = run
  }

  /** `managed` are the resources of the active configuration. Repeat `restore` while it says `changing`. */
  async answer({ verb, unit }: UnitQuestion, managed: readonly ResourceConfig[]): Promise<UnitAnswer> {
    if (verb === "look") return this.#stateOf([unit])
    if (unitNames(managed).includes(unit)) throw new Error(`${unit} belongs to the cluster`)
    if (verb === "note") {
      const ids = unitsOf(await readGroup(this.#run, unit, managed))
        // A job that a timer has started need not run again.
        .filter(
          (member) => !isInactive(member) && (member.Type !== "oneshot" || member.RemainAfterExit === "yes"),
        )
        .map(({ Id }) => Id)
      this.#noted.set(unit, { ids, isRestored: false })
      return { state: ids.length > 0 ? "running" : "stopped" }
    }
    const noted = this.#noted.get(unit)
    if (!noted?.ids.length) throw new Error(`this agent has not seen ${unit} running`)
    if (!noted.isRestored) {
      // The failed starts may have used up the start limit. This fails for a unit that is not loaded.
      await this.#run("reset-failed", "--", ...noted.ids).catch(() => undefined)
      await this.#run("start", "--no-block", "--", ...noted.ids)
      noted.isRestored = true
    }
    return this.#stateOf(noted.ids)
  }

  async #stateOf(ids: readonly string[]): Promise<UnitAnswer> {
    const units = await showUnits(this.#run, ids)
    if (units.every(({ ActiveState }) => ActiveState === "active"))
      return { state: "running", run: units.map(({ InvocationID }) => InvocationID).join() }
    return { state: units.some((unit) => isInactive(unit) && !Number(unit.Job)) ? "stopped" : "changing" }
  }
}
