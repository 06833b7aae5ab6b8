/** Asks any node about mirrored directories. The command answers for its own machine. */
import { viewOf } from "../../../../protocol/configuration/scope.ts"
import { err, ok, type Result, reasonOf } from "../../../../protocol/result.ts"
import { nodeId } from "../../../../protocol/units.ts"
import {
  type MirrorAnswer,
  MirrorAnswers,
  type MirrorRequest,
  type Pending,
} from "../../../resources/directory/questions.ts"
import { fetchConfiguration, fetchStatus, withAgent } from "../../agent-client.ts"
import { askNode } from "../../questions.ts"

/** An error begins with the name of the node. */
export type AskMirror = <Request extends MirrorRequest>(
  node: string,
  request: Request,
) => Promise<Result<MirrorAnswer[Request["verb"]], string>>

export function mirrorAsker(runtimeDirectory: string): AskMirror {
  const here = new MirrorAnswers()
  const askOnce = async (node: string, request: MirrorRequest): Promise<Result<object, string>> => {
    const { status } = await fetchStatus(runtimeDirectory)
    const peer = status.peers.find(({ name }) => name === node)
    if (peer !== undefined) return askNode(runtimeDirectory, peer, { kind: "mirror", request })
    if (node !== status.node.name) return err(`${node} is not a node of the cluster`)
    const { services } = viewOf(await fetchConfiguration(runtimeDirectory), nodeId(status.node.id))
    const managed = services.flatMap(({ resources }) => resources)
    return here.answer(request, managed).then(ok, (cause) => err(`${node}: ${reasonOf(cause)}`))
  }
  return async <Request extends MirrorRequest>(node: string, request: Request) => {
    for (;;) {
      const answer = await withAgent(undefined, () => askOnce(node, request))
      if (answer.kind === "error") return answer
      if (!(answer.value as Partial<Pending>).isPending)
        return ok(answer.value as MirrorAnswer[Request["verb"]])
    }
  }
}
