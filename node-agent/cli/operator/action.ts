/**
 * The shape of all operator commands: an action, some words after it, and one message to the core of the
 * agent on this machine. Each command is a table of actions, from which its help text and the checks of its
 * words are made.
 */
import { printable } from "../../../protocol/printable.ts"
import type { NodeStatus } from "../../core/status.ts"
import type { OperatorCommand } from "../../core/step/events.ts"
import { agentOption, commandAgent, fetchStatus, isFirstRelease, OlderAgent } from "../agent-client.ts"
import {
  type Command,
  CommandFailure,
  exitStatus,
  type Options,
  parseOptions,
  usageFailure,
} from "../command.ts"
import { optionTable, table } from "../help.ts"
import { onTerminal } from "../interruption.ts"
import { checkTargetSite } from "./target-site.ts"

interface ActionText {
  /**
   * Names of the words after the action, as the help shows them. Brackets mark a word that can be left out,
   * and dots after the last one that there can be more.
   */
  readonly words: readonly string[]
  /** What the action does: one line of help, or several. */
  readonly help: readonly string[]
  /** What happens if the operator is wrong. The action then needs `--yes`, or a yes on the terminal. */
  readonly risk?: (words: readonly string[]) => string
  /** Makes the command count for this time only, with `--once`. */
  readonly once?: (command: OperatorCommand) => OperatorCommand
}

export type Action = ActionText &
  (
    | {
        /** Makes the message for the core. `status` asks the agent for its status. */
        readonly command: (
          words: readonly string[],
          status: () => Promise<NodeStatus>,
        ) => OperatorCommand | Promise<OperatorCommand>
      }
    /** Needs more than one message. Resolves with the exit status. */
    | { readonly run: (words: readonly string[], runtimeDirectory: string) => Promise<number> }
  )

export type Actions = Readonly<Record<string, Action>>

export interface OperatorCommandText {
  readonly summary: string
  /** What the command is for. */
  readonly about: string
  readonly example: string
  /** What else an operator should know. */
  readonly notes: string
}

const confirmation = {
  yes: { type: "boolean", default: false, about: "confirm that you have made sure" },
} as const satisfies Options

const singleTime = {
  once: { type: "boolean", default: false, about: "move: only now; the service does not return there later" },
} as const satisfies Options

export function operatorCommand(name: string, text: OperatorCommandText, actions: Actions): Command {
  const all = Object.values(actions)
  const options = {
    ...(all.some(({ once }) => once !== undefined) ? singleTime : {}),
    ...(all.some(({ risk }) => risk !== undefined) ? confirmation : {}),
    ...agentOption,
  }
  return {
    summary: text.summary,
    help: helpOf(name, text, actions, options),
    options,
    actions: Object.fromEntries(Object.entries(actions).map(([word, { help }]) => [word, help.join(" ")])),
    run: (parameters) => runAction(name, actions, parameters),
  }
}

/** Resolves with the exit status after the core has answered. */
export async function runAction(
  name: string,
  actions: Actions,
  parameters: readonly string[],
): Promise<number> {
  const { values, positionals } = parseOptions(
    parameters,
    { ...agentOption, ...confirmation, ...singleTime },
    { words: ["ACTION"], max: Number.POSITIVE_INFINITY },
  )
  const [word = "", ...words] = positionals
  const action = Object.hasOwn(actions, word) ? actions[word] : undefined
  if (action === undefined)
    throw usageFailure(`${name} ${word}: expected ${alternatives(Object.keys(actions))}`)
  const missing = action.words.find((each, index) => words[index] === undefined && !each.startsWith("["))
  if (missing !== undefined) throw usageFailure(`${name} ${word}: ${missing} is missing; see --help`)
  const [unexpected] = action.words.at(-1)?.endsWith("...") ? [] : words.slice(action.words.length)
  if (unexpected !== undefined) throw usageFailure(`unexpected \`${unexpected}\`; see --help`)
  if (values.yes && action.risk === undefined) throw usageFailure("unexpected `--yes`; see --help")
  if (values.once && action.once === undefined) throw usageFailure("unexpected `--once`; see --help")
  const directory = values["runtime-dir"]
  const perform = await prepared(action, words, directory, values.once)
  if (action.risk !== undefined && !values.yes) await confirmed(action.risk(words))
  return perform()
}

/** Asks on a terminal. Elsewhere only `--yes` confirms. */
export async function confirmed(risk: string): Promise<void> {
  if (!process.stdin.isTTY || !process.stdout.isTTY) throw usageFailure(`${risk}; make sure, then add --yes`)
  const answer = await onTerminal((ask) => ask(`${printable(risk)}. Continue? [y/N] `))
  if (!/^y(es)?$/i.test(answer)) throw new CommandFailure(exitStatus.failed, "nothing has changed")
}

/** Refuses wrong words before anybody is asked to confirm. */
async function prepared(
  action: Action,
  words: readonly string[],
  directory: string,
  isOnce: boolean,
): Promise<() => Promise<number>> {
  if ("run" in action) return () => action.run(words, directory)
  const command = await action.command(words, async () => (await fetchStatus(directory)).status)
  return async () => {
    // Such an agent would ignore the option.
    if (isOnce && isFirstRelease(await fetchStatus(directory))) throw new OlderAgent()
    await checkTargetSite(directory, command)
    return commandAgent(directory, isOnce ? (action.once?.(command) ?? command) : command)
  }
}

function helpOf(
  name: string,
  { about, example, notes }: OperatorCommandText,
  actions: Actions,
  options: Options,
): string {
  const rows = Object.entries(actions).map(([word, { words, help }]) => {
    return [[word, ...words].join(" "), help.join(" ")] as const
  })
  return `Usage: quorumbeat ${name} ACTION [options]

${about}

${table(rows)}

${optionTable(options)}

Example: quorumbeat ${name} ${example}

${notes}

Exit status: 0 done; 1 refused, with the reason; 2 wrong use; 3 no agent answers.`
}

/** For example "start, stop or move". */
function alternatives(words: readonly string[]): string {
  return words.length < 2 ? words.join() : `${words.slice(0, -1).join(", ")} or ${words.at(-1)}`
}
