/** Finds the units that make up one resource (SPEC SU1). */
import type { ResourceConfig } from "../../../protocol/configuration/cluster.ts"
import { listed, type Systemctl, showUnits, type Unit } from "./systemctl.ts"

export interface UnitGroup {
  /** The unit that the configuration names. */
  readonly main: Unit
  /** Units that start and stop with it, or that it triggers. */
  readonly members: readonly Unit[]
  /** Sockets, timers and the like that would start one of the others. */
  readonly triggers: readonly Unit[]
}

export const agentUnit = "quorumbeat.service"

/** `resources` are those of this node. A unit that one of them names is in no other group. */
export async function readGroup(
  run: Systemctl,
  name: string,
  resources: readonly ResourceConfig[],
): Promise<UnitGroup> {
  const units = [...(await showUnits(run, [name]))]
  const taken = [agentUnit, ...unitNames(resources)]
  const isNew = (id: string): boolean => !taken.includes(id) && !units.some(({ Id }) => Id === id)
  for (;;) {
    const tied = listed(units, "ConsistsOf", "BoundBy", "PropagatesStopTo")
    const certain = [...pulledInBy(units).filter((id) => tied.includes(id)), ...listed(units, "Triggers")]
    const ofTargets = pulledInBy(units.filter(isTarget)).filter((id) =>
      /\.(service|socket|timer|path)$/.test(id),
    )
    const shown = await showUnits(run, [...new Set([...certain, ...ofTargets])].filter(isNew))
    const before = units.length
    for (const each of shown)
      if (isNew(each.Id) && (certain.includes(each.Id) || (await isOnlyFor(run, units, each))))
        units.push(each)
    if (units.length === before) break
  }
  const [main, ...members] = units
  if (main === undefined) throw new Error(`systemd does not show ${name}`)
  return { main, members, triggers: await showUnits(run, listed(units, "TriggeredBy").filter(isNew)) }
}

/** In the order of a stop. */
export function unitsOf({ main, members, triggers }: UnitGroup): readonly Unit[] {
  return [...triggers, main, ...members]
}

export function unitNames(resources: readonly ResourceConfig[]): readonly string[] {
  return resources.flatMap((each) => ("unit" in each ? [String(each.unit)] : []))
}

export function pulledInBy(units: readonly Unit[]): readonly string[] {
  return listed(units, "Wants", "Requires", "BindsTo", "Upholds")
}

export function startersOf(unit: Unit): readonly string[] {
  return listed([unit], "WantedBy", "RequiredBy", "BoundBy", "UpheldBy", "TriggeredBy")
}

/** Whether nothing but `units` starts the unit, directly or through one of its triggers. */
export async function isOnlyFor(run: Systemctl, units: readonly Unit[], unit: Unit): Promise<boolean> {
  const own = [unit, ...(await showUnits(run, listed([unit], "TriggeredBy")))]
  const known = [...units, ...own].map(({ Id }) => Id)
  return unit.LoadState === "loaded" && own.flatMap(startersOf).every((id) => known.includes(id))
}

export function isTarget({ Id }: Unit): boolean {
  return Id.endsWith(".target")
}
