import { type ChildProcess, spawn } from "node:child_process"
import { once } from "node:events"
import {
  closeSync,
  existsSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  symlinkSync,
  writeFileSync,
} from "node:fs"
import { join } from "node:path"
import { describe, expect, it, onTestFinished } from "vitest"
import { bootId } from "../../../../node-agent/host/kernel/machine-identity.ts"
import { endLeftovers } from "../../../../node-agent/host/programs/leftovers.ts"
import {
  type OperationRecord,
  pidPath,
  recordPath,
  revokeOperation,
  runOperation,
  uptimeDeadline,
} from "../../../../node-agent/host/programs/operation.ts"
import { isProgramRunning, parseStat, readStat } from "../../../../node-agent/host/programs/processes.ts"
import { adjustedInstant, millis } from "../../../../protocol/units.ts"
import { eventually, temporaryDirectory } from "../../control/fixtures.ts"

describe("operations that a previous control process left behind", () => {
  it("are killed with all their processes", async () => {
    const { directory, begin } = operations()
    begin("one", "sleep 77.7 & sleep 77.7")
    const leader = await eventually(() => leaderOf(directory, "one"))
    expect(await endLeftovers(directory)).toEqual([
      { service: "ledger", resource: "daemon", action: "start", ended: true },
    ])
    expect(readStat(leader)?.alive ?? false).toBe(false)
    expect(readdirSync(directory)).toEqual([])
  })

  // While a process replaces its program, its environment looks empty.
  const replaced = "env -i sh -c 'sleep 0.2; QUORUMBEAT_OPERATION=one exec sleep 77.7'"
  it.each([
    ["", "sleep 77.7"],
    [", also while one replaces its program", replaced],
  ])("are found by the operation's name if only children are left%s", async (_, running) => {
    const { directory } = operations()
    mkdirSync(directory)
    writeRecord(directory, "one")
    const script = `read -r stat < /proc/self/stat; echo "$stat" > ${pidPath(directory, "one")}
      ${running} & echo $! > ${directory}/child`
    const leader = spawn("/bin/sh", ["-c", script], {
      detached: true,
      stdio: "ignore",
      env: { ...process.env, QUORUMBEAT_OPERATION: "one" },
    })
    await once(leader, "exit")
    const child = numberIn(join(directory, "child")) ?? 0
    expect(readStat(child)?.alive).toBe(true)
    expect(await endLeftovers(directory)).toMatchObject([{ ended: true }])
    expect(readStat(child)?.alive ?? false).toBe(false)
  })

  it.each([
    ["start", false],
    ["change", false],
    ["stop", true],
  ] as const)("[H6] without a PID file, a %s runs: %s", async (action, runs) => {
    const { directory, begin } = operations()
    mkdirSync(directory)
    symlinkSync("/nowhere/one.pid", pidPath(directory, "one"))
    const outcome = await begin("one", `touch ${directory}/ran`, action)
    expect([outcome.kind, existsSync(join(directory, "ran"))]).toEqual([runs ? "exited" : "not-begun", runs])
  })

  it("never begin if they had not begun", async () => {
    const { directory, begin } = operations()
    mkdirSync(directory)
    expect(revokeOperation(directory, "one")).toBe(true)
    const outcome = begin("one", `touch ${directory}/ran`)
    expect(await outcome).toEqual({ kind: "not-begun", reason: "revoked" })
    expect(existsSync(join(directory, "ran"))).toBe(false)
  })

  it("do not kill another process that has their process id now", async () => {
    const { directory } = operations()
    const stranger = spawn("sleep", ["77.7"], { detached: true, stdio: "ignore" })
    onTestFinished(() => end(stranger))
    mkdirSync(directory)
    writeRecord(directory, "one")
    const stat = readFileSync(`/proc/${stranger.pid}/stat`, "utf8")
    const start = parseStat(stat)?.startTime ?? ""
    writeFileSync(pidPath(directory, "one"), stat.replace(` ${start} `, ` ${Number(start) - 1} `))
    expect(await endLeftovers(directory)).toEqual([
      { service: "ledger", resource: "daemon", action: "start", ended: true },
    ])
    expect(readStat(stranger.pid ?? 0)?.alive).toBe(true)
  })

  it("of another boot are ignored", async () => {
    const { directory } = operations()
    mkdirSync(directory)
    writeRecord(directory, "one", "another-boot")
    writeFileSync(pidPath(directory, "one"), readFileSync("/proc/self/stat"))
    expect(await endLeftovers(directory)).toEqual([])
    expect(readdirSync(directory)).toEqual([])
  })

  it("whose child has only created its file are not reported as exited", async () => {
    const { directory } = operations()
    mkdirSync(directory)
    writeRecord(directory, "one")
    writeFileSync(pidPath(directory, "one"), "")
    expect(await endLeftovers(directory, 50)).toMatchObject([{ ended: false }])
    expect(existsSync(recordPath(directory, "one"))).toBe(true)
  })

  it("whose record was torn by a power failure are ignored", async () => {
    const { directory } = operations()
    mkdirSync(directory)
    writeFileSync(recordPath(directory, "one"), "")
    expect(await endLeftovers(directory)).toEqual([])
    expect(readdirSync(directory)).toEqual([])
  })

  it("do not exist without their directory", async () => {
    expect(await endLeftovers(join(temporaryDirectory(), "none"))).toEqual([])
  })
})

describe("the deadline of a start, as its child checks it", () => {
  const clocks = (pause: number) => {
    let paused = 0
    return {
      uptime: () => {
        const read = 50_000 + paused
        paused += pause
        return read
      },
      monotonic: () => {
        const read = adjustedInstant(7_000 + paused)
        paused += pause
        return read
      },
    }
  }

  it("[H6] is the remaining time added to the uptime, minus the rounding", () => {
    expect(uptimeDeadline(adjustedInstant(7_300), clocks(0))).toBe(50_290)
    expect(uptimeDeadline(undefined, clocks(0))).toBe(0)
  })

  it("[H6] is never later if the process is paused during the calculation", () => {
    expect(uptimeDeadline(adjustedInstant(7_300), clocks(200))).toBe(50_090)
    // The deadline has passed. 0 would mean that there is none.
    expect(uptimeDeadline(adjustedInstant(7_300), clocks(60_000))).toBe(1)
  })
})

it("a running program is found by its name", async () => {
  const program = join(temporaryDirectory(), "found-by-name")
  symlinkSync("/bin/sleep", program)
  expect(isProgramRunning("found-by-name")).toBe(false)
  const child = spawn(program, ["60"])
  await eventually(() => isProgramRunning("found-by-name"))
  child.kill()
  await once(child, "exit")
  expect(isProgramRunning("found-by-name")).toBe(false)
})

describe("a line of /proc/<pid>/stat", () => {
  it("is read whatever the name of the program is", () => {
    expect(parseStat("12 (a) b (c) S 1 12 12 0 -1 4 1 2 3 4 5 6 7 8 20 0 1 0 4711 rest")).toEqual({
      pid: 12,
      name: "a) b (c",
      parent: 1,
      group: 12,
      session: 12,
      startTime: "4711",
      alive: true,
    })
  })

  it("of a zombie is treated as exited", () => {
    expect(parseStat("12 (x) Z 1 12 12 0 -1 4 1 2 3 4 5 6 7 8 20 0 1 0 4711 rest")?.alive).toBe(false)
  })

  it("is refused if it has another form", () => {
    for (const text of ["", "12", "12 (x", "12 (x) S 1"]) expect(parseStat(text)).toBeUndefined()
  })
})

function operations() {
  const directory = join(temporaryDirectory(), "operations")
  const output = openSync("/dev/null", "w")
  onTestFinished(() => closeSync(output))
  const begin = (id: string, script: string, action: OperationRecord["action"] = "start") =>
    runOperation({
      record: { ...recordOf(id, bootId()), action },
      directory,
      program: ["/bin/sh", "-c", script],
      environment: {},
      timeLimit: millis(60_000),
      deadline: undefined,
      output,
    })
  return { directory, begin }
}

function recordOf(id: string, boot: string): OperationRecord {
  return { id, service: "ledger", resource: "daemon", action: "start", boot }
}

function writeRecord(directory: string, id: string, boot = bootId()): void {
  writeFileSync(recordPath(directory, id), JSON.stringify(recordOf(id, boot)))
}

function leaderOf(directory: string, id: string): number | undefined {
  const path = pidPath(directory, id)
  return existsSync(path) ? parseStat(readFileSync(path, "utf8"))?.pid : undefined
}

function numberIn(path: string): number | undefined {
  return existsSync(path) ? Number(readFileSync(path, "utf8")) || undefined : undefined
}

function end(child: ChildProcess): void {
  child.kill("SIGKILL")
}
