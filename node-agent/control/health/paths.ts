/**
 * Which health checks a node passes (SPEC H23). The paths and parameters are those of Patroni's REST API
 * (`patroni/api.py`), so that the configuration of a load balancer works with both.
 */

import type { ReplicaStatus } from "../../core/service/replicas/status.ts"
import { belowMark, readerTopics } from "../../core/step/replica.ts"

export type Role =
  | { readonly role: "primary"; readonly epoch: string }
  /** It receives from a primary. `behind` is as in the status. */
  | {
      readonly role: "replica"
      readonly in_sync: boolean
      readonly behind: number | undefined
      /** It reports that its replay is paused or behind. */
      readonly stale?: true
    }
  | { readonly role: "none" }

const primaryPaths = ["/", "/primary", "/leader", "/master", "/read-write"]

/** The paths on which a replica may pass: which replicas do, and whether the primary does too. */
const replicaPaths = new Map<string, { readonly inSync?: boolean; readonly withPrimary?: true }>([
  ["/replica", {}],
  ["/sync", { inSync: true }],
  ["/synchronous", { inSync: true }],
  ["/async", { inSync: false }],
  ["/asynchronous", { inSync: false }],
  ["/read-only", { withPrimary: true }],
  ["/read-only-sync", { inSync: true, withPrimary: true }],
  ["/read-only-synchronous", { inSync: true, withPrimary: true }],
])

/** As with Patroni, an unknown path fails. `isAlive`: the real-time process is reporting. */
export function passes(target: string, query: URLSearchParams, found: Role, isAlive: boolean): boolean {
  const path = target.replace(/(?<=.)\/$/, "")
  if (primaryPaths.includes(path)) return found.role === "primary"
  if (path === "/liveness" || path === "/patroni") return isAlive
  if (path === "/readiness") return found.role !== "none"
  // Nodes have no tags, and Patroni fails a check for a tag that a node does not have.
  if ([...query].some(([name, value]) => name.startsWith("tag_") && value !== "")) return false
  if (path === "/health") return found.role !== "none"
  const wanted = replicaPaths.get(path)
  if (wanted === undefined || found.role === "none") return false
  if (found.role === "primary") return wanted.withPrimary === true
  return (wanted.inSync ?? found.in_sync) === found.in_sync && isWithin(found, bytesIn(query.get("lag")))
}

/** The role of a node that is not the primary, given the instances of the service in its status. */
export function replicaRoleOf(node: string, replicas: readonly ReplicaStatus[]): Role {
  const own = replicas.find((each) => each.node === node)
  if (own === undefined || !replicas.some(({ role }) => role === "primary")) return { role: "none" }
  // A replica that is connected but does not keep up is `waiting`, and its distance is known.
  const receives = own.role === "following" || (own.role === "waiting" && own.behind !== undefined)
  const reports = (topic: string): boolean => own.notes?.some((note) => note.topic === topic) === true
  if (!receives || reports(readerTopics.closed) || reports(belowMark)) return { role: "none" }
  const stale = reports(readerTopics.stale) ? ({ stale: true } as const) : {}
  return { role: "replica", in_sync: own.in_sync, behind: own.behind, ...stale }
}

/**
 * `behind` is rounded down to a power of two, so the lag may be almost twice as much. It is unknown at other
 * sites than the primary's, where only an in-sync replica whose replay keeps up is known to be current.
 */
function isWithin(
  { behind, in_sync, stale }: Role & { role: "replica" },
  limit: number | undefined,
): boolean {
  if (limit === undefined) return true
  return behind === undefined ? in_sync && stale !== true : 2 * behind <= limit
}

const units = ["B", "kB", "MB", "GB", "TB"]

/** Patroni ignores a limit that it cannot read. */
function bytesIn(text: string | null): number | undefined {
  const [, amount, unit = "B"] = /^\s*(\d*\.?\d+(?:e\d+)?)\s*([kMGT]?B)?\s*$/.exec(text ?? "") ?? []
  return amount === undefined ? undefined : Number(amount) * 1024 ** units.indexOf(unit)
}
