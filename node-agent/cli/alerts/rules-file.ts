/** Reads a file of alert rules and sends it to the witness. */

import type { InferOutput } from "valibot"
import { err, ok, type Result } from "../../../protocol/result.ts"
import { failure } from "../../host/output.ts"
import { answers } from "../../host/witness/answers.ts"
import { askWitness, callWitness, readWitness, type WitnessApi } from "../../host/witness/api.ts"
import { readAlertFile, rulesBytesMax } from "../../paging/page.ts"
import { noteChange } from "../command-line/outcome.ts"
import { readInputLeniently } from "../input.ts"

export function readRulesFile(path: string): string {
  const text = readInputLeniently(path)
  const bytes = Buffer.byteLength(text)
  if (bytes <= rulesBytesMax) return text
  throw failure(`${path}: found ${bytes} bytes, expected at most ${rulesBytesMax} for alert rules`)
}

/** Asks whether the witness would accept the rules. */
export function checkRules(
  api: WitnessApi,
  text: string,
): Promise<Result<InferOutput<typeof answers.rules>, string>> {
  return readWitness(
    api,
    { method: "POST", path: "/alerts/rules/check", body: { type: "toml", text } },
    answers.rules,
  )
}

/** Without an answer from the witness, checks the rules as a node does for its own pages. */
export async function checkRulesAnywhere(api: WitnessApi, text: string): Promise<Result<unknown, string>> {
  const answer = await checkRules(api, text)
  if (answer.kind === "ok") return answer
  if ((await askWitness(api, { method: "GET", path: "/v1/health", timeout: 5_000 })).kind === "ok")
    return answer
  const read = readAlertFile(text)
  if (read.kind === "error") return err(read.error)
  const { rules, receivers, warnings } = read.value
  const here = `checked only on this machine, which also allows private addresses: ${answer.error}`
  return ok({
    receivers: receivers.map(({ name, kind }) => ({ name, kind })),
    routes: rules.route.length,
    stored: false,
    warnings: [here, ...warnings],
  })
}

export async function putRules(api: WitnessApi, text: string): Promise<Result<unknown, string>> {
  const answer = await callWitness(api, {
    method: "PUT",
    path: "/alerts/rules",
    body: { type: "toml", text },
  })
  // A witness before 0.3.0 does not say.
  if (answer.kind === "ok") noteChange(Object(answer.value).changed !== false)
  return answer
}
