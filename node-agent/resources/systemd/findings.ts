/** Decides from the state of its units whether a resource is running (SPEC SU2, SU3). */
import { endings } from "../../../protocol/public-phrases.ts"
import type { Finding } from "../resource.ts"
import { isTarget, type UnitGroup, unitsOf } from "./group.ts"
import { isGuarded } from "./guards.ts"
import { milliseconds, type Unit } from "./systemctl.ts"

export interface Processes {
  readonly exist: (unit: Unit) => boolean
  /** Whether the unit's start left a daemon that systemd does not watch. */
  readonly areExpected: (unit: Unit) => boolean
  /** Whether this run of the unit has a workload outside its control group, which only ExecStop ends. */
  readonly areOutside: (unit: Unit) => boolean
}

/** In ms. With a longer RestartSec, the cluster repairs a unit sooner than systemd. */
const restartDelayMax = 5_000

/** On the node that has started the resource, it is running only if all of it is. */
export function findingOnOwner(group: UnitGroup, processes: Processes): Finding {
  const own = findingOf(group.main, "the unit", processes)
  if (own.kind === "stopped") {
    // Waiting for a member would not bring the unit back.
    const remains = remainsOf(group, processes)
    return remains.kind === "changing" ? { ...remains, kind: "failed" } : remains
  }
  if (own.kind !== "running") return own
  const findings = watchedMembers(group).map((unit): Finding => {
    const finding = findingOf(unit, unit.Id, processes)
    return finding.kind === "stopped"
      ? { kind: "failed", reason: `${unit.Id} is ${unit.ActiveState}` }
      : finding
  })
  return (
    findings.find(({ kind }) => kind === "failed") ?? findings.find(({ kind }) => kind !== "running") ?? own
  )
}

/** On other nodes, it is running if any of it is, or is about to. */
export function findingOnStandby(group: UnitGroup, processes: Processes): Finding {
  // systemd will skip the queued start of a guarded unit.
  const settled = (unit: Unit): Unit => (isGuarded(unit) ? { ...unit, Job: "" } : unit)
  const main = settled(group.main)
  const members = group.members.map(settled)
  const isUp = (unit: Unit): boolean =>
    isActive(unit) || unit.ActiveState === "activating" || (isInactive(unit) && hasJob(unit))
  if ([main, ...members].some(isUp)) return { kind: "running" }
  return remainsOf({ main, members, triggers: group.triggers.map(settled) }, processes)
}

/** `stopped` if nothing is left of the group, and `changing` while systemd is still at work. */
export function remainsOf(group: UnitGroup, processes: Processes): Finding {
  const findings = unitsOf(group).map((unit): Finding => {
    const name = unit === group.main ? "the unit" : unit.Id
    if (!isActive(unit)) return findingOf(unit, name, processes)
    const but = isInactive(group.main) ? `${endings.unitIs(group.main.ActiveState)}, but ` : ""
    return { kind: hasJob(unit) ? "changing" : "failed", reason: `${but}${name} is still active` }
  })
  const first = (kind: Finding["kind"]): Finding | undefined => findings.find((each) => each.kind === kind)
  return first("changing") ?? first("failed") ?? { kind: "stopped" }
}

/** The members that do the work of a unit without a process. Jobs and skipped units may be inactive. */
export function watchedMembers({ main, members }: UnitGroup): readonly Unit[] {
  if (!isTarget(main) && main.SubState !== "exited") return []
  return members.filter((unit) => {
    const isJob = unit.TriggeredBy !== "" || (unit.Type === "oneshot" && unit.RemainAfterExit === "no")
    const isSkipped =
      unit.ConditionResult === "no" && unit.ConditionTimestamp !== "" && members.some(isActive)
    return unit.LoadState === "loaded" && !isJob && !isSkipped
  })
}

function findingOf(unit: Unit, name: string, processes: Processes): Finding {
  const state = endings.unitIs(unit.ActiveState, name)
  if (isActive(unit))
    return unit.SubState === "exited" && processes.areExpected(unit) && !processes.exist(unit)
      ? { kind: "failed", reason: `${state}, but all its processes have exited` }
      : { kind: "running" }
  if (unit.SubState === "auto-restart" && milliseconds(unit.RestartUSec) > restartDelayMax)
    return { kind: "failed", reason: `${name} has exited, and its RestartSec is ${unit.RestartUSec}` }
  if (["activating", "deactivating"].includes(unit.ActiveState))
    return { kind: "changing", reason: `monitor: ${state}` }
  if (!isInactive(unit)) return { kind: "failed", reason: `monitor: ${state}` }
  if (hasJob(unit)) return { kind: "changing", reason: `monitor: ${name} is waiting for another unit` }
  if (unit.ActiveState === "failed" && processes.areOutside(unit))
    return { kind: "failed", reason: `ExecStop failed; clean up, then systemctl reset-failed ${unit.Id}` }
  return processes.exist(unit)
    ? { kind: "failed", reason: `${state}, but some of its processes still run` }
    : { kind: "stopped" }
}

function isActive({ ActiveState }: Unit): boolean {
  return ["active", "reloading", "refreshing"].includes(ActiveState)
}

export function isInactive({ ActiveState }: Unit): boolean {
  return ActiveState === "inactive" || ActiveState === "failed"
}

function hasJob({ Job }: Unit): boolean {
  return Number(Job) > 0
}
