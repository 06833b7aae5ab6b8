/** SPEC CK2: the control process runs the health checks of its node, with real programs. */
import { existsSync, readFileSync, rmSync, utimesSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, onTestFinished, test, vi } from "vitest"
import { warningsOf } from "../../../node-agent/cli/config/warnings.ts"
import { builtInFailure } from "../../../node-agent/control/checks/built-in.ts"
import { HealthChecks } from "../../../node-agent/control/checks/checks.ts"
import type { ControlEvent } from "../../../node-agent/control/messages.ts"
import { checkMachine } from "../../../node-agent/control/preflight/check.ts"
import { noRuns, withRun } from "../../../node-agent/core/service/checks/runs.ts"
import { readStat, sendSignal } from "../../../node-agent/host/programs/processes.ts"
import { wallTime } from "../../../protocol/units.ts"
import { errorsOf, oneSite, type Plain, parse, service } from "../../support/config-builder.ts"
import { clusterConfig, eventually, temporaryDirectory } from "./fixtures.ts"

function configWith(keys: Plain, use: Plain = { require: ["proxy"] }) {
  const check = { name: "proxy", interval_ms: 100, timeout_ms: 20_000, fall: 1, rise: 1, ...keys }
  const config = clusterConfig({ check: [check], service: [service("web", use)] })
  const [node] = config.nodes
  if (node === undefined) throw new Error("the cluster has nodes")
  return { config, node }
}

function running(script: string, keys: Plain = {}, directory = temporaryDirectory()) {
  const reported: string[] = []
  const emit = (event: ControlEvent) => {
    if (event.kind === "check-ran") reported.push(event.passes ? "passes" : event.output)
  }
  const run = ["/bin/sh", "-c", `cd ${directory}; ${script}`]
  const checks = new HealthChecks({
    ...configWith("file" in keys || "disk" in keys ? keys : { run, ...keys }),
    runtimeDirectory: directory,
    emit,
  })
  onTestFinished(() => checks.close())
  const lines = (name: string) =>
    existsSync(join(directory, name))
      ? readFileSync(join(directory, name), "utf8").split("\n").slice(0, -1)
      : []
  return { directory, checks, reported, lines }
}

const isAlive = (pid: string | undefined): boolean => readStat(Number(pid))?.alive === true

test.each([
  ["+", "P"],
  ["---", "??F"],
  ["--+", "??P"],
  ["+--+---", "PPPPPPF"],
  ["---+-++", "??FFFFP"],
])("[CK2] with fall 3 and rise 2, the runs %s give %s", (runs, expected) => {
  let tally = noRuns
  const states = [...runs].map((run) => {
    tally = withRun(tally, run === "+", { fall: 3, rise: 2 })
    return tally.passes === undefined ? "?" : tally.passes ? "P" : "F"
  })
  expect(states.join("")).toBe(expected)
})

test("[CK2] only changes are reported, with the last line of output", async () => {
  const { directory, reported, lines } = running(
    'echo >> runs; test ! -e down || { echo first; printf "no $QUORUMBEAT_CHECK\\a\\n\\n" >&2; exit 3; }',
  )
  await eventually(() => lines("runs").length > 2)
  writeFileSync(join(directory, "down"), "")
  await eventually(() => reported.length === 2)
  rmSync(join(directory, "down"))
  await eventually(() => reported.length === 3)
  expect(reported).toEqual(["passes", "exit status 3: no proxy", "passes"])
})

test("[CK2] a removed check leaves no file", async () => {
  const { directory, checks, reported } = running("true")
  const output = join(directory, "checks", "proxy.out")
  await eventually(() => reported.length === 1)
  expect(existsSync(output)).toBe(true)
  checks.configure(clusterConfig())
  await eventually(() => !existsSync(output))
})

test("[CK2] a run that hangs is killed with its children before the next one, even if it ignores SIGTERM", async () => {
  const overlap =
    'for pid in $(cat pids); do grep -qs "State:.[RS]" /proc/$pid/status && echo >> overlaps; done'
  const { checks, reported, lines } = running(`trap "" TERM; ${overlap}; sleep 60 & echo $! >> pids; wait`, {
    timeout_ms: 400,
  })
  await eventually(() => lines("pids").length > 2)
  await checks.close()
  expect(reported[0]).toMatch(/^timed out after 400 ms/)
  expect([lines("overlaps"), lines("pids").filter(isAlive)]).toEqual([[], []])
})

function leaving(script: string) {
  const check = running(script)
  onTestFinished(async () => {
    await check.checks.close()
    for (const pid of check.lines("pids")) if (isAlive(pid)) sendSignal(Number(pid), "SIGKILL")
  })
  return check
}

test.each([0, 1])("[CK2] a program that a run restarts stays after exit status %i", async (status) => {
  const { lines } = leaving(`echo >> runs; test -e pids || { sleep 60 & echo $! >> pids; }; exit ${status}`)
  await eventually(() => lines("runs").length > 6)
  expect(lines("pids").map(isAlive)).toEqual([true])
})

test("[CK2] the children that each run leaks do not pile up, and do not displace a server", async () => {
  const serve = `bash -c 'exec 3<>/dev/udp/127.0.0.1/9; sleep 60 & echo $! >> pids'`
  const { checks, reported, lines } = leaving(
    `touch pids; if [ $(wc -l < pids) = 5 ]; then ${serve}; else sleep 60 & echo $! >> pids; fi`,
  )
  await eventually(() => lines("pids").length > 9)
  await checks.close()
  expect([reported, isAlive(lines("pids")[5])]).toEqual([["passes"], true])
  expect(lines("pids").filter(isAlive).length).toBeLessThanOrEqual(4)
})

test("a user is looked up once, and a slow lookup does not fail the check", { timeout: 60_000 }, async () => {
  const directory = temporaryDirectory()
  const entry = `slow:x:${process.getuid?.()}:0::/:/bin/sh`
  const mock = `#!/bin/sh\necho >> ${directory}/lookups; sleep 5.2; echo ${entry}\n`
  writeFileSync(join(directory, "getent"), mock, { mode: 0o755 })
  vi.stubEnv("PATH", `${directory}:${process.env.PATH}`)
  onTestFinished(() => void vi.unstubAllEnvs())
  const { reported, lines } = running("echo >> runs", { user: "slow" }, directory)
  await vi.waitUntil(() => reported.length > 0, { timeout: 40_000 })
  expect(reported).toEqual(["passes"])
  await eventually(() => lines("runs").length > 2)
  expect(lines("lookups")).toHaveLength(1)
})

test("[CK2] a new control process kills the run that the previous one left behind", async () => {
  const first = running("echo $$ >> pids; exec sleep 60", { interval_ms: 60_000 })
  const left = await eventually(() => first.lines("pids")[0])
  const second = running("true", {}, first.directory)
  await eventually(() => second.reported.length > 0)
  expect(isAlive(left)).toBe(false)
})

test("[CK10] a changed check replaces the run in progress, which is not reported", async () => {
  const { checks, reported, lines } = running("echo $$ >> pids; exec sleep 60")
  const old = await eventually(() => lines("pids")[0])
  checks.configure(configWith({ run: ["/bin/true"] }).config)
  await eventually(() => reported.length > 0)
  expect([reported, isAlive(old)]).toEqual([["passes"], false])
})

test.each([
  [{ run: ["/no/such/program"] }, "/no/such/program cannot be run"],
  [{ run: ["/bin/true"], user: "no-such-user" }, "there is no user no-such-user"],
])("[CK10] %j fails with the reason, which the preview also finds", async (keys, text) => {
  const { reported } = running("", keys)
  expect(await eventually(() => reported[0])).toBe(text)
  const { config, node } = configWith(keys)
  expect(
    await checkMachine(config, node, { services: [], fences: [], watchdog: false, checks: ["proxy"] }),
  ).toEqual([{ level: "problem", subject: "check proxy", text, prevents: ["web"] }])
})

test("the preview warns of a disk check whose directory is missing", async () => {
  const findingsFor = (disk: string) => {
    const { config, node } = configWith({ disk })
    return checkMachine(config, node, { services: [], fences: [], watchdog: false, checks: ["proxy"] })
  }
  expect(await findingsFor(temporaryDirectory())).toEqual([])
  expect(await findingsFor("/no/such")).toEqual([
    { level: "warning", subject: "check proxy", text: "cannot find /no/such", prevents: [], isDanger: true },
  ])
})

test("a check that no service names gets a warning", () => {
  expect(warningsOf(configWith({ run: ["/bin/true"] }, {}).config)).toContain(
    "check proxy: no service names it in prefer or require, so it never runs. To run it on its own, add watch = true",
  )
})

const proxy = { name: "proxy", run: ["/bin/true"] }

test.each([
  [[], { prefer: ["proxy"] }, "found no [[check]] table"],
  [[proxy], { require: ["proxi"] }, "did you mean proxy?"],
  [[proxy], { prefer: ["proxy"], require: ["proxy"] }, "in require too"],
  [[{ name: "proxy" }], {}, "none of run, disk and file"],
  [[{ ...proxy, disk: "/" }], {}, "found together with run"],
  [[{ name: "job", file: "/stamp" }], {}, "without max_age_s"],
  [[{ ...proxy, full_percent: 80 }], {}, "without disk"],
  [[{ ...proxy, nodes: ["n1"] }], {}, "without watch = true"],
  [[{ ...proxy, watch: true, nodes: ["nowhere"] }], {}, "expected one of"],
  [[proxy, { name: "up", stopped_by: ["proxy"] }], {}, "with keepalived = true"],
  [[{ name: "any", any_of: ["any"] }], {}, "without any_of"],
  [[{ name: "root", disk: "/", keepalived: true }], {}, "without run"],
  [[proxy, proxy], {}, "no other check"],
  [[{ ...proxy, run: ["true"] }], {}, "absolute path"],
])("[C4] the checks %j with %j are refused", (check, use, message) => {
  const errors = errorsOf(parse({ ...oneSite(3), check, service: [service("web", use)] }))
  expect(errors.map((each) => each.message).join()).toContain(message)
})

test("[CK12] a watched file fails while it is missing, too old or in the future", async () => {
  const file = join(temporaryDirectory(), "done $(now)")
  const { reported } = running("", { file, max_age_s: 3_600 })
  expect(await eventually(() => reported[0])).toContain("No such file or directory")
  for (const [date, text] of [
    ["2020-03-04T05:06Z", "has not been modified since 2020-03-04 05:06 UTC"],
    [Date.now() + 3_600_000, "in the future"],
  ] as const) {
    writeFileSync(file, "done")
    await eventually(() => reported.at(-1) === "passes")
    utimesSync(file, new Date(date), new Date(date))
    await eventually(() => reported.at(-1)?.includes(text))
  }
})

test("[CK12] a file system without a size does not pass as empty", async () => {
  const { reported } = running("", { disk: "/proc" })
  expect(await eventually(() => reported[0])).toBe("the file system of /proc reports no size")
})

test.each([
  ["100 11 11 100 11", undefined],
  ["100 14 9 100 50", "/ is 91% full"],
  ["100 50 50 100 10", "/ has used 90% of its inodes"],
  ["100 50 50 0 0", undefined],
  ["", "unexpected output of stat: "],
])("[CK12] a disk with the blocks and inodes %j gives %s", (line, failure) => {
  const { checks = [] } = configWith({ disk: "/" }).config
  expect(checks.map((check) => builtInFailure(check, line, wallTime(0)))).toEqual([failure])
})
