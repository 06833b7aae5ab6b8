/** Runs the operations that users request on the dashboard, and reports the outcome. */
import { execFile } from "node:child_process"
import { oneLine } from "../../../protocol/printable.ts"
import { remarksOfAcceptance } from "../../../protocol/released-texts.ts"
import { commandPhrase } from "../../../worker/portable/dashboard/command-words.ts"
import type { ActionResult } from "../../../worker/portable/dashboard/view.ts"
import { parseCommand } from "../../control/api/command-schema.ts"
import { commandWords } from "../../control/history/command-words.ts"
import { ownProgram } from "../../control/start.ts"
import type { CommandResult } from "../../core/step/effects.ts"
import { CommandFailure } from "../../host/output.ts"
import { askCore, fetchConfiguration } from "../agent-client.ts"
import { FailedMove, watchMove, watchTicketMove } from "../operator/move-wait.ts"
import { operatorVariable } from "../operator/name.ts"
import { checkTargetSite } from "../operator/target-site.ts"

/** The commands that the dashboard offers. All others need a terminal. */
const offered = [
  "service-start",
  "service-stop",
  "service-move",
  "maintenance-on",
  "maintenance-off",
  "node-standby",
  "node-online",
  "fence-confirm",
  "ticket-move",
]

const linkToRemove = (route: string): string | undefined => /^DELETE links\/(\d)$/.exec(route)?.[1]

function commandIn(route: string, body: unknown): ReturnType<typeof parseCommand> {
  const command = route === "POST commands" ? parseCommand(JSON.stringify(body)) : undefined
  return command !== undefined && offered.includes(command.kind) ? command : undefined
}

/** The page with the button for this operation. Undefined for the form that adds a link, or no operation. */
export function pageWithButton(route: string, body: unknown): "overview" | "heartbeats" | undefined {
  if (linkToRemove(route) !== undefined) return "heartbeats"
  return commandIn(route, body) === undefined ? undefined : "overview"
}

export class Operations {
  readonly #runtimeDirectory: string

  constructor(runtimeDirectory: string) {
    this.#runtimeDirectory = runtimeDirectory
  }

  async carryOut(user: string, route: string, body: unknown): Promise<ActionResult> {
    const number = linkToRemove(route)
    if (number !== undefined) return this.#run(user, ["link", "remove", number, "--yes"])
    if (route === "POST links") return this.#run(user, ["link", "add", ...addressesIn(body)])
    const command = commandIn(route, body)
    if (command === undefined) return { message: "there is no such operation", isDone: false }
    let isSent = false
    try {
      await checkTargetSite(this.#runtimeDirectory, command)
      const words = commandWords(command, await fetchConfiguration(this.#runtimeDirectory))
      const awaitEffect =
        (await watchMove(this.#runtimeDirectory, command)) ??
        (await watchTicketMove(this.#runtimeDirectory, command))
      isSent = true
      const outcome = outcomeOf(words ?? command.kind, await askCore(this.#runtimeDirectory, command, user))
      // A warning says why the move has to wait.
      const isUnderWay = outcome.isDone && outcome.warnings === undefined
      return isUnderWay && awaitEffect ? { message: await awaitEffect(), isDone: true } : outcome
    } catch (cause) {
      if (cause instanceof CommandFailure)
        return {
          message: cause.message,
          isDone: false,
          isUncertain: isSent && !(cause instanceof FailedMove),
        }
      throw cause
    }
  }

  /** Runs a multi-step command of this program as a child process. */
  #run(user: string, words: readonly string[]): Promise<ActionResult> {
    const [program = process.execPath, ...first] = ownProgram()
    const parameters = [...first, ...words, "--runtime-dir", this.#runtimeDirectory]
    const env = { ...process.env, [operatorVariable]: user }
    return new Promise((resolve) => {
      execFile(program, parameters, { env }, (cause, output, errors) => {
        const warnings = errors.split("\n").filter((line) => line !== "")
        if (cause === null) resolve({ message: output.trim(), isDone: true, warnings })
        else resolve({ message: (errors || output).trim(), isDone: false })
      })
    })
  }
}

/** The agent confirms that a command is stored, not that it has had its effect. */
export function outcomeOf(recorded: string, result: CommandResult): ActionResult {
  if (result.kind === "refused")
    return { message: result.message, isDone: false, isUncertain: result.reason === "timeout" }
  const warnings = result.remarks ?? remarksOfAcceptance(result.message)
  if (warnings === undefined) return { message: result.message, isDone: true }
  const phrase = commandPhrase(recorded)
  if (warnings.length > 0) return { message: `Accepted: ${phrase}`, isDone: true, warnings }
  return {
    message: result.isUnchanged ? `No need to ${phrase}: nothing changes` : `The cluster will ${phrase}`,
    isDone: true,
  }
}

/** `NODE=ADDRESS` for each field of the form. The command rejects invalid nodes and addresses. */
function addressesIn(body: unknown): readonly string[] {
  if (typeof body !== "object" || body === null) return []
  return Object.entries(body).map(([node, address]) => {
    const text = typeof address === "string" ? address : JSON.stringify(address)
    return `${oneLine(node).replace(/^-+/, "")}=${oneLine(text)}`
  })
}
