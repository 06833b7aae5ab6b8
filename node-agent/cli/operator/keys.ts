/** `quorumbeat key`: replaces the ring key while agents run (SPEC KR). */
import { setTimeout as sleep } from "node:timers/promises"
import type { RingKeyStatus } from "../../core/link/rotation-status.ts"
import { commandAgent, fetchStatus, isFirstRelease, OlderAgent } from "../agent-client.ts"
import { CommandFailure, exitStatus, print } from "../command.ts"
import { defaultPaths } from "../paths.ts"
import { operatorCommand } from "./action.ts"
import { findNode } from "./commands.ts"
import { rotateNodeKey } from "./node-key.ts"
import { rotateWitnessKey } from "./witness-key.ts"

export const key = operatorCommand(
  "key",
  {
    summary: "replace the ring key, or the key of a node or of the witness, while the cluster runs",
    about: `Replaces the ring key on all nodes. Each node accepts the new key beside the former one, then seals with it, and then
accepts the former one no more. It takes each step when all nodes have taken the one before.`,
    example: "rotate",
    notes: `Services, membership and leases do not notice. The agents do this by themselves, so you can interrupt the command and run
it again. While a node is away, the others keep the former key, and the node gets the new one when it returns.`,
  },
  {
    rotate: {
      words: [],
      help: ["make a new ring key, or go on with the change that is under way, and show how far it is"],
      run: rotate,
    },
    "rotate-node": {
      words: ["[FILE]"],
      help: [
        "make a new key for this node, with which it signs for the witness;",
        `FILE: where the agent has it (default ${defaultPaths.nodeKey})`,
      ],
      run: rotateNodeKey,
    },
    "rotate-witness": {
      words: [],
      help: ["take the next key of the witness, which its operator has given to it"],
      run: rotateWitnessKey,
    },
    status: { words: [], help: ["show which nodes have the new key"], run: showStatus },
    "leave-out": {
      words: ["NODE"],
      help: ["do not wait for a node that is away and will not return"],
      risk: ([name]) => `if ${name} returns, it is locked out until you copy the new ring key to it`,
      command: async ([name = ""], status) => ({
        kind: "key-leave-out",
        node: findNode(await status(), name),
      }),
    },
  },
)

/** Times in ms. A step takes a second or two. */
const lookEvery = 300
const patience = 15_000

async function rotate(_words: readonly string[], runtimeDirectory: string): Promise<number> {
  await commandAgent(runtimeDirectory, { kind: "key-rotate" })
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
    if (status.step === "settled") return exitStatus.done
    if (performance.now() - changedAt > patience)
      throw new CommandFailure(
        exitStatus.failed,
        `waiting for ${status.waits_for.join(", ")}; the change goes on by itself once all nodes are back. ` +
          "Of a node that will not return: quorumbeat key leave-out NODE",
      )
    await sleep(lookEvery)
  }
}

async function showStatus(_words: readonly string[], runtimeDirectory: string): Promise<number> {
  const status = await ringKeyOf(runtimeDirectory)
  print(progressOf(status))
  if (status.step !== "settled")
    for (const { node, state } of status.nodes) print(`  ${node}: ${stateWords[state]}`)
  return exitStatus.done
}

/** As it is after `from`. The agent gives its status once a second. */
async function ringKeyOf(runtimeDirectory: string, from = 0): Promise<RingKeyStatus> {
  const answer = await fetchStatus(runtimeDirectory)
  if (isFirstRelease(answer)) throw new OlderAgent()
  const { status, age_ms: age } = answer
  if (performance.now() - age < from) {
    await sleep(lookEvery)
    return ringKeyOf(runtimeDirectory, from)
  }
  if (status.ring_key !== undefined) return status.ring_key
  const reason = "the agent has several --ring-key: its keys are changed by restarts"
  throw new CommandFailure(exitStatus.failed, reason)
}

const stateWords: Readonly<Record<RingKeyStatus["nodes"][number]["state"], string>> = {
  lacks: "does not have the new key yet",
  has: "accepts both keys, and seals with the former one",
  sends: "seals with the new key",
  "left-out": "is left out, and does not have the new key",
}

function progressOf({ key: name, step, waits_for: waited }: RingKeyStatus): string {
  const waiting = waited.length === 0 ? "" : `; waiting for ${waited.join(", ")}`
  switch (step) {
    case "accepting":
      return `ring key ${name}: accepted beside the former one${waiting}`
    case "sending":
      return `ring key ${name}: in use, and the former one is still accepted${waiting}`
    case "settled":
      return `ring key ${name}: in use alone`
  }
}
