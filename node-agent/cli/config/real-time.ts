/**
 * Finds machines that cannot run the `energy` profile (SPEC LC10). An agent checks this itself at startup;
 * before a live change of the profile, every agent is asked.
 */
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
