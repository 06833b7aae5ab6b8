/** Whether anybody gets a cluster's alerts. */
import * as v from "valibot"
import { err, ok, type Result } from "../../../protocol/result.ts"
import { callWitness, type WitnessAccess } from "./api.ts"

const rulesSchema = v.object({ receivers: v.array(v.unknown()) })
/** In ms. */
const timeout = 5_000

export const addReceiver = "quorumbeat alerts add KIND URL-OR-KEY, or quorumbeat alerts apply FILE"

export async function countReceivers(access: WitnessAccess): Promise<Result<number, string>> {
  const answer = await callWitness(access, { method: "GET", path: "/alerts/rules", timeout })
  if (answer.kind === "error") return answer
  const rules = v.safeParse(rulesSchema, answer.value)
  return rules.success ? ok(rules.output.receivers.length) : err("the answer has no list of receivers")
}
