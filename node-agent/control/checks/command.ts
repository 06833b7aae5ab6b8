/** Turns a health check into the command line for this machine, or says why it cannot run here. */
import type { CheckConfig } from "../../../protocol/configuration/cluster.ts"
import { err, ok, type Result, reasonOf } from "../../../protocol/result.ts"
import { millis } from "../../../protocol/units.ts"
import { asOneLine } from "../../host/programs/one-line.ts"
import { ask } from "../../host/programs/query.ts"
import { missingProgram } from "../../resources/program.ts"
import { programOf } from "./built-in.ts"
import { inOwnMounts } from "./keepalived.ts"

export interface Account {
  /** Goes before a command line. Empty if the agent is that user. */
  readonly prefix: readonly string[]
  readonly environment: Readonly<Record<string, string>>
}

/** A user may come from a directory server. */
const timeLimit = millis(5_000)

export async function accountOf(
  user: string,
  signal?: AbortSignal,
  limit = timeLimit,
): Promise<Result<Account, string>> {
  try {
    const { status, stdout } = await ask({ program: ["getent", "passwd", user], timeLimit: limit, signal })
    if (status !== 0) return err(`there is no user ${user}`)
    const [, , id, group, , home = "/"] = stdout.trim().split(":")
    const environment = { USER: user, LOGNAME: user, HOME: home }
    if (Number(id) === process.getuid?.()) return ok({ prefix: [], environment })
    return ok({
      prefix: ["setpriv", `--reuid=${id}`, `--regid=${group}`, "--init-groups", "--"],
      environment,
    })
  } catch (cause) {
    return err(`user ${user} cannot be looked up: ${reasonOf(cause)}`)
  }
}

/** Why the check could never pass on this machine. Does not run its program. */
export async function checkProblems(check: CheckConfig): Promise<readonly string[]> {
  const { user } = check
  const [program] = programOf(check)
  if (program === undefined) return []
  const noMounts = check.hasStandIn ? await failureOf([...inOwnMounts, "mount", "--version"]) : undefined
  if (noMounts !== undefined)
    return [
      `keepalived = true needs a mount namespace; remove it if the script never stops keepalived${noMounts}`,
    ]
  const missing = missingProgram(program)?.detail
  const problems = missing === undefined ? [] : [missing]
  if (user === undefined) return problems
  const account = await accountOf(user)
  if (account.kind === "error") return [...problems, account.error]
  // Only root can try what another user may do.
  if (missing !== undefined || process.getuid?.() !== 0) return problems
  const why = await failureOf([...account.value.prefix, "test", "-x", program])
  return why === undefined ? [] : [`user ${user} cannot run ${program}${why}`]
}

/** The directory may still be created, so this is not one of the `checkProblems`. */
export async function missingDirectory({ disk }: CheckConfig): Promise<string | undefined> {
  if (disk === undefined) return undefined
  // A program does the lookup, because it can hang on a network file system.
  const why = await failureOf(["test", "-e", disk])
  return why === undefined ? undefined : `cannot find ${disk}${why}`
}

/** Undefined if the program succeeds. Otherwise its errors, if any, after a colon. */
async function failureOf(program: readonly string[]): Promise<string | undefined> {
  const { status, stderr } = await ask({ program, timeLimit, isBare: true }).catch((cause) => ({
    status: 1,
    stderr: reasonOf(cause),
  }))
  const why = asOneLine(stderr)
  return status === 0 ? undefined : why && `: ${why}`
}
