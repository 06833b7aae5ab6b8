/** `quorumbeat key`: replaces the ring key while agents run (SPEC KR). */

import { setTimeout as sleep } from "node:timers/promises"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { waitingFor } from "../../host/kernel/waiting/progress.ts"
import { exitStatus, failure, print } from "../../host/output.ts"
import type { RingKeyStatus } from "../../status/report/key-rotation.ts"
import { agentOption, commandAgent, fetchStatus, isFirstRelease, OlderAgent } from "../agent-client.ts"
import { action } from "../command-line/description.ts"
import { noteFields } from "../command-line/outcome.ts"
import { command } from "../command-line/parse.ts"
import { agentAction, coreAction } from "./action.ts"
import { findNode } from "./commands.ts"
import { rotateNodeKey } from "./node-key.ts"
import { rotateWitnessKey } from "./witness-key.ts"

export const key = command("key", {
  summary: "rotate the ring key, or the key of a node or of the witness, while the cluster runs",
  actions: {
    rotate: agentAction({
      summary: "generate a new ring key, or resume the rotation in progress, and show its progress",
      about: `Replaces the ring key on all nodes. Each node accepts the new key alongside the old one, then encrypts with it, and then
drops the old one. Each step starts when all nodes have completed the previous one.

Services, membership and leases are not affected. The agents do this on their own, so you can interrupt the command and
run it again. While a node is down, the others keep the old key, and the node gets the new one when it returns.`,
      examples: ["key rotate"],
      run: rotate,
    }),
    "rotate-node": agentAction({
      summary: `generate a new key with which this node signs its requests to the witness; FILE is the agent's key file (default ${defaultPaths.nodeKey})`,
      words: ["[FILE]"],
      run: rotateNodeKey,
    }),
    "rotate-witness": agentAction({
      summary: "switch to the witness's next key, once its operator has installed it",
      run: rotateWitnessKey,
    }),
    status: action({
      summary: "show which nodes have the new ring key",
      options: agentOption,
      json: "document",
      async run({ values, show }) {
        const status = await ringKeyOf(values["runtime-dir"])
        // The agent tracks the other nodes only during a rotation.
        const known = status.step === "settled" ? { ...status, nodes: [] } : status
        show(known, () => statusLines(known))
        return exitStatus.done
      },
    }),
    "leave-out": coreAction({
      summary: "stop waiting for a node that is down and will not return",
      words: ["NODE"],
      risk: ([name]) => `if ${name} returns, it is locked out until you copy the new ring key to it`,
      command: async ([name], status) => ({ kind: "key-leave-out", node: findNode(await status(), name) }),
    }),
  },
})

/** Times in ms. A step takes a second or two. */
const pollInterval = 300
const timeout = 15_000

async function rotate(_words: readonly string[], runtimeDirectory: string): Promise<number> {
  return waitingFor("all nodes to change to the new ring key", async () => {
    print((await commandAgent(runtimeDirectory, { kind: "key-rotate" })).message)
    const from = performance.now()
    let shown = ""
    let changedAt = from
    for (;;) {
      const status = await ringKeyOf(runtimeDirectory, from)
      const text = progressOf(status)
      if (text !== shown) {
        print(text)
        shown = text
        changedAt = performance.now()
      }
      noteFields({ key: status.key })
      if (status.step === "settled") return exitStatus.done
      if (performance.now() - changedAt > timeout)
        throw failure(
          `waiting for ${status.waits_for.join(", ")}; the rotation continues automatically once all nodes are back. ` +
            "If a node will not return, run: quorumbeat key leave-out NODE",
        )
      await sleep(pollInterval)
    }
  })
}

function statusLines(status: RingKeyStatus): readonly string[] {
  return [progressOf(status), ...status.nodes.map(({ node, state }) => `  ${node}: ${stateWords[state]}`)]
}

/** Waits for a status newer than `from`. The agent refreshes its status once a second. */
async function ringKeyOf(runtimeDirectory: string, from = 0): Promise<RingKeyStatus> {
  const answer = await fetchStatus(runtimeDirectory)
  if (isFirstRelease(answer)) throw new OlderAgent()
  const { status, age_ms: age } = answer
  if (performance.now() - age < from) {
    await sleep(pollInterval)
    return ringKeyOf(runtimeDirectory, from)
  }
  if (status.ring_key !== undefined) return status.ring_key
  const reason = "the agent was started with several --ring-key options, so changing its keys needs a restart"
  throw failure(reason)
}

const stateWords: Readonly<Record<RingKeyStatus["nodes"][number]["state"], string>> = {
  lacks: "does not have the new key yet",
  has: "accepts both keys and encrypts with the old one",
  sends: "encrypts with the new key",
  "left-out": "is left out and does not have the new key",
}

function progressOf({ key: name, step, waits_for: waited }: RingKeyStatus): string {
  const waiting = waited.length === 0 ? "" : `; waiting for ${waited.join(", ")}`
  switch (step) {
    case "accepting":
      return `ring key ${name}: accepted alongside the old key${waiting}`
    case "sending":
      return `ring key ${name}: in use; the old key is still accepted${waiting}`
    case "settled":
      return `ring key ${name}: in use; no other key is accepted`
  }
}
