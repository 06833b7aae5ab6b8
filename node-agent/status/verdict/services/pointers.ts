/** Pointers that are wrong, or that a node could not set after a takeover (SPEC PT7, PT8). */
import type { NodeStatus } from "../../report/status.ts"
import type { Problem } from "../verdict.ts"

export function pointerProblems({
  name,
  pointer_faults = [],
}: NodeStatus["services"][number]): readonly Problem[] {
  return pointer_faults.map(({ node, state, pointer, reason }) => ({
    text:
      state === "wrong"
        ? `service ${name} runs on ${node}, but pointer ${pointer} is not set: ${reason}`
        : `clients would not follow service ${name} to ${node}, which cannot set pointer ${pointer}: ${reason}`,
    fix: `Read the log on ${node} and correct the cause. The agent retries automatically.`,
    ...(state === "wrong" && { critical: true }),
  }))
}
