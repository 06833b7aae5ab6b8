/** Waits for verdicts of `quorumbeat status`. */
import { judge, type Verdict } from "../../../node-agent/status/verdict/verdict.ts"
import type { Agent } from "../../support/cluster/agent.ts"
import { pace, waitFor } from "../../support/cluster/waiting.ts"

/** The first verdict of the agent with a fault that matches. */
export function verdictWith(agent: Agent, fault: RegExp): Promise<Verdict> {
  let verdict: Verdict | undefined
  const instead = (): string => JSON.stringify(verdict?.faults)
  return waitFor({ what: `${agent.name}: ${fault}`, limit: 60_000, interval: pace, instead }, async () => {
    const answer = await agent.status()
    verdict = answer && judge(answer)
    return verdict?.faults.some(({ text }) => fault.test(text)) === true ? verdict : undefined
  })
}
