/** Pointers that are wrong, or that a node could not set after a takeover (SPEC PT7, PT8). */
import type { NodeStatus } from "../../report/status.ts"
import { problemOf } from "../problems/catalogue.ts"
import type { Problem } from "../verdict.ts"

export function pointerProblems({
  name,
  pointer_faults = [],
}: NodeStatus["services"][number]): readonly Problem[] {
  return pointer_faults.map(({ node, state, pointer, reason }) =>
    problemOf({
      code: state === "wrong" ? "pointer-wrong" : "pointer-unable",
      service: name,
      node,
      pointer,
      detail: reason,
    }),
  )
}
