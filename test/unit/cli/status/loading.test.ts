/** What the built program loads for the commands that run often. The agent is a stand-in with the real API. */
import { execFile } from "node:child_process"
import { readFileSync, statSync, writeFileSync } from "node:fs"
import { basename, dirname, join } from "node:path"
import { fileURLToPath } from "node:url"
import * as fc from "fast-check"
import { afterAll, beforeEach, describe, expect, it } from "vitest"
import { agentBundles } from "../../../../node-agent/build.ts"
import { apiSocketPath, LocalApi } from "../../../../node-agent/control/api/local-api.ts"
import type { StatusReport } from "../../../../node-agent/control/messages.ts"
import type { RunningConfiguration } from "../../../../node-agent/control/own-file.ts"
import { monotonicNow } from "../../../../node-agent/host/kernel/clock.ts"
import { statusOf } from "../../../../node-agent/status/report/status.ts"
import { compareNames } from "../../../../node-agent/status/verdict/words.ts"
import { createWorkplace, removeWorkplace } from "../../../support/cluster/workplace.ts"
import { configOf } from "../../../support/layouts.ts"
import { at, nodeInView } from "../../core/node-builder.ts"

const workplace = await createWorkplace("loading")
const { directory, program } = workplace
const ignore = () => undefined
const api = new LocalApi(ignore, ignore)
const config = configOf("1x3")
const status = statusOf(nodeInView(config, [1, 2, 3]), at(1200))
const host = { scheduling: "fifo", realtime: [], sockets: [], gate: { kind: "ready", owned: true } }
beforeEach(() => {
  api.status = { unprovedStops: () => [], at: monotonicNow(), status, host } as unknown as StatusReport
})
api.configuration = { config } as RunningConfiguration
await api.listen(apiSocketPath(directory))
afterAll(() => {
  api.close()
  removeWorkplace(workplace)
})

/** Prints what was loaded as the last line of standard error. Locale data counts as the module `Intl`. */
const observer = join(directory, "observer.cjs")
writeFileSync(
  observer,
  `const [files, modules] = [[], []]
require("node:module").registerHooks({ load: (url, context, next) => (files.push(url), next(url, context)) })
const watch = (owner, name) => {
  const value = owner[name]
  Object.defineProperty(owner, name, { get: () => (modules.push("Intl"), value) })
}
watch(globalThis, "Intl")
for (const { prototype } of [String, Number, Date])
  for (const name of Object.getOwnPropertyNames(prototype)) if (/locale/i.test(name)) watch(prototype, name)
process.on("exit", () => {
  modules.push(...process.moduleLoadList.map((entry) => entry.replace("NativeModule ", "")))
  process.stderr.write("\\n" + JSON.stringify({ files, modules }))
})`,
)

function node(...parameters: string[]): Promise<{ code: unknown; stdout: string; stderr: string }> {
  return new Promise((resolve) => {
    execFile(process.execPath, parameters, (failure, stdout, stderr) =>
      resolve({ code: failure?.code ?? 0, stdout, stderr }),
    )
  })
}

const heavy = [
  "http",
  "https",
  "tls",
  "crypto",
  "zlib",
  "child_process",
  "dgram",
  "internal/deps/undici/undici",
  "Intl",
]
const agent = `--runtime-dir ${directory}`

describe("a command that runs often", { timeout: 60_000 }, () => {
  it.each([
    { line: "status", options: agent, prints: "alive: n1, n2, n3", kibMax: 260 },
    { line: "status --all", options: agent, prints: "ledger", kibMax: 260 },
    { line: "status --json", options: agent, prints: '"verdict"', kibMax: 260 },
    { line: "holds ledger", options: agent, prints: "this node has no service ledger", kibMax: 60 },
    { line: "--version", options: "--json", prints: '"version"', kibMax: 40 },
  ])("$line loads one small bundle and no heavy module", async ({ line, options, prints, kibMax }) => {
    const { stdout, stderr } = await node("--require", observer, program, ...`${line} ${options}`.split(" "))
    expect(stdout + stderr).toContain(prints)
    const loaded: { files: string[]; modules: string[] } = JSON.parse(stderr.split("\n").at(-1) ?? "")
    const files = loaded.files.filter((url) => url.startsWith("file:")).map((url) => fileURLToPath(url))
    expect(files.map((path) => basename(path))).toEqual(["quorumbeat.js", expect.stringMatching(/^command-/)])
    expect(files.reduce((sum, path) => sum + statSync(path).size, 0) / 1024).toBeLessThan(kibMax)
    expect(loaded.modules).toContain("fs")
    expect(loaded.modules.filter((name) => heavy.includes(name))).toEqual([])
  })

  const names = agentBundles.flatMap((file) => /^command-(.+)\.js$/.exec(file)?.[1] ?? [])

  it.each(names)("%s has the same help and errors as in the bundle of all commands", async (name) => {
    for (const option of ["--help", "--unknown"])
      expect(await node(program, name, option)).toEqual(
        await node(join(dirname(program), "commands.js"), name, option),
      )
  })

  it.each(names)("%s loads no other bundle later, which an upgrade may have replaced", (name) => {
    const code = readFileSync(join(dirname(program), `command-${name}.js`), "utf8")
    expect(code.match(/(import\(|from )"\.[^"]*"/g)).toBeNull()
  })
})

// esbuild does not escape the characters of regular expressions. A single one doubles the source's memory.
it.each(agentBundles)("%s has only ASCII characters", (name) => {
  const code = readFileSync(join(dirname(program), name), "utf8")
  expect(code.match(/\P{ASCII}.{0,80}/gu)).toBeNull()
})

it("status sorts names as English collation does", async () => {
  const name = fc.string({ unit: fc.constantFrom(..."abzABZ0129._-"), maxLength: 5 })
  await fc.assert(
    fc.property(name, name, name, (start, end, otherEnd) => {
      for (const other of [start + otherEnd, start.toUpperCase() + end, start.toLowerCase() + otherEnd])
        expect(compareNames(start + end, other)).toBe(
          (start + end).localeCompare(other, "en", { numeric: true }),
        )
    }),
    { numRuns: 3_000 },
  )
})

it("[H2] only the control process contains the status and the forecast", () => {
  const contains = (bundle: string) => {
    const code = readFileSync(join(dirname(program), bundle), "utf8")
    return ["serviceStatus", "forecastStatus", "unprovedStops"].map((name) =>
      code.includes(`function ${name}(`),
    )
  }
  expect(contains("control.js")).toEqual([true, true, true])
  expect(contains("realtime.js")).toEqual([false, false, false])
})
