/** The built program as a person meets it: without root, on a terminal, and with Ctrl-C. */
import { spawn, spawnSync } from "node:child_process"
import { once } from "node:events"
import { chmodSync, cpSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs"
import { createServer } from "node:net"
import { dirname, join } from "node:path"
import { afterAll, describe, expect, it, onTestFinished, vi } from "vitest"
import { type Entry, entriesOf, optionsOf } from "../../../node-agent/cli/command-line/description.ts"
import { needsRoot, withAdvice } from "../../../node-agent/cli/command-line/system-errors.ts"
import { loadCommands } from "../../../node-agent/cli/commands.ts"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"

const workplace = await createWorkplace("user")
afterAll(() => removeWorkplace(workplace))
const { directory, program } = workplace
const commands = await loadCommands()
const timeout = 120_000

describe("as nobody", () => {
  // Only root can enter the run's temporary directory, and perhaps the clone.
  const directory = mkdtempSync("/tmp/quorumbeat-nobody-")
  afterAll(() => rmSync(directory, { recursive: true }))
  const [node, bin] = [join(directory, "node"), join(directory, "copy")]
  const [etc, closed] = [join(directory, "etc"), join(directory, "closed")]
  chmodSync(directory, 0o755)
  cpSync(process.execPath, node)
  cpSync(dirname(program), bin, { recursive: true })
  writeFileSync(join(bin, "package.json"), '{ "type": "module" }')
  chmodSync(bin, 0o755)
  mkdirSync(etc, { mode: 0o755 })
  mkdirSync(closed, { mode: 0o700 })
  const config = join(etc, "cluster.toml")
  cpSync(join(import.meta.dirname, "../../fixtures/0.2.0/configurations/every-key-no-witness.toml"), config)
  chmodSync(config, 0o644)
  const places = {
    ...{
      config,
      "runtime-dir": closed,
      "state-dir": join(closed, "state"),
      "config-dir": join(closed, "qnetd"),
    },
    ...{ key: join(closed, "node.key"), "ring-key": join(closed, "ring.key") },
  }

  function asNobody(words: readonly string[]): { status: number | null; stdout: string; stderr: string } {
    const user = { uid: 65_534, gid: 65_534, cwd: "/", env: { PATH: process.env.PATH, HOME: etc } }
    return spawnSync(node, [join(bin, "quorumbeat.js"), ...words], { ...user, encoding: "utf8", timeout })
  }

  function lineOf({ path, description }: Entry): readonly string[] {
    const options = optionsOf(description)
    const words = (description.words ?? []).filter((word) => !word.startsWith("["))
    return [
      ...path.split(" ").slice(1),
      ...words.map((word) => (word === "FILE" ? config : "a1")),
      ...("off" in options ? ["--off", "a1"] : []),
      ...Object.entries(places).flatMap(([name, place]) => (name in options ? [`--${name}`, place] : [])),
    ]
  }

  const changing = commands
    .flatMap(([, command]) => entriesOf(command))
    .filter(({ description }) => description.changes && !description.worksWithoutAgent)
    .filter(({ description }) => ["runtime-dir", "state-dir"].some((name) => name in optionsOf(description)))
  const agent = ["--runtime-dir", closed]
  const lines = [
    ...changing.map(lineOf),
    // Without a witness, these do need the agent.
    ...["remove", "test"].map((action) => ["alerts", action, "a1", "--config", config, ...agent]),
    ...["status", "history", "ping --all", "dashboard", "key status", "explain web"].map((line) => [
      ...line.split(" "),
      ...agent,
    ]),
    ["agent", "--node", "left", "--config", config, "--key", places.key],
    ["keygen", join(etc, "new.key")],
    ["config", "check", join(closed, "cluster.toml")],
    ["witness", "serve", "--state-dir", places["state-dir"]],
    ["qnetd", "setup"],
    ["qnetd", "install", "token", "--config-dir", places["config-dir"]],
  ]

  it.each(lines.map((words) => ({ words, name: words.slice(0, 2).join(" ") })))(
    "$name says at once that it needs root",
    { timeout },
    ({ words }) => {
      const { status, stdout, stderr } = asNobody(words)
      expect(stderr).toMatch(/^quorumbeat: .*permission denied/)
      expect(stderr.split(needsRoot)).toHaveLength(2)
      expect(stderr).not.toMatch(/EACCES|\n +at /)
      expect({ stdout, files: readdirSync(etc) }).toEqual({ stdout: "", files: ["cluster.toml"] })
      expect(status).toBeOneOf([1, 2, 3])
    },
  )

  it("needs no root to check a file", { timeout }, () => {
    expect(asNobody(["config", "check", config]).status).toBe(0)
  })
})

it.each([
  ["EROFS: read-only file system, mkdir '/etc/q'", /^\/etc\/q: read-only file system; mount /],
  ["/a: ENOSPC: no space left on device, write", /^\/a: no space left on device; free some space/],
  ["/a: EROFS: read-only file system, rename '/a' -> '/b'", /^\/a: read-only file system; mount /],
])("puts %s into words", (message, expected) => {
  expect(withAdvice(message)).toMatch(expected)
})

it("says in one line that the output is on a full disk", { timeout }, () => {
  const shell = ["-c", '"$0" "$1" version > /dev/full', process.execPath, program]
  expect(spawnSync("sh", shell, { encoding: "utf8" })).toMatchObject({
    status: 1,
    stderr:
      "quorumbeat: cannot write the output: no space left on device; free some space and repeat the command\n",
  })
})

it("--help has each command once, the daily ones first, and examples", { timeout }, () => {
  const { stdout } = spawnSync(process.execPath, [program, "--help"], { encoding: "utf8" })
  expect(stdout).toMatch(/^Usage: .*\n\nEvery day:\n {2}status /)
  for (const [name] of commands) expect(stdout.split(`\n  ${name} `), name).toHaveLength(2)
  expect(stdout).toContain("\nExamples:\n  quorumbeat status ")
})

describe("on a terminal", { timeout }, () => {
  /** Presses Ctrl-C when the screen shows `text`. */
  async function interruptedAt(
    text: string,
    words: readonly string[],
  ): Promise<{ status: number; screen: string }> {
    const line = [process.execPath, program, ...words].map((word) => `'${word}'`).join(" ")
    const terminal = spawn("script", ["-qec", `exec ${line}`, "/dev/null"])
    onTestFinished(() => void terminal.kill())
    const ended = once(terminal, "close")
    let screen = ""
    terminal.stdout.on("data", (part) => {
      screen += part
    })
    await vi.waitFor(() => expect(screen).toContain(text), { timeout })
    terminal.stdin.write("\x03")
    const [status] = await ended
    return { status, screen }
  }

  /** A mock of an agent that hangs up after `delay` ms without an answer. Returns its runtime directory. */
  async function silentAgent(name: string, delay: number): Promise<string> {
    const runtime = join(directory, name)
    mkdirSync(runtime)
    const server = createServer((socket) =>
      socket
        .on("error", () => undefined)
        .resume()
        .setTimeout(delay, () => socket.destroy()),
    )
    await once(server.listen(join(runtime, "agent.sock")), "listening")
    onTestFinished(() => server[Symbol.asyncDispose]())
    return runtime
  }

  it("a wait says what it is for, and Ctrl-C ends it without a stack trace", async () => {
    const words = ["service", "stop", "web", "--runtime-dir", await silentAgent("hanging", timeout)]
    const { status, screen } = await interruptedAt("waiting for the cluster to confirm the command", words)
    expect([status, screen]).toEqual([130, expect.not.stringMatching(/Error|\n +at /)])
  })

  it("a script sees no progress", async () => {
    const words = ["service", "stop", "web", "--runtime-dir", await silentAgent("slow", 3_000)]
    const child = spawn(process.execPath, [program, ...words])
    expect(String(Buffer.concat(await child.stderr.toArray()))).toMatch(
      /^quorumbeat: .*cannot reach the agent.*\n$/,
    )
  })

  it("Ctrl-C at a question says that nothing has changed", async () => {
    const files = ["config", "key", "ring-key", "state-dir"].flatMap((name) => [
      `--${name}`,
      join(directory, "new", name),
    ])
    const { status, screen } = await interruptedAt("?", ["init", ...files])
    expect([status, screen]).toEqual([130, expect.stringMatching(/interrupted; nothing has changed\s*$/)])
  })
})
