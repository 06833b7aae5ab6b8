/** Finds the problems of a node's files and direct receivers. */
import type { FileFault, StatusAnswer } from "../report/answer.ts"
import { problemOf } from "./problems/catalogue.ts"
import type { Problem } from "./verdict.ts"

const optional: readonly FileFault["role"][] = ["alerts", "receivers", "hook", "witness-ca"]

export function setupFaults(answer: StatusAnswer): readonly Problem[] {
  const { status, file_faults = [], unequal_receivers = [], outdated_key } = answer
  const node = status.node.name
  return [
    ...file_faults
      .filter(({ file }) => file !== outdated_key)
      .map(({ role, file, reason: detail }) => {
        const code = optional.includes(role) ? "optional-file-faulty" : "start-file-faulty"
        return problemOf({ code, node, role, file, detail })
      }),
    ...unequal_receivers.map(({ node: peer, reason: detail }) =>
      problemOf({ code: "receivers-differ", node, peer, detail }),
    ),
    ...(status.witness.state === "none" ? failedPages(answer) : []),
  ]
}

/**
 * A node stops trying when the witness is back. As a fault, a page that failed in an outage of the uplink
 * would degrade the cluster until the next test.
 */
export function pagingWarnings(answer: StatusAnswer): readonly Problem[] {
  return answer.status.witness.state === "none" ? [] : failedPages(answer)
}

function failedPages({ status, failing_receivers = [] }: StatusAnswer): readonly Problem[] {
  return failing_receivers.map(({ receiver, reason: detail }) =>
    problemOf({ code: "direct-page-failing", node: status.node.name, receiver, detail }),
  )
}
