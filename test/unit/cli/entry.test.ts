/** The built program with a Node that reports an old version. The tests have no old Node. */
import { spawnSync } from "node:child_process"
import { readFileSync } from "node:fs"
import { dirname, join } from "node:path"
import { afterAll, describe, expect, it } from "vitest"
import { createWorkplace, removeWorkplace } from "../../support/cluster/workplace.ts"

const workplace = await createWorkplace("entry")
const { program } = workplace

describe("the program's entry", () => {
  afterAll(() => removeWorkplace(workplace))

  function runAs(version: string) {
    const pretence = `Object.defineProperty(process.versions, "node", { value: "${version}" })`
    const parameters = [
      "--import",
      `data:text/javascript,${encodeURIComponent(pretence)}`,
      program,
      "version",
    ]
    const { status, stdout, stderr } = spawnSync(process.execPath, parameters, { encoding: "utf8" })
    return { status, stdout, stderr }
  }

  it.each(["18.20.4", "20.20.2", "22.21.0", "24.21.0"])("refuses Node %s in one line", (version) => {
    const { status, stdout, stderr } = runAs(version)
    expect({ status, stdout }).toEqual({ status: 1, stdout: "" })
    expect(stderr).toMatch(
      /^quorumbeat needs Node 26 or newer, but this is [\d.]+ \(.+\): use .*`npm ci`.*\n$/,
    )
    expect(stderr).toContain(version)
  })

  it("runs with a newer one", () => {
    expect(runAs("27.1.0")).toMatchObject({ status: 0, stdout: expect.stringMatching(/^quorumbeat \d/) })
  })

  it("exits silently when its reader has gone", () => {
    const untilNobodyReads = `(trap "" PIPE; while printf x; do sleep 0.01; done) 2>/dev/null`
    const command = `{ ${untilNobodyReads}; "$0" "$1" init --help; echo "$?" >&2; } | true`
    const { stderr } = spawnSync("sh", ["-c", command, process.execPath, program], { encoding: "utf8" })
    expect(stderr).toBe("141\n")
  })

  it("imports nothing before the version is checked", () => {
    const code = readFileSync(program, "utf8")
    expect(code).not.toMatch(/^\s*(import|export)\s+[^(]/m)
    expect(code.length).toBeLessThan(2_000)
  })

  it.each(["commands", "command-status", "realtime", "control"])(
    "%s.js reads no export of Node's modules that it does not use",
    (name) => {
      const code = readFileSync(join(dirname(program), `${name}.js`), "utf8")
      const imported = [...code.matchAll(/^import .* from "(.+)";$/gm)].map(([, from]) => from)
      expect(imported).toEqual(["node:module"])
    },
  )
})
