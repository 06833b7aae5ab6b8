import type { NodeStatus } from "../../report/status.ts"
import { problemOf } from "../problems/catalogue.ts"
import type { Problem } from "../verdict.ts"

const codes = {
  "stop-failed": "stop-failed",
  "came-back": "came-back",
  active: "found-active",
  unconfirmed: "maybe-active",
  "not-running": "found-stopped",
} as const

export function findingProblems({
  name,
  findings = [],
  dual_active,
  unstopped_at: site,
}: NodeStatus["services"][number]): readonly Problem[] {
  return [
    ...(dual_active ? [problemOf({ code: "dual-active", service: name })] : []),
    ...findings.map(({ kind, ...found }) => problemOf({ code: codes[kind], service: name, ...found })),
    ...(site === undefined ? [] : [problemOf({ code: "unstopped-at-site", service: name, site })]),
  ]
}
