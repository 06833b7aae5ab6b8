/**
 * Detects members that would get no vote, in clusters where every node posts individually (SPEC QD9). Such a
 * cluster keeps running, and would notice only when it needs the witness. Pure.
 *
 * The object sleeps between keepalives, so every change of a `MemberWatch` is stored. Its time is therefore
 * renewed only by every second keepalive.
 */

import type { NodeId, WallTime } from "../../../protocol/units.ts"
import type { Summary } from "../../../protocol/witness/summaries.ts"
import type { PlacedEvent } from "../../portable/alerts/incident.ts"
import { newEvent } from "../../portable/alerts/new-event.ts"
import { nameOfNode } from "../../portable/alerts/places.ts"
import { siteOf, type WitnessConfiguration } from "../../portable/arbiter/configuration.ts"
import type { Watch } from "./sites.ts"

export interface MemberWatch {
  /** When the node posted, up to half of `dead_man_ms` early, or when it was first expected to post. */
  readonly at: WallTime
  /** Since when the node posts no ring, because its corosync-qdevice is not connected. */
  readonly deviceLostAt?: WallTime | undefined
  /** The incident that is open. */
  readonly raised?: keyof typeof details | undefined
}

export type MemberWatches = Readonly<Record<string, MemberWatch>>

/** corosync-qdevice reconnects within seconds, and a node that shuts down leaves the ring as quickly. */
const deviceGraceMs = 60_000

const details = {
  "witness-unreachable":
    "it is a Corosync member but does not post: the path is broken, or quorumbeat-qnetd or corosync-qdevice is stopped",
  "qdevice-lost": "it is a Corosync member, but its corosync-qdevice is not connected to quorumbeat-qnetd",
} as const

/** `watch` is what was known before this summary. */
export function noteMembers(
  watch: Watch,
  configuration: WitnessConfiguration,
  { node: poster, site, state, view }: Summary,
  now: WallTime,
): { readonly members: MemberWatches | undefined; readonly events: readonly PlacedEvent[] } {
  if (state.posting !== "each") return { members: watch.members, events: [] }
  const deadMan = configuration.dead_man_ms
  const members = { ...watch.members }
  const events: PlacedEvent[] = []
  const report = (kind: Parameters<typeof newEvent>[0], node: NodeId, detail: string): void => {
    const name = nameOfNode(configuration, node)
    events.push(newEvent(kind, `${node}:${now}`, { subject: name, at: now, detail, site, node: name }))
  }

  const own = members[poster] ?? fromOlderRecord(watch.nodes[poster]?.heardAt, deadMan, now)
  const staysLost = own.raised === "qdevice-lost" && view === undefined
  if (own.raised === "witness-unreachable") report("witness-reachable", poster, "it is posting again")
  if (own.raised === "qdevice-lost" && !staysLost) report("qdevice-back", poster, "it reports its ring again")
  members[poster] = {
    at: now - own.at < deadMan / 2 ? own.at : now,
    deviceLostAt: view === undefined ? (own.deviceLostAt ?? now) : undefined,
    raised: staysLost ? own.raised : undefined,
  }

  for (const node of view?.members ?? []) {
    const known = members[node]
    if (node === poster || known?.raised !== undefined || siteOf(configuration, node) === undefined) continue
    // A node that has just joined gets time to post. So do all nodes if the witness itself was away.
    const isNew = known === undefined || watch.nodes[node]?.state === "down" || now - own.at >= deadMan
    const raised = isNew ? undefined : faultOf(known, deadMan, now)
    members[node] = isNew ? { at: now } : { ...known, raised }
    if (raised !== undefined) report(raised, node, details[raised])
  }
  return { members, events }
}

function faultOf({ at, deviceLostAt }: MemberWatch, deadMan: number, now: WallTime): MemberWatch["raised"] {
  if (now - at >= deadMan) return "witness-unreachable"
  return deviceLostAt !== undefined && now - deviceLostAt >= deviceGraceMs ? "qdevice-lost" : undefined
}

/** A witness of 0.2.0 may have opened an incident without recording that. */
function fromOlderRecord(heardAt: WallTime | undefined, deadMan: number, now: WallTime): MemberWatch {
  return heardAt !== undefined && now - heardAt >= deadMan
    ? { at: heardAt, raised: "witness-unreachable" }
    : { at: now }
}
