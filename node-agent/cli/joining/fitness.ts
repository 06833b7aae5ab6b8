/** Before a machine joins: can it do its part, and what changes for the next failure? (SPEC LC25). */
import { spawnSync } from "node:child_process"
import type { ClusterConfig, NodeConfig } from "../../../protocol/configuration/cluster.ts"
import { tickObstacle } from "../../../protocol/configuration/profiles.ts"
import { viewOf } from "../../../protocol/configuration/scope.ts"
import { ok } from "../../../protocol/result.ts"
import { checkMachine } from "../../control/preflight/check.ts"
import { readEditedText } from "../../host/files/toml-file.ts"
import type { JoinPlan } from "../../host/joining/server.ts"
import { kernelTick } from "../../host/kernel/clock.ts"
import { loadNative } from "../../host/kernel/native.ts"
import { type Line, print, succeeded } from "../../host/output.ts"
import { failoverChanges } from "../config/preview/next-failure.ts"
import { findingLines } from "../config/preview/preflight.ts"
import { confirmed, hasTerminal } from "../operator/action.ts"
import { type EnabledUnit, enabledUnits, mayDisable } from "../operator/enabled-units.ts"
import { accept, type Risk, watchdogRisk } from "../operator/watchdog-risk.ts"

export interface Fitness {
  /** These lines come before all other output. */
  readonly losses: readonly Line[]
  readonly lines: readonly Line[]
  /** Units of the cluster's services that systemd starts at boot. */
  readonly enabled: readonly EnabledUnit[]
  /** The machine cannot do a part of its work, or a service loses its automatic failover. */
  readonly isDoubtful: boolean
  /** Set if the node gets a watchdog. */
  readonly risk: Risk | undefined
}

/** Returns `undefined` if the plan has no such node. The inviting node then refuses it, and says why. */
export async function fitnessFor(plan: JoinPlan, name: string): Promise<Fitness | undefined> {
  const active = succeeded(readEditedText(plan.before))
  const next = succeeded(readEditedText(plan.after))
  const node = next.nodes.find((each) => each.name === name)
  if (node === undefined) return undefined
  const { services, clones } = viewOf(next, node.id)
  const checklist = {
    services: [...services, ...clones].map((each) => each.name),
    fences: fencesUsedBy(next, node),
    watchdog: node.watchdog !== undefined,
  }
  // There is no other node's data here to compare with.
  const found = (await checkMachine(next, node, checklist)).filter(({ dataId }) => dataId === undefined)
  const findings = [{ node, checklist, answer: ok(found) }]
  const down = plan.down.filter((each) => each !== name)
  const { losses, changes } = failoverChanges(active, next, findings, { down })
  const hasProblem = found.some(({ level, enabledUnit }) => level === "problem" && enabledUnit === undefined)
  const parts = [
    ...checklist.services,
    ...checklist.fences.map((device) => `fence device ${device}`),
    ...(checklist.watchdog ? ["a watchdog"] : []),
  ]
  const passed = hasProblem || parts.length === 0 ? [] : [`machine     ok: it can run ${parts.join(", ")}`]
  const unfit = (next.profile === "fast" ? await obstaclesToFast() : []).map(
    (text) => `machine     WARNING: it may be unable to run the profile fast: ${text}`,
  )
  const guarded = services.find(({ proof }) => proof.kind === "watchdog")
  const isNew = !active.nodes.some(({ id }) => id === node.id)
  return {
    losses,
    enabled: enabledUnits(findings),
    lines: [...passed, ...unfit, ...findingLines(findings), ...changes],
    isDoubtful: hasProblem || unfit.length > 0 || losses.length > 0,
    risk: isNew && guarded !== undefined ? watchdogRisk(next, guarded) : undefined,
  }
}

/** A node never fences itself. */
function fencesUsedBy({ fences = [] }: ClusterConfig, { id }: NodeConfig): readonly string[] {
  return fences.filter(({ nodes }) => nodes.some(({ node }) => node !== id)).map(({ name }) => name)
}

/**
 * Rejects if the operator does not agree. A script only gets warnings, because it may install more later.
 * Returns the units to disable.
 */
export async function agreeTo(
  { lines, isDoubtful, risk, enabled }: Fitness,
  yes: boolean,
): Promise<readonly EnabledUnit[]> {
  for (const line of lines) print(line)
  if (isDoubtful && !yes && hasTerminal()) await confirmed("this machine would join despite the warnings")
  if (risk !== undefined) await accept(risk, yes)
  return (yes || hasTerminal()) && (await mayDisable(enabled, yes)) ? enabled : []
}

/** Why this machine cannot run the profile `fast`. */
async function obstaclesToFast(): Promise<readonly string[]> {
  const native = await loadNative()
  const slowTick = tickObstacle(kernelTick(native.kind === "ok" ? native.value : undefined))
  const isGranted = spawnSync("chrt", ["--fifo", "1", "true"], { stdio: "ignore" }).status === 0
  return [
    ...(isGranted ? [] : ["`chrt --fifo 1 true` fails, so SCHED_FIFO may be refused"]),
    ...(slowTick ? [slowTick] : []),
  ]
}
