/** `quorumbeat holds`: tells a cron job or a timer from the lease file whether this node is its node. */

import { accessSync, constants, existsSync, statSync } from "node:fs"
import { uptime } from "node:os"
import { nameShape, nameText } from "../../protocol/configuration/values.ts"
import { codeOf, reasonOf } from "../../protocol/result.ts"
import { adjustedInstant, type ServiceName, serviceName } from "../../protocol/units.ts"
import { apiSocketPath } from "../control/api/local-api.ts"
import { isRenewed, leaseFilePath, readLease, trialInterval } from "../host/files/lease.ts"
import { wallNow } from "../host/kernel/clock.ts"
import { CommandFailure } from "../host/output.ts"
import { agentOption } from "./agent-client.ts"
import { command } from "./command-line/parse.ts"

/** The only status that makes a unit fail in `ExecCondition=`. With 1 to 254, systemd skips it silently. */
const cannotTell = 255

export const holds = command("holds", {
  summary: "test whether this node holds a service",
  about: `Exits with 0 if this node holds the lease of SERVICE now. Only one node can hold it at a time. Use it to run a cron job or a
systemd timer on one node only. Any user may run it. It reads the lease file, and prints only errors.

A job that has started is not stopped when the node loses the lease. A takeover can skip or repeat a run.`,
  words: ["SERVICE"],
  options: agentOption,
  examples: ["holds jobs"],
  exitStatus: `0 this node holds the service; 1 it does not; 255 it does not, and something is wrong: the agent is not
running, this node has no such service, or usage error.`,
  async run({ words: [name], values: { "runtime-dir": directory } }) {
    if (!nameShape.test(name)) throw new CommandFailure(cannotTell, `found "${name}", expected ${nameText}`)
    return (await isHeld(directory, serviceName(name))) ? 0 : 1
  },
  onWrongUse(message) {
    throw new CommandFailure(cannotTell, message)
  },
})

/** Throws `CommandFailure` unless a running agent stands behind the answer "no" (SPEC H24). */
async function isHeld(directory: string, service: ServiceName): Promise<boolean> {
  const noAgent = new CommandFailure(
    cannotTell,
    `the agent is not running or hangs, so this node does not hold ${service} (runtime directory ${directory})`,
  )
  const hasSocket = existsSync(apiSocketPath(directory))
  const age = ageOf(leaseFilePath(directory, service))
  if (age === undefined && hasSocket)
    throw new CommandFailure(
      cannotTell,
      `this node has no service ${service}: the name is wrong, it is a clone, or this node is not in the service's list of nodes`,
    )
  // A deadline from before the last boot is a time on another clock.
  if (age === undefined || age > 1000 * uptime()) throw noAgent
  const deadline = () => readLease(directory, service)?.deadline
  const isClosed = () => deadline() === undefined
  // A lease may lapse for a moment, for example when another node dies. That must not skip a run.
  if (await isRenewed(() => deadline() ?? adjustedInstant(0), isClosed)) return true
  // The agent closes a lease that it cannot renew, and keeps rewriting a closed file.
  if (!isClosed() || !hasSocket || age > 3 * trialInterval) throw noAgent
  return false
}

/** Time in ms since the file was written, or `undefined` if it does not exist. */
function ageOf(path: string): number | undefined {
  try {
    accessSync(path, constants.R_OK)
    return wallNow() - statSync(path).mtimeMs
  } catch (cause) {
    if (codeOf(cause) === "ENOENT") return undefined
    throw new CommandFailure(cannotTell, `cannot read the lease file: ${reasonOf(cause)}`)
  }
}
