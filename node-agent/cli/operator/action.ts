/**
 * Actions that operate the cluster through the agent on this machine. They share `--runtime-dir`, and the
 * confirmation of a risk.
 */

import { assert } from "../../../protocol/assert.ts"
import { printable } from "../../../protocol/printable.ts"
import type { OperatorCommand } from "../../core/step/events.ts"
import { exitStatus, failure, print, usageFailure } from "../../host/output.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import {
  agentOption,
  commandAgent,
  fetchFreshStatus,
  fetchStatus,
  isFirstRelease,
  OlderAgent,
  type OtherAgent,
  withAgent,
} from "../agent-client.ts"
import {
  action,
  type Description,
  type Options,
  type Values,
  type Words,
} from "../command-line/description.ts"
import { onTerminal } from "../interruption.ts"
import { watchMove } from "./move-wait.ts"
import { orderText } from "./order-text.ts"
import { checkTargetSite } from "./target-site.ts"

interface OperatorAction<Described extends Options, Names extends readonly string[]>
  extends Pick<Description<Described, Names>, "summary" | "about" | "words" | "options" | "examples"> {
  /** The consequence of a mistake. An action with a risk needs `--yes` or confirmation at a prompt. */
  readonly risk?: (words: Words<Names>) => string
}

type Agents = readonly (OtherAgent | undefined)[]

/** An action that sends one command to the core and prints its answer. */
export function coreAction<const Described extends Options, const Names extends readonly string[] = []>(
  description: OperatorAction<Described, Names> & {
    /** Runs before the confirmation, so invalid arguments are rejected first. `status` queries the agent. */
    readonly command: (
      words: Words<Names>,
      status: () => Promise<NodeStatus>,
      values: Values<Described> & Values<typeof agentOption>,
    ) => OperatorCommand | Promise<OperatorCommand>
    /** What the answer at the prompt rests on. It must be known, and the same before and after the prompt. */
    readonly basis?: (status: NodeStatus) => string | undefined
    /** The agents that each get the command. By default the local one, which finds the ring in charge. */
    readonly agents?: (words: Words<Names>, runtimeDirectory: string) => Promise<Agents>
    /** Waits for what the nodes do after the core has accepted the command. */
    readonly settle?: ((words: Words<Names>, runtimeDirectory: string) => Promise<void>) | undefined
  },
): Description {
  const { command: commandOf, risk, basis, agents: agentsFor, settle, options, ...text } = description
  const common = { ...(risk && confirmation), ...agentOption }
  for (const name of Object.keys(common))
    assert(options?.[name] === undefined, `an action does not redefine --${name}`)
  return action({
    ...text,
    options: { ...options, ...common } as Described & typeof agentOption,
    changes: true,
    async run({ words, values, show, isJson }) {
      const { "runtime-dir": directory, yes } = values as CommonValues
      const command = await commandOf(
        words,
        async () => (await fetchStatus(directory)).status,
        values as Values<Described> & CommonValues,
      )
      const agents = (await agentsFor?.(words, directory)) ?? [undefined]
      if (risk !== undefined && !yes) await confirmedOn(basis, risk(words), directory, agents)
      // An agent of 0.1.0 would ignore the option.
      if ("once" in command && isFirstRelease(await fetchStatus(directory))) throw new OlderAgent()
      await checkTargetSite(directory, command)
      const awaitEffect = hasTerminal() && !isJson ? await watchMove(directory, command) : undefined
      const [first, ...others] = agents
      const result = await withAgent(first, () => commandAgent(directory, command))
      for (const agent of others) await withAgent(agent, () => commandAgent(directory, command))
      await settle?.(words, directory)
      show(result, () => orderText(command, String(words.at(-1)), result.message))
      if (awaitEffect !== undefined) print(await awaitEffect())
      return exitStatus.done
    },
  })
}

async function confirmedOn(
  basis: ((status: NodeStatus) => string | undefined) | undefined,
  risk: string,
  runtimeDirectory: string,
  agents: Agents,
): Promise<void> {
  if (basis === undefined || !hasTerminal()) return confirmed(risk)
  const look = async () => basis((await fetchFreshStatus(runtimeDirectory, exitStatus.failed)).status)
  const lookAtAll = () => Promise.all(agents.map((agent) => withAgent(agent, look)))
  const before = await lookAtAll()
  await confirmed(risk)
  if ((await lookAtAll()).some((now, index) => now === undefined || now !== before[index]))
    throw failure(
      "the situation has changed since the question was asked, so nothing was done; check quorumbeat status, and repeat the command",
    )
}

/** An action that needs several requests to the agent. */
export function agentAction<const Names extends readonly string[] = []>(
  description: OperatorAction<never, Names> & {
    readonly run: (words: Words<Names>, runtimeDirectory: string) => Promise<number>
  },
): Description {
  const { run, risk, ...text } = description
  return action({
    ...text,
    options: { ...(risk && confirmation), ...agentOption },
    changes: true,
    async run({ words, values }) {
      if (risk !== undefined && !values.yes) await confirmed(risk(words))
      return run(words, values["runtime-dir"])
    },
  })
}

export const confirmation = { yes: { about: "do not ask for confirmation" } } as const satisfies Options

type CommonValues = Values<typeof agentOption & typeof confirmation>

export function hasTerminal(): boolean {
  return process.stdin.isTTY && process.stdout.isTTY
}

/** Prompts on a terminal. Without one, `--yes` is required. */
export async function confirmed(risk: string): Promise<void> {
  if (!hasTerminal()) throw usageFailure(`${risk}; if you are sure, add --yes`)
  const answer = await onTerminal((ask) => ask(`${printable(risk)}. Continue? [y/N] `))
  if (!/^y(es)?$/i.test(answer)) throw failure("nothing has changed")
}
