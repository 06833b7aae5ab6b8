// Every `quorumbeat` command that a message of the product names is accepted by the command-line parser.

import { expect, test } from "vitest"
import { type Description, optionsBelow } from "../../../../node-agent/cli/command-line/description.ts"
import { command } from "../../../../node-agent/cli/command-line/parse.ts"
import { loadCommand, loadCommands } from "../../../../node-agent/cli/commands.ts"
import { chosenChecks } from "../../../../node-agent/cli/doctor/doctor.ts"
import { explanationOf } from "../../../../node-agent/cli/explain/explain.ts"
import { CommandFailure } from "../../../../node-agent/host/output.ts"
import {
  commandsIn,
  inserted,
  type Message,
  messagesIn,
  messagesOfProduct,
} from "../../../support/pages/commands-in-source.ts"

const commands = await loadCommands()
const names = commands.map(([name]) => name)
const messages = messagesOfProduct()

/** Strings that are no advice, by their beginning: labels of keys, files and the like. */
const notCommands = [
  "replication",
  "ring key",
  "envelope",
  "flight record",
  "spare link",
  "receivers",
  "qnetd node",
  "witness certificate",
  "has not opened",
]

/** Commands that a message speaks of without advising them, so their arguments are left out. */
const mentions = [
  "node-agent/core/service/coordinator/reasons.ts: fence confirm",
  "node-agent/qnetd/host/enrolment.ts: qnetd register",
  "protocol/configuration/keys.ts: keygen --witness",
  "protocol/proof-sheet/failover.ts: fence confirm",
  "protocol/proof-sheet/failover.ts: service accept-loss",
  "worker/portable/alerts/receivers/test-notifications.ts: alerts test",
]

const isPlaceholder = (word: string): boolean => /[A-Z]{2}/.test(word)

/** The same words and options. Instead of acting, it checks the names that the parser leaves to the command. */
function dry(name: string, description: Description): Description {
  const { onWrongUse: _, actions, run, ...rest } = description
  const check: Description["run"] = ({ words, values }) => {
    const { only = [] } = values as { readonly only?: readonly string[] }
    if (name === "doctor") chosenChecks(only.filter((id) => !isPlaceholder(id)))
    if (name === "explain" && words.length > 0 && !words.some(isPlaceholder)) explanationOf(words)
    return 0
  }
  const below = Object.entries(actions ?? {}).map(([action, each]) => [action, dry(name, each)])
  return { ...rest, ...(run && { run: check }), actions: Object.fromEntries(below) }
}

async function refusalOf(line: string): Promise<string | undefined> {
  const [name = "", ...words] = line.split(" ").filter((word) => word !== "--help")
  try {
    const real = await loadCommand(name)
    const options = optionsBelow(real)
    const filled = words.map((word, index) => {
      const { value, range } = options[words[index - 1]?.replace(/^--/, "") ?? ""] ?? {}
      return isPlaceholder(word) ? String(range?.[0] ?? (typeof value === "object" ? value[0] : word)) : word
    })
    await command(name, dry(name, real.description)).run(filled)
    return undefined
  } catch (cause) {
    if (cause instanceof CommandFailure) return cause.message
    throw cause
  }
}

async function problemsOf({ file, text, isHelp }: Message): Promise<readonly string[]> {
  const problems: string[] = []
  for (const line of commandsIn(text, names)) {
    if (isPlaceholder(line.split(" ")[0] ?? "") || notCommands.some((each) => line.startsWith(each))) continue
    const refusal = await refusalOf(line)
    const mayBeShort = isHelp || line.endsWith("--help") || mentions.includes(`${file}: ${line}`)
    if (refusal?.includes(`unknown action \`${inserted}`)) continue
    if (refusal !== undefined && !(mayBeShort && refusal.includes(" is missing")))
      problems.push(`${file}: quorumbeat ${line}: ${refusal}`)
  }
  return problems
}

test("each command in a message exists and is complete, with its options, checks and reasons", async () => {
  expect((await Promise.all(messages.map(problemsOf))).flat()).toEqual([])
  expect(messages.flatMap(({ text }) => commandsIn(text, names)).length).toBeGreaterThan(150)
})

test("no exception is obsolete", () => {
  const lines = messages.flatMap(({ file, text }) =>
    commandsIn(text, names).map((line) => `${file}: ${line}`),
  )
  expect(mentions.filter((each) => !lines.includes(each))).toEqual([])
  expect(notCommands.filter((each) => !lines.some((line) => line.includes(`: ${each}`)))).toEqual([])
})

test.each([
  ['"Run quorumbeat statsu there."', "unknown command"],
  ['"Run `quorumbeat init --authority FILE`."', "unknown option"],
  ['"See `status --everything`."', "unknown option"],
  ['"On both nodes: quorumbeat doctor " + "--only spare-link"', "unknown check"],
  ['f(x ? "quorumbeat explain gate-gone" : "")', "no service or reason"],
  ['"Run quorumbeat service clean " + name', "unknown action"],
  ['({ advice: "Run `quorumbeat fence confirm --yes`." })', "NODE is missing"],
])("the advice %s is caught", async (source, refusal) => {
  const problems = await Promise.all(messagesIn("example.ts", source).map(problemsOf))
  expect(problems.flat()).toEqual([expect.stringContaining(refusal)])
})
