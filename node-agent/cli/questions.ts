/** Queries to the agents of other nodes, which the local agent forwards (SPEC LN13). */
import { err, ok, type Result } from "../../protocol/result.ts"
import { nodeId } from "../../protocol/units.ts"
import type { NodeStatus } from "../core/status.ts"
import type { Question } from "../host/control/history/answers.ts"
import { waitingFor } from "../host/kernel/progress.ts"
import { askCore } from "./agent-client.ts"
import { CommandFailure } from "./command.ts"

type Peer = Pick<NodeStatus["peers"][number], "id" | "name" | "state">

/** The answer as JSON, or a sentence that says why there is none. Does not wait for a node that is down. */
export async function askNode<Answer extends object>(
  runtimeDirectory: string,
  { id, name, state }: Peer,
  question: Question,
): Promise<Result<Answer, string>> {
  if (state === "down") return err(`${name} is down`)
  try {
    const text = JSON.stringify(question)
    const result = await waitingFor(`${name} to answer`, () =>
      askCore(runtimeDirectory, { kind: "ask", node: nodeId(id), text }),
    )
    if (result.kind === "refused") return err(result.message)
    const answer: Answer | { readonly error: string } = JSON.parse(result.message)
    return "error" in answer ? err(`${name}: ${answer.error}`) : ok(answer)
  } catch (cause) {
    if (cause instanceof CommandFailure) return err(cause.message)
    throw cause
  }
}
