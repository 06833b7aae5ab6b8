/** `quorumbeat alerts test`: tries a receiver from the witness and from each node. */
import { printable, withOneLineTexts } from "../../../protocol/printable.ts"
import { exitStatus, failure, warn } from "../../host/output.ts"
import { callWitness } from "../../host/witness/api.ts"
import { action } from "../command-line/description.ts"
import { findSenders, type NodeTest, senderOptions } from "./nodes.ts"
import * as screen from "./screen.ts"

export const test = action({
  summary: "send a test alert from the witness and from each node, resolve it, and show the results",
  words: ["RECEIVER"],
  options: senderOptions,
  changes: true,
  worksWithoutAgent: true,
  json: "document",
  async run({ words: [name], values, show }) {
    const { witness, nodes } = await findSenders(values)
    const path = `/alerts/receivers/${encodeURIComponent(name)}/test`
    const isRelay = nodes?.kind === "ok" && (await nodes.value.list()).relays?.includes(name)
    const [answer, tests] = await Promise.all([
      isRelay ? undefined : witness && callWitness(witness, { method: "POST", path }),
      nodes?.kind === "ok" ? nodes.value.test(name) : [],
    ])
    if (answer?.kind !== "ok" && tests.every(({ attempts }) => attempts.length === 0))
      throw failure(answer?.error ?? tests.map(({ error }) => error).join("; "))
    if (nodes?.kind === "error") warn(`only the witness was tested, not the nodes: ${nodes.error}`)
    const fromWitness = answer?.kind === "ok" ? Object(answer.value) : { receiver: name, attempts: [] }
    show({ ...fromWitness, nodes: tests }, () => [
      ...(answer?.kind === "ok" ? [screen.tested(withOneLineTexts(answer.value))] : []),
      ...nodeTestLines(name, tests),
    ])
    if (answer?.kind === "error") throw failure(`the witness sent no test: ${answer.error}`)
    return exitStatus.done
  },
})

export function nodeTestLines(name: string, tests: readonly NodeTest[]): readonly string[] {
  return withOneLineTexts(tests).map(({ node, error, attempts }) => {
    const receiver = `${printable(name)} from ${node}`
    return error === undefined ? screen.tested({ receiver, attempts }) : `${receiver}  not tested: ${error}`
  })
}
