/**
 * Checks a running witness from end to end with a throw-away cluster. That cluster has a random name, and
 * therefore its own Durable Object, keys and receivers. No request names another cluster.
 */
import { randomBytes } from "node:crypto"
import { oneLine } from "../../../../protocol/printable.ts"
import { reasonOf } from "../../../../protocol/result.ts"
import type { WitnessApi } from "../api.ts"
import { type StepOptions, Steps } from "./steps.ts"

export interface StepResult {
  readonly id: keyof Steps
  readonly result: "pass" | "fail" | "unknown"
  /** Without secrets and addresses. */
  readonly found: string
}

/** Each step, and those that must have passed before it. */
const order: readonly (readonly [keyof Steps, ...(keyof Steps)[]])[] = [
  ["access"],
  ["dashboard", "access"],
  ["register", "access"],
  ["receiver", "register"],
  ["grant", "register"],
  ["refusal", "grant"],
  ["handover", "refusal"],
  ["alarm", "handover"],
  ["page", "receiver", "alarm"],
  ["storage", "handover"],
]

export function throwAwayName(): string {
  return `witness-check-${randomBytes(8).toString("hex")}`
}

/** Creates and deletes `api.cluster`, which must come from `throwAwayName`. */
export async function checkWitness(api: WitnessApi, options: StepOptions): Promise<readonly StepResult[]> {
  const { signal, webhook } = options
  const steps = new Steps(api, options)
  const results: StepResult[] = []
  const hasPassed = (step: keyof Steps): boolean =>
    results.some(({ id, result }) => id === step && result === "pass")
  const run = async (id: keyof Steps): Promise<StepResult> => {
    try {
      return { id, result: "pass", found: await steps[id]() }
    } catch (cause) {
      if (signal.aborted && id !== "cleanup") return unknown(id, "interrupted")
      return { id, result: "fail", found: oneLine(redacted(reasonOf(cause), api, webhook)) }
    }
  }
  for (const [id, ...needed] of order) {
    const missing = needed.find((each) => !hasPassed(each))
    if (signal.aborted) results.push(unknown(id, "interrupted"))
    else if (missing !== undefined) results.push(unknown(id, `it needs the step ${missing}`))
    else if (id === "receiver" && webhook === undefined) results.push(unknown(id, "it needs --webhook URL"))
    else results.push(await run(id))
  }
  return hasPassed("access") ? [...results, await run("cleanup")] : results
}

export function overallResult(results: readonly StepResult[]): StepResult["result"] {
  return (
    (["fail", "unknown"] as const).find((worst) => results.some(({ result }) => result === worst)) ?? "pass"
  )
}

function unknown(id: keyof Steps, reason: string): StepResult {
  return { id, result: "unknown", found: `not checked: ${reason}` }
}

/** The witness's address is a secret too, because anyone who knows it can use up the quota. */
function redacted(text: string, { url, credential }: WitnessApi, webhook = ""): string {
  const parts = [url, webhook].flatMap((address) => {
    const { hostname = "", pathname = "", search = "" } = URL.parse(address) ?? {}
    // A server may quote a token without the rest of the URL.
    const tokens = `${pathname}${search}`.match(/[\w%.~-]{8,}/g) ?? []
    return [address, hostname, pathname, search, ...tokens]
  })
  const secrets = [credential, ...parts].filter((each) => each.length > 1)
  return secrets.reduce((rest, secret) => rest.replaceAll(secret, "***"), text)
}
