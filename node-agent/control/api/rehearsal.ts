/**
 * The agent's part in `quorumbeat rehearse`: the lock that marks a rehearsal on this machine, and the answers
 * to a rehearsal on another node.
 */
import { rmSync } from "node:fs"
import { connect, createServer } from "node:net"
import { join } from "node:path"
import { codeOf } from "../../../protocol/result.ts"
import type { StatusAnswer } from "../../status/report/answer.ts"
import type { NodeStatus } from "../../status/report/status.ts"

/** The part of a status that shows where services run. It is small enough to be polled over a WAN. */
export interface Placements {
  readonly age_ms: number
  readonly services: readonly ServicePlacement[]
}

export type ServicePlacement = Pick<
  NodeStatus["services"][number],
  | "name"
  | "state"
  | "owner"
  | "epoch"
  | "reason"
  | "reason_code"
  | "preferred"
  | "down"
  | "failures"
  | "impairment"
  | "pointers_confirmed"
  | "pointer_faults"
> & {
  /** It is running and has not been told to stop. With replicas, the primary also accepts writes. */
  readonly is_up: boolean
  /** Its site has the ticket, but an operator keeps it from running there. Set before the stop finishes. */
  readonly is_halted: boolean
}

export function placementsIn({ age_ms, status }: StatusAnswer): Placements {
  const services = status.services.map((service) => {
    const { name, state, owner, epoch, reason, reason_code, preferred, down, failures, replicas } = service
    const isOpen = replicas?.some(({ node, role }) => node === owner && role === "primary") ?? true
    const is_up = state === "running" && reason_code !== "stopping" && isOpen
    const isAway = status.rights.mandates.some(({ ticket, held }) => ticket === service.ticket && !held)
    const is_halted = service.expected === false && !isAway
    const { pointers_confirmed, pointer_faults, impairment } = service
    return {
      name,
      state,
      owner,
      epoch,
      reason,
      reason_code,
      preferred,
      down,
      failures,
      impairment,
      is_up,
      is_halted,
      pointers_confirmed,
      pointer_faults,
    }
  })
  return { age_ms, services }
}

/** The lock is a listening socket, so the kernel releases it however the command exits. */
const lockPath = (runtimeDirectory: string): string => join(runtimeDirectory, "rehearsal.sock")

export function isRehearsing(runtimeDirectory: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(lockPath(runtimeDirectory), () => {
      socket.destroy()
      resolve(true)
    })
    // The backlog of a suspended command fills up.
    socket.on("error", (cause) => resolve(codeOf(cause) === "EAGAIN"))
  })
}

/** Returns the function that releases the lock, or `undefined` if another rehearsal holds it. */
export async function lockRehearsal(runtimeDirectory: string): Promise<(() => void) | undefined> {
  const release = await listen(lockPath(runtimeDirectory))
  if (release !== undefined || (await isRehearsing(runtimeDirectory))) return release
  // A killed command left the file behind.
  rmSync(lockPath(runtimeDirectory), { force: true })
  return listen(lockPath(runtimeDirectory))
}

function listen(path: string): Promise<(() => void) | undefined> {
  return new Promise((resolve, reject) => {
    const server = createServer((socket) => socket.destroy())
    server.on("error", (cause) => (codeOf(cause) === "EADDRINUSE" ? resolve(undefined) : reject(cause)))
    server.listen(path, () => resolve(() => void server.close()))
  })
}
