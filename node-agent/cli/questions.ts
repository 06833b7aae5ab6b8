import { codeOfAnswer } from "../../protocol/released-texts.ts"
import { err, ok, type Result } from "../../protocol/result.ts"
import { nodeId } from "../../protocol/units.ts"
import type { Question } from "../control/history/answers.ts"
import type { CommandResult } from "../core/step/effects.ts"
import type { AskCommand } from "../core/step/events.ts"
import { pollUntil } from "../host/kernel/waiting/poll.ts"
import { waitingFor } from "../host/kernel/waiting/progress.ts"
import { expectedFailure } from "../host/output.ts"
import type { NodeStatus } from "../status/report/status.ts"
import { askCore } from "./agent-client.ts"

type Peer = Pick<NodeStatus["peers"][number], "id" | "name" | "state">

/** In ms: how long to wait for the end of another question, and how often to look. */
const turnTimeout = 5_000
const turnInterval = 50

/** The agent asks a node one question at a time, and an open dashboard asks one every second. */
async function askInTurn(runtimeDirectory: string, command: AskCommand): Promise<CommandResult> {
  const hadTurn = (result: CommandResult) => result.kind !== "refused" || result.reason !== "busy"
  return pollUntil(() => askCore(runtimeDirectory, command), hadTurn, turnTimeout, turnInterval)
}

/** The answer as JSON, or a sentence that says why there is none. Does not wait for a node that is down. */
export async function askNode<Answer extends object>(
  runtimeDirectory: string,
  { id, name, state }: Peer,
  question: Question,
): Promise<Result<Answer, string> & { readonly code?: string | undefined }> {
  if (state === "down") return err(`${name} is down`)
  try {
    const text = JSON.stringify(question)
    const result = await waitingFor(`${name} to answer`, () =>
      askInTurn(runtimeDirectory, { kind: "ask", node: nodeId(id), text }),
    )
    if (result.kind === "refused") return err(result.message)
    const answer: Answer | { readonly error: string; readonly code?: string } = JSON.parse(result.message)
    if (!("error" in answer)) return ok(answer)
    return { ...err(`${name}: ${answer.error}`), code: answer.code ?? codeOfAnswer(answer.error) }
  } catch (cause) {
    return err(expectedFailure(cause).message)
  }
}
