/** Tells operators and members that this machine's saved firewall contains the gate (SPEC GN). */
import { frameLimits } from "../../../../protocol/frames/frame.ts"
import type { NodeId } from "../../../../protocol/units.ts"
import { reportsSavedGate } from "../../../../protocol/version.ts"
import { beginAct, endAct, updateView } from "../../quorum/view.ts"
import { encodeMessage } from "../../replicated/messages.ts"
import { order, ringVersion } from "../../ring/token.ts"
import type { SavedGate } from "../../step/events.ts"
import { report } from "../../step/notices.ts"
import type { ServiceState, ServiceStep } from "../state.ts"

/** The first result is reported even if all is well, to end an incident from before the agent's restart. */
export function onFirewallChecked(step: ServiceStep, saved: SavedGate | undefined): void {
  const { node } = step
  if (node.firewall !== undefined && isSame(node.firewall.saved, saved)) return
  node.firewall = { saved }
  if (saved === undefined) report(step, "saved-firewall-clean", node.self.name, "")
  else report(step, "saved-firewall-has-gate", node.self.name, saved.file)
}

/** Each member reports once per view, because a new view starts without the reports. */
export function reportSavedGate(step: ServiceStep): void {
  const { node } = step
  const { view, membership, firewall } = node
  if (firewall === undefined || view === undefined || membership.kind !== "operational") return
  const saved = firewall.saved && fitting(firewall.saved)
  if (isSame(view.savedGates?.get(node.self.id), saved) || ringVersion(node) < reportsSavedGate) return
  if (beginAct(node, "firewall")) order(step, { kind: "firewall", saved })
}

function fitting(saved: SavedGate): SavedGate {
  const fits = encodeMessage({ kind: "firewall", saved }).length <= frameLimits.payloadBytes
  return fits ? saved : { file: `${saved.file.slice(0, 80)}...`, isListing: false }
}

function isSame(a: SavedGate | undefined, b: SavedGate | undefined): boolean {
  return a?.file === b?.file && a?.isListing === b?.isListing
}

export function onSavedGateDelivered(node: ServiceState, origin: NodeId, saved: SavedGate | undefined): void {
  if (origin === node.self.id) endAct(node, "firewall")
  updateView(node, (view) => ({ savedGates: new Map(view.savedGates).set(origin, saved) }))
}

export interface GateStatus {
  /** The members whose saved firewall contains the gate's tables. Missing if there is none. */
  readonly saved_gates?: readonly {
    readonly node: string
    readonly file: string
    readonly is_listing: boolean
  }[]
}

export function gateStatus({ config, self, view, firewall }: ServiceState): GateStatus {
  const saved_gates = config.nodes.flatMap(({ id, name }) => {
    const saved = id === self.id ? firewall?.saved : view?.savedGates?.get(id)
    return saved === undefined ? [] : [{ node: name, file: saved.file, is_listing: saved.isListing }]
  })
  return saved_gates.length === 0 ? {} : { saved_gates }
}
