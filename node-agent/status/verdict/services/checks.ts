/** Health checks that do not pass (SPEC CK9). */
import type { CheckStatus } from "../../../core/service/checks/status.ts"
import type { NodeStatus } from "../../report/status.ts"
import { problemOf } from "../problems/catalogue.ts"
import type { Problem } from "../verdict.ts"

export function checkProblems({ checks = [] }: NodeStatus): readonly Problem[] {
  return checks.flatMap(({ name, results }) =>
    findingsOf({ name, results: results.filter(({ expected }) => expected) }),
  )
}

/** For one service, including nodes in standby. */
export function checkLines({ checks = [] }: NodeStatus, service: string): readonly string[] {
  return checks
    .filter(({ services }) => services.includes(service))
    .flatMap(findingsOf)
    .map(({ text }) => text)
}

/** Nodes with the same result share a line. */
function findingsOf({ name, results }: Pick<CheckStatus, "name" | "results">) {
  const unpassed = results.filter(({ state }) => state !== "passing")
  return [...Map.groupBy(unpassed, ({ state, output }) => `${state} ${output}`).values()].map((same) => {
    const nodes = same.map(({ node }) => node)
    const { state, output } = same[0] ?? {}
    return state === "failing"
      ? problemOf({ code: "check-failing", check: name, nodes, output })
      : problemOf({ code: "check-pending", check: name, nodes })
  })
}
