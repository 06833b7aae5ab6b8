/**
 * Finds machines that cannot run the profile `energy` or `fast` (SPEC LC10). An agent checks this itself at
 * startup; before a live change of the profile, every agent is asked.
 */

import { isUnknownQuestion } from "../../../protocol/released-texts.ts"
import type { StatusAnswer } from "../../status/report/answer.ts"
import { obstaclesToFast } from "../../status/verdict/profile.ts"
import { fetchStatus } from "../agent-client.ts"
import type { Row } from "../doctor/doctor.ts"
import { askNode } from "../questions.ts"

/** One sentence for each node whose agent did not get real-time scheduling, or did not answer. */
export async function withoutRealTime(runtimeDirectory: string): Promise<readonly string[]> {
  const { status, host } = await fetchStatus(runtimeDirectory)
  const own = host.scheduling === "fifo" ? [] : [`${status.node.name} runs without SCHED_FIFO`]
  const others = await Promise.all(
    status.peers.map(async (peer) => {
      const answer = await askNode<readonly Row[]>(runtimeDirectory, peer, {
        kind: "doctor",
        only: ["real-time"],
      })
      if (answer.kind === "error") return [answer.error]
      // Every release begins this finding with the name of the kernel's scheduling policy.
      const isReady = answer.value.some(({ found }) => found.startsWith("SCHED_FIFO"))
      return isReady ? [] : [`${peer.name} runs without SCHED_FIFO`]
    }),
  )
  return [...own, ...others.flat()]
}

/** One sentence for each thing that a node lacks for the profile `fast`, or because it did not answer. */
export async function unfitForFast(runtimeDirectory: string): Promise<readonly string[]> {
  const own = await fetchStatus(runtimeDirectory)
  const isOlder = (name: string) => [`the agent of ${name} is older than 0.3.0, so upgrade it`]
  const lacks = (answer: StatusAnswer) =>
    answer.host.tick_ms === undefined
      ? isOlder(answer.status.node.name)
      : obstaclesToFast(answer).map(({ text }) => text)
  const others = await Promise.all(
    own.status.peers.map(async (peer) => {
      const answer = await askNode<StatusAnswer>(runtimeDirectory, peer, { kind: "status" })
      if (answer.kind === "ok") return lacks(answer.value)
      return isUnknownQuestion(answer.error) ? isOlder(peer.name) : [answer.error]
    }),
  )
  return [...lacks(own), ...others.flat()]
}
