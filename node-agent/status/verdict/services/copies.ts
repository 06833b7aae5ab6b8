/** What the status says about the copies of a service's data (SPEC RS37). */
import { command, type Remedy, remedy } from "../../../../protocol/remedy.ts"
import type { ReplicaStatus, ReplicationStatus } from "../../../core/service/replicas/status.ts"
import type { ServiceEntry } from "../../report/status.ts"
import { problemOf } from "../problems/catalogue.ts"
import type { Problem } from "../verdict.ts"

const flawWords = {
  "no-data": "no data",
  "other-database": "different database",
  "data-lost": "rolled back",
  "rolled-back": "rolled back",
}

export function dataWords({ flaw, in_sync, transition }: ReplicaStatus): string {
  if (flaw !== undefined) return flawWords[flaw]
  return in_sync ? "in sync" : `may lack writes${transition ? `, ${transition}` : ""}`
}

export const undetectedWords = {
  "older-agents": "data restored from a snapshot would not be noticed (older agents)",
  "no-marks": "data restored from a snapshot would not be noticed (no high-water mark)",
}

/**
 * For a node without quorum, which may wait over a minute for the witness's vote (SPEC A23.10). A node that
 * still knows an owner is left out, because it has probably just been cut off from a running primary.
 */
export function refusedData({
  name,
  down,
  owner,
  reason = "",
  excluded = [],
}: ServiceEntry): readonly Problem[] {
  const isRefused = down && owner === undefined && excluded.some(({ code }) => code in flawWords)
  return isRefused ? [problemOf({ code: "data-refused", service: name, detail: reason })] : []
}

/** For a service that is down. Undefined unless the in-sync copies are refused, or were removed. */
export function adviceForFlaws(
  name: string,
  { replicas = [], last_primary }: ReplicationStatus,
): Remedy | undefined {
  const good = replicas.filter(({ in_sync, flaw }) => in_sync && flaw === undefined)
  const isRefused = replicas.some(({ flaw }) => flaw !== undefined)
  if (last_primary === undefined || good.some(({ role }) => !isRefused || role !== "away")) return undefined
  const away = (good.length > 0 ? good : replicas)
    .filter(({ role }) => role === "away")
    .map(({ node }) => node)
  const first = !isRefused
    ? "No remaining node is known to have all writes."
    : away.length > 0
      ? `Bring back ${away.join(" or ")}.`
      : "Check that the right disks are mounted."
  const [only, ...more] = replicas.filter(({ role, flaw }) => role !== "away" && flaw !== "no-data")
  const accept = command(
    `quorumbeat service accept-loss ${name} ${(more.length === 0 && only?.node) || "NODE"}`,
  )
  return only === undefined
    ? remedy`${first} If all copies are lost, restore a backup on one node, then run ${accept}.`
    : remedy`${first} To continue without the later writes: ${accept}`
}
