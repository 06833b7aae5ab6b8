/**
 * The kinds of settings that the import may call kept. For each of them, a test takes Pacemaker and the
 * imported cluster through the same course. A unit test fails for a kind that no such comparison has.
 */
import type { ImportStatus } from "../draft.ts"

export const keptKinds = [
  "name",
  "ocf",
  "systemd",
  "address",
  "parameter",
  "check-level",
  "operation",
  "default-timeout",
  "on-fail",
  "group",
  "colocation",
  "colocation-set",
  "order",
  "order-set",
  "critical",
  "influence",
  "started",
  "failure-timeout",
  "symmetric-cluster",
  "start-failure-is-fatal",
  "clone-option",
  "promotion-option",
  "fence-device",
  "fence-hosts",
  "fence-parameter",
  "fence-action",
  "fence-timeout",
  "fence-level",
] as const

export type KeptKind = (typeof keptKinds)[number]

export type Judgement = Exclude<ImportStatus, "kept"> | { readonly kept: KeptKind }

export function statusOf(judgement: Judgement): ImportStatus {
  return typeof judgement === "string" ? judgement : "kept"
}
