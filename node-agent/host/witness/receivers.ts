/** Whether anybody gets a cluster's alerts. */
import * as v from "valibot"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { err, ok, type Result } from "../../../protocol/result.ts"
import { callWitness, type WitnessAccess } from "./api.ts"

const rulesSchema = v.object({
  receivers: v.array(v.object({ name: v.string() })),
  rules: v.optional(v.unknown()),
  heartbeat: v.optional(v.unknown()),
})
/** In ms. */
const timeout = 5_000

export const addReceiver = "quorumbeat alerts add KIND URL-OR-KEY, or quorumbeat alerts apply FILE"

export interface Unwatched {
  readonly text: string
  readonly fix: string
}

/** A dead machine cannot page, so a single node needs a witness to report its death. */
export function unwatchedNode({ nodes, witness }: ClusterConfig): Unwatched | undefined {
  const [only, ...others] = nodes
  if (only === undefined || others.length > 0 || witness !== undefined) return undefined
  return {
    text: `this cluster has no witness, so nobody pages you if ${only.name} dies`,
    fix: "quorumbeat witness deploy, and then quorumbeat witness add INVITATION --yes",
  }
}

export async function countReceivers(access: WitnessAccess): Promise<Result<number, string>> {
  const rules = await fetchRules(access)
  return rules.kind === "ok" ? ok(rules.value.names.length) : rules
}

export interface RulesOutline {
  /** Of the receivers. */
  readonly names: readonly string[]
  /** All other rules as one text without secrets, which is only for comparison. */
  readonly others: string
}

export async function fetchRules(access: WitnessAccess): Promise<Result<RulesOutline, string>> {
  const answer = await callWitness(access, { method: "GET", path: "/alerts/rules", timeout })
  if (answer.kind === "error") return answer
  const rules = v.safeParse(rulesSchema, answer.value)
  if (!rules.success) return err("the answer has no list of receivers")
  const { receivers, ...others } = rules.output
  return ok({ names: receivers.map(({ name }) => name), others: JSON.stringify(others) })
}
