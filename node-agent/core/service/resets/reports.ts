/** What the members tell each other about their watchdogs (SPEC WD8 to WD10). */
import type { NodeId } from "../../../../protocol/units.ts"
import { reportsWatchdogs } from "../../../../protocol/version.ts"
import { beginAct, endAct, updateView } from "../../quorum/view.ts"
import type { ReportedWatchdog } from "../../replicated/messages.ts"
import { order, ringVersion } from "../../ring/token.ts"
import type { ServiceState, ServiceStep } from "../state.ts"
import { isArmed } from "../watchdog.ts"

/** Undefined while the device is not open. */
function ownReport(node: ServiceState): ReportedWatchdog | undefined {
  const { watchdog, isWatchdogShared: isShared = false } = node
  if (watchdog.kind !== "armed") return undefined
  return { isArmed: isArmed(node), test: watchdog.test ?? "untested", isShared }
}

/** Each member reports once per view, because a new view starts without the reports. */
export function reportWatchdog(step: ServiceStep): void {
  const { node } = step
  if (node.view === undefined || node.membership.kind !== "operational") return
  const own = ownReport(node)
  const known = node.view.watchdogs?.get(node.self.id)
  if (own?.isArmed === known?.isArmed && own?.test === known?.test && own?.isShared === known?.isShared)
    return
  if (ringVersion(node) >= reportsWatchdogs && beginAct(node, "watchdog"))
    order(step, { kind: "watchdog", report: own })
}

export function onWatchdogDelivered(
  node: ServiceState,
  origin: NodeId,
  report: ReportedWatchdog | undefined,
): void {
  if (origin === node.self.id) endAct(node, "watchdog")
  updateView(node, (view) => ({ watchdogs: new Map(view.watchdogs).set(origin, report) }))
}

export interface WatchdogStatus {
  /** The nodes of this site that have a watchdog. Missing if there is none. */
  readonly watchdogs?: readonly {
    readonly node: string
    /** `unknown`: the node is absent or has not opened its device, or a member runs an older release. */
    readonly test: ReportedWatchdog["test"] | "unknown"
    readonly wanted_by_systemd?: true
  }[]
}

export function watchdogStatus(node: ServiceState): WatchdogStatus {
  const { config, self, view } = node
  const watchdogs = config.nodes
    .filter(({ site, watchdog }) => site === self.site && watchdog !== undefined)
    .map(({ id, name }) => {
      const report = id === self.id ? ownReport(node) : view?.watchdogs?.get(id)
      const test = report?.test ?? ("unknown" as const)
      return { node: name, test, ...(report?.isShared && { wanted_by_systemd: true as const }) }
    })
  return watchdogs.length === 0 ? {} : { watchdogs }
}
