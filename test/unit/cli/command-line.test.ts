/** Every command and action gives the same form of answer to a wrong command line and to `--help`. */
import { describe, expect, it, vi } from "vitest"
import { entriesOf, optionsOf } from "../../../node-agent/cli/command-line/description.ts"
import { command } from "../../../node-agent/cli/command-line/parse.ts"
import { loadCommand, loadCommands } from "../../../node-agent/cli/commands.ts"
import { coreAction } from "../../../node-agent/cli/operator/action.ts"
import { CommandFailure } from "../../../node-agent/host/output.ts"

const commands = await loadCommands()
const inheritedNames = ["constructor", "__proto__", "toString", "hasOwnProperty"]

describe.each(commands.flatMap(([, each]) => entriesOf(each)))("$path", ({ path, description }) => {
  const line = path.split(" ").slice(1)
  const actions = Object.keys(description.actions ?? {})
  const options = Object.entries(optionsOf(description))
  const mandatory = (description.words ?? []).filter((word) => !word.startsWith("["))

  async function expectRefusal(words: readonly string[], problem: string): Promise<void> {
    const message = `${problem}; see \`${path} --help\``
    // To Nagios, status 2 means CRITICAL. To systemd, it means that a condition is not met.
    const expected =
      path === "quorumbeat check"
        ? { status: 3, text: `QUORUMBEAT UNKNOWN - ${message}\n` }
        : { status: path === "quorumbeat holds" ? 255 : 2, text: message }
    expect(await run([...line, ...words])).toEqual(expected)
  }

  it("has options that do not clash, with defaults that it would accept", () => {
    const builtIn = [
      "--help",
      "-h",
      ...(description.json === undefined && !description.changes ? [] : ["--json"]),
    ]
    const own = Object.entries(description.options ?? {})
    const spellings = [
      ...builtIn,
      ...own.flatMap(([name, { short }]) => [`--${name}`, ...(short ? [`-${short}`] : [])]),
    ]
    const taken = spellings.filter((each, index) => spellings.indexOf(each) < index)
    expect(taken, "these options exist already; choose other names").toEqual([])
    for (const [name, { value, range, default: fallback = [] }] of own)
      for (const text of [fallback].flat()) {
        const isListed = typeof value !== "object" || value.includes(text)
        const isInRange = range === undefined || (Number(text) >= range[0] && Number(text) <= range[1])
        expect(isListed && isInRange, `--${name} would refuse its default ${text}`).toBe(true)
      }
  })

  it("has its own help, suggests the nearest action and option, and names what is missing", async () => {
    const { status, text } = await run([...line, "--help"])
    expect(status).toBe(0)
    expect(text).toMatch(new RegExp(`^Usage: ${path}\\b.*\n\nExit status: `, "s"))
    for (const action of actions) expect(text).toContain(`\n  ${action} `)
    for (const [name] of options) expect(text).toContain(` --${name} `)

    for (const action of actions)
      await expectRefusal([`${action}q`], `unknown action \`${action}q\` (did you mean \`${action}\`?)`)
    for (const [name] of [...options, ["help"]])
      await expectRefusal([`--${name}q`], `unknown option \`--${name}q\` (did you mean \`--${name}\`?)`)
    for (const [index, word] of mandatory.entries())
      await expectRefusal(Array(index).fill("x"), `${/\w[\w=-]*/.exec(word)} is missing`)
    if (description.run === undefined) {
      const list = actions.join(", ").replace(/, (?=[^,]*$)/, " or ")
      await expectRefusal([], `ACTION is missing (expected ${list})`)
    }

    for (const name of inheritedNames) {
      await expectRefusal([`--${name}`], `unknown option \`--${name}\``)
      if (actions.length > 0)
        expect(await run([...line, name])).toEqual({
          status: 2,
          text: expect.stringContaining(`unknown action \`${name}\``),
        })
    }
  })
})

it("each command is listed under its own name", () => {
  expect(commands.map(([, { path }]) => path)).toEqual(commands.map(([name]) => `quorumbeat ${name}`))
})

it("an unknown command gets the nearest one, and no property of Object is a command", async () => {
  expect(await run(["stauts"])).toEqual({
    status: 2,
    text: "unknown command `stauts` (did you mean `status`?); see `quorumbeat --help`",
  })
  for (const name of inheritedNames)
    expect(await run([name])).toEqual({
      status: 2,
      text: expect.stringContaining(`unknown command \`${name}\``),
    })
})

it.each(["yes", "runtime-dir"])("an action for the core cannot have its own --%s", (name) => {
  const options = { [name]: { about: "" } }
  expect(() =>
    coreAction({ summary: "", options, risk: () => "", command: () => ({ kind: "machine-adopt" }) }),
  ).toThrow(`--${name}`)
})

describe("a described command", () => {
  const tool = command("tool", {
    summary: "",
    ignoresOtherOptions: true,
    actions: {
      other: { summary: "", options: { yes: { about: "" } }, run: () => 1 },
      echo: {
        summary: "",
        words: ["[WORD]..."],
        options: {
          to: { value: "NAME", default: "all", about: "" },
          count: { value: "N", short: "c", range: [1, 9], about: "" },
          tag: { value: "TAG", multiple: true, default: ["new"], about: "" },
        },
        json: "lines",
        run({ words, values, show }) {
          show({ words, ...values }, () => "as text")
          return 0
        },
      },
    },
  })

  it.each([
    ["echo", { words: [], to: "all", tag: ["new"] }],
    ["--to other echo other", { words: ["other"], to: "other" }],
    ["echo a --yes -c3 b --to=-x", { words: ["a", "b"], count: 3, to: "-x" }],
    ["echo --tag a --tag b --to a --to b", { tag: ["a", "b"], to: "b" }],
    ["-- echo --help", { words: ["--help"] }],
  ])("reads `%s`", async (line, expected) => {
    const { text } = await outcomeOf(() => tool.run(["--json", ...line.split(" ")]))
    expect(JSON.parse(text)).toMatchObject(expected)
  })

  it("prints text without --json", async () => {
    expect(await outcomeOf(() => tool.run(["echo"]))).toEqual({ status: 0, text: "as text\n" })
  })
})

function run([name = "", ...parameters]: readonly string[]) {
  return outcomeOf(async () => (await loadCommand(name)).run(parameters))
}

/** The exit status, with the output or else the error. */
async function outcomeOf(work: () => Promise<number>) {
  const write = vi.spyOn(process.stdout, "write").mockReturnValue(true)
  try {
    return { status: await work(), text: write.mock.calls.join("") }
  } catch (cause) {
    if (!(cause instanceof CommandFailure)) throw cause
    return { status: cause.status, text: cause.message }
  } finally {
    write.mockRestore()
  }
}
