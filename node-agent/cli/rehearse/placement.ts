/** Reads the placement of one service during a rehearsal. */
import type { ServicePlacement } from "../../control/api/rehearsal.ts"
import { shownReason } from "../../status/verdict/words.ts"

export function isHeldBack({ is_halted, reason_code }: ServicePlacement): boolean {
  return is_halted || reason_code === "maintenance"
}

export function isLeaving({ reason_code }: ServicePlacement): boolean {
  return ["awaiting-replica", "preparing-switchover", "stops-after", "stopping", "ticket-moving"].includes(
    reason_code ?? "",
  )
}

export function describe(service: ServicePlacement): string {
  const { name, state, owner } = service
  const reason = shownReason(service)
  return `${name} is ${state}${owner === undefined ? "" : ` on ${owner}`}${reason === undefined || reason === `${state} on ${owner}` ? "" : ` (${reason})`}`
}
