/** What a simulated agent answers when it is asked for its status. */

import { localTime } from "../../../node-agent/simulation/machine.ts"
import type { StatusAnswer } from "../../../node-agent/status/report/answer.ts"
import { type NodeStatus, statusOf } from "../../../node-agent/status/report/status.ts"
import type { World } from "./world.ts"

export function statusAt(world: World, id: number): NodeStatus {
  return statusOf(world.core(id), localTime(world.host(id), world.now))
}

/** The host's part is a mock, with only what the verdict and the displays read. */
export function answerWith(status: NodeStatus, age_ms = 0): StatusAnswer {
  const host = { scheduling: "fifo", realtime: [], sockets: [], gate: { kind: "ready", owned: true } }
  return { age_ms, status, host } as unknown as StatusAnswer
}

export const answerAt = (world: World, id: number): StatusAnswer => answerWith(statusAt(world, id))
