/** Carries the questions of a rehearsal's clients to any node, including this one. */
import type { NodeConfig } from "../../../../protocol/configuration/cluster.ts"
import type { ClientQuestion } from "../../../control/clients/questions.ts"
import { askAboutClients, fetchStatus, withAgent } from "../../agent-client.ts"
import { askNode } from "../../questions.ts"
import type { Scene } from "./sighting.ts"

export async function askerAt(runtimeDirectory: string): Promise<Scene["ask"]> {
  const { node: own } = (await withAgent(undefined, () => fetchStatus(runtimeDirectory))).status
  /** A node takes one question at a time, and many services may move together. */
  const turns = new Map<number, Promise<unknown>>()
  return <Answer extends object>(node: NodeConfig, question: ClientQuestion) => {
    if (node.id === own.id) return askAboutClients<Answer>(runtimeDirectory, question)
    const answer = Promise.resolve(turns.get(node.id)).then(() =>
      withAgent(undefined, () => askNode<Answer>(runtimeDirectory, { ...node, state: "alive" }, question)),
    )
    turns.set(node.id, answer)
    return answer
  }
}
