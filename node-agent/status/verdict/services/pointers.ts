/** What keeps clients from a service, on its owner or after a takeover (SPEC PT7, PT10). */
import type { NodeStatus } from "../../report/status.ts"
import { problemOf } from "../problems/catalogue.ts"
import type { Problem } from "../verdict.ts"

export function pointerProblems({
  name: service,
  owner,
  pointer_faults = [],
  unreachable = [],
}: NodeStatus["services"][number]): readonly Problem[] {
  return [
    ...pointer_faults.map(({ node, state, pointer, reason, cause, may_be_set }) => {
      const isWrong = state === "wrong" || (cause === "missing" && node === owner)
      return problemOf({
        code: isWrong ? "pointer-wrong" : "pointer-unable",
        service,
        node,
        pointer,
        detail: reason,
        ...(cause && { cause }),
        ...(may_be_set && { may_be_set }),
      })
    }),
    ...unreachable.map(({ node, reason }) =>
      problemOf({
        code: node === owner ? "unreachable" : "standby-unreachable",
        service,
        node,
        detail: reason,
      }),
    ),
  ]
}
