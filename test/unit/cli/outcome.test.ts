import { join } from "node:path"
import { describe, expect, it, vi } from "vitest"
import { type Description, entriesOf } from "../../../node-agent/cli/command-line/description.ts"
import { noteChange, noteFields } from "../../../node-agent/cli/command-line/outcome.ts"
import { type Command, command } from "../../../node-agent/cli/command-line/parse.ts"
import { loadCommand, loadCommands } from "../../../node-agent/cli/commands.ts"
import { print, usageFailure } from "../../../node-agent/host/output.ts"
import { temporaryDirectory } from "../control/fixtures.ts"

const onlyRead = [
  ...["discover", "config check", "simulate", "status", "check", "explain", "report", "history", "ping"],
  ...[
    "doctor",
    "holds",
    "version",
    "key status",
    "witness invitations",
    "witness key-status",
    "qnetd status",
  ],
  ...["list", "show", "explain", "silences", "deliveries", "rules", "check", "dry-run"].map(
    (name) => `alerts ${name}`,
  ),
  ...["blackbox show", "blackbox trace", "blackbox replay"],
  // It deletes the cluster that it has created.
  "witness deploy check",
]
const servers = ["agent", "dashboard", "witness", "witness serve", "qnetd"]
/** Their output is that of another program, or for one. */
const helpers = ["guard", "qnetd step"]

it("every command has `changes: true`, unless it is listed here", async () => {
  const others = (await loadCommands())
    .flatMap(([, each]) => entriesOf(each))
    .filter(({ description }) => description.run !== undefined && description.changes !== true)
    .map(({ path }) => path.replace("quorumbeat ", ""))
  expect(others.sort()).toEqual([...onlyRead, ...servers, ...helpers].sort())
})

async function outputOf(tool: Command, ...words: readonly string[]) {
  const output = { stdout: "", stderr: "" }
  const spies = (["stdout", "stderr"] as const).map((name) =>
    vi.spyOn(process[name], "write").mockImplementation((text) => {
      output[name] += text
      return true
    }),
  )
  const status = await tool.run(words).catch((cause) => cause.status)
  for (const spy of spies) spy.mockRestore()
  return { status, ...output, json: () => JSON.parse(output.stdout) }
}

describe("a command that changes something", () => {
  const tool = (work: (show: (data: object) => void) => void): Command => {
    const run: Description["run"] = ({ show }) => {
      work((data) => show(data, () => "shown"))
      return 0
    }
    return command("tool", { summary: "a tool", changes: true, run })
  }

  it("prints one document with --json, and its text on standard error", async () => {
    const working = tool((show) => {
      print("working")
      noteFields({ version: 2 })
      show({ kind: "done" })
    })
    const { json, stderr } = await outputOf(working, "--json")
    expect([json(), stderr]).toEqual([{ version: 2, kind: "done", changed: true }, "working\n"])
    expect(await outputOf(working)).toMatchObject({ stdout: "working\nshown\n", stderr: "" })
  })

  it.each([
    [[], true],
    [[false, true, false], true],
    [[false, false], false],
  ])("with the notes %j says changed: %s", async (notes, changed) => {
    const noting = tool(() => notes.map((each) => noteChange(each)))
    expect((await outputOf(noting, "--json")).json()).toEqual({ changed })
  })

  it("prints no document if it fails", async () => {
    const failing = tool(() => {
      throw usageFailure("no")
    })
    expect(await outputOf(failing, "--json")).toMatchObject({ status: 2, stdout: "" })
  })
})

it("an action without JSON does not ignore the --json of its siblings", async () => {
  await expect((await loadCommand("blackbox")).run(["show", "file", "--json"])).rejects.toThrow("--json")
})

it.each([[[]], [["--witness"]], [["--ring"]], [["--credential"]], [["--receivers"]]])(
  "keygen %j --ensure keeps the key, and prints the same again",
  async (flags) => {
    const directory = temporaryDirectory()
    const keygen = await loadCommand("keygen")
    const words = [join(directory, "key"), ...flags, "--json"]
    const first = (await outputOf(keygen, ...words, "--ensure")).json()
    expect(first.changed).toBe(true)
    expect((await outputOf(keygen, ...words, "--ensure")).json()).toEqual({ ...first, changed: false })
    expect((await outputOf(keygen, ...words)).status).toBe(1)
  },
)

it("join with an empty token does not wait", async () => {
  const files = ["config", "key", "ring-key", "state-dir"].map(
    (name) => `--${name}=${join(temporaryDirectory(), name)}`,
  )
  await expect((await loadCommand("join")).run(["", ...files])).rejects.toThrow("TOKEN is missing or empty")
})
