/**
 * Runs a fence agent of Debian's `fence-agents` once (FenceAgentAPI).
 *
 * Options go to standard input as `name=value` lines, so no secret appears on a command line. The exit status
 * is the answer. Secrets are removed from the agent's output before it is shown.
 */
import type { FenceDevice } from "../../../protocol/configuration/cluster.ts"
import { endings } from "../../../protocol/public-phrases.ts"
import { err, ok, type Result, reasonOf } from "../../../protocol/result.ts"
import { readSecret } from "../../host/files/key.ts"
import type { Warn } from "../../host/files/text.ts"
import { withCheckLimits } from "../../host/programs/bounds.ts"
import { asOneLine } from "../../host/programs/one-line.ts"
import { noTimeLimit } from "../../host/programs/outcome.ts"
import { terminationGrace } from "../../host/programs/processes.ts"
import { type Answer, ask } from "../../host/programs/query.ts"

export type FenceAction = "on" | "off" | "status" | "monitor"

export type Power = "on" | "off"

/** The options that select a node on a device with several outlets. */
export interface Target {
  readonly plug?: string
  readonly nodename?: string
}

export const fenceProgram = (agent: string): string => `/usr/sbin/${agent}`

/** FenceAgentAPI: exit status of `status` if the plug is off. */
const offStatus = 2
/** Characters of output that are shown, and that are searched for secrets. */
const shownMax = 2_000
const printedMax = 16_000

/** Only `status` returns a value. The error is the reason for the operator. */
export async function runFenceAgent(
  device: FenceDevice,
  action: FenceAction,
  target: Target,
): Promise<Result<Power | undefined, string>> {
  const secrets = readSecrets(device)
  if (secrets.kind === "error") return secrets
  const given = Object.entries({ ...device.parameters, ...secrets.value })
  // Agents accept the plug under two names and use the last one. Only the node's own plug may apply.
  const others =
    target.plug === undefined ? given : given.filter(([name]) => name !== "plug" && name !== "port")
  const options = { ...Object.fromEntries(others), ...target, action }
  const { status, stdout, stderr } = await callAgent(device, options)
  if (status === 0) return ok(action === "status" ? "on" : undefined)
  if (status === offStatus && action === "status") return ok("off")
  const ending = status === undefined ? "not done" : endings.exited(status)
  const redacted = shown(stdout + stderr, Object.values(secrets.value))
  return err(`${device.agent} ${action}: ${ending}${redacted === "" ? "" : `: ${redacted}`}`)
}

/** `status` is undefined if the agent exceeded its time limit, was killed, or could not be spawned. */
export async function callAgent(
  { agent, timeout }: Pick<FenceDevice, "agent" | "timeout">,
  options: Readonly<Record<string, string>>,
): Promise<Omit<Answer, "status"> & { readonly status: number | undefined }> {
  // Members rely on the end of a call, even if this process dies or stalls (SPEC S41.4).
  const killer = ["timeout", "-s", "KILL", String((timeout + terminationGrace) / 1000)]
  const program = withCheckLimits([...killer, fenceProgram(agent)])
  const lines = Object.entries(options).map(([name, value]) => `${name}=${value}\n`)
  const signal = AbortSignal.timeout(Math.ceil(timeout))
  return await ask({ program, input: lines.join(""), timeLimit: noTimeLimit, signal }).catch((cause) => {
    const stderr = signal.aborted ? endings.unanswered(timeout) : reasonOf(cause)
    return { status: undefined, stdout: "", stderr }
  })
}

/**
 * Redacts secrets, the longest first, because one may contain another. The end of truncated output is
 * dropped, because it may hold part of a secret.
 */
export function shown(printed: string, secrets: readonly string[]): string {
  const longest = secrets.map((secret) => secret.trim()).sort((a, b) => b.length - a.length)
  const whole =
    printed.length < printedMax ? printed : printed.slice(0, printedMax - (longest[0]?.length ?? 0))
  const redacted = longest.reduce((text, secret) => text.replaceAll(secret, "***"), whole)
  return asOneLine(redacted).slice(0, shownMax)
}

/** Reads `name=value` lines. Skips empty lines and lines that begin with #. */
export function readSecrets(
  { secretsFile }: FenceDevice,
  warn: Warn = () => undefined,
): Result<Readonly<Record<string, string>>, string> {
  if (secretsFile === undefined) return ok({})
  const text = readSecret(secretsFile, warn)
  if (text.kind === "error") return text
  const secrets: Record<string, string> = {}
  for (const [index, whole] of text.value.split(/\r\n|\r|\n/).entries()) {
    const line = whole.trim()
    if (line === "" || line.startsWith("#")) continue
    const [, name, value] = /^([a-z_][a-z0-9_]*)\s*=\s*(.+)$/.exec(line) ?? []
    if (name === undefined || value === undefined)
      return err(`${secretsFile}:${index + 1}: expected name=value, for example password=secret`)
    if (/^[\u201c\u201d\u201e\u2018\u2019\u201a\u00ab\u00bb]/.test(value))
      warn(`${secretsFile}:${index + 1}: found a typographic quote, which is treated as part of the value`)
    secrets[name] = value
  }
  return ok(secrets)
}
