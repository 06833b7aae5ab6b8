import { spawnSync } from "node:child_process"
import { existsSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it, onTestFinished } from "vitest"
import { MonitorTargets } from "../../../../node-agent/control/services/sequence/monitor-targets.ts"
import { readStat, sendSignal } from "../../../../node-agent/host/programs/processes.ts"
import type { CommandResource } from "../../../../node-agent/resources/command/description.ts"
import { millis } from "../../../../protocol/units.ts"
import { contextOf, rightOf, signal } from "../../../support/driver-context.ts"
import {
  clusterConfig,
  eventually,
  inMilliseconds,
  serviceOf,
  shellResource,
  temporaryDirectory,
} from "../fixtures.ts"

type Scripts = Partial<Record<"start" | "stop" | "monitor", string>>

const ports = clusterConfig({
  service: [{ name: "web", resource: [{ kind: "port", name: "port", port: 443 }] }],
}).services.flatMap(({ resources }) => resources)
const short = { stopTimeout: millis(1_000) }
const stopped = { kind: "service-stopped" }
const isAlive = (pid: number): boolean => readStat(pid)?.alive === true

/** A port, a disk and an app. By default, the last two run while their files exist. */
function shop(app: Scripts, limits: Partial<CommandResource> = {}, directory = temporaryDirectory()) {
  const resource = (name: string, scripts: Scripts) => {
    const { start = `touch ${name}`, monitor = `test -e ${name} || exit 7` } = scripts
    const { stop = `test ! -e ${name}.stuck && rm -f ${name}` } = scripts
    const cd = `cd ${directory} || exit 7;`
    return shellResource(
      name,
      { start: `${cd} ${start}`, stop: `${cd} ${stop}`, monitor: `${cd} ${monitor}` },
      limits,
    )
  }
  const service = serviceOf(() => [...ports, resource("disk", {}), resource("app", app)], {}, directory)
  let operation = 0
  return {
    ...service,
    has: (name: string) => existsSync(join(directory, name)),
    touch: (name: string) => writeFileSync(join(directory, name), ""),
    remove: (name: string) => rmSync(join(directory, name)),
    pid: (name: string) => Number(readFileSync(join(directory, name), "utf8")),
    async start() {
      await service.runner.discover(false)
      service.runner.start(++operation, "1", inMilliseconds(60_000))
      return await service.outcome(operation)
    },
    stop() {
      service.runner.stop(++operation)
      return service.outcome(operation)
    },
  }
}

describe("[S34] after a failed stop", () => {
  it.each(["stop", "shutdown", "failed start"])(
    "in a %s, the disk stays and the port closes",
    async (how) => {
      const { start, stop, has, touch, runner } = shop(
        how === "failed start" ? { start: "touch app; exit 1" } : {},
      )
      touch("app.stuck")
      await start()
      if (how === "stop") await stop()
      if (how === "shutdown") await runner.shutDown()
      expect(["app", "disk", "ledger~port.port"].map(has)).toEqual([true, true, false])
    },
  )

  it("the next control process resumes there, although the app's scripts need the disk", async () => {
    const app = { stop: "test -e disk && rm app", monitor: "test -e disk || exit 1; test -e app || exit 7" }
    const { start, stop, touch, remove, directory } = shop(app)
    await start()
    touch("disk.stuck")
    expect(await stop()).toMatchObject({ reason: "stop of disk: exit status 1" })
    for (const name of ["disk", "disk.stuck"]) remove(name)
    expect(await shop(app, {}, directory).runner.discover(true)).toMatchObject({ state: "stopped" })
  })
})

describe("[S35] a stop that exits with 0", () => {
  it.each([
    ["true", "it is still running"],
    ["touch sick", "not confirmed: monitor: exit status 1"],
  ])("has failed unless the monitor agrees: %s", async (script, reason) => {
    const { start, stop, has, remove } = shop(
      { stop: script, monitor: "test -e app || exit 7; test ! -e sick" },
      short,
    )
    await start()
    expect(await stop()).toMatchObject({ reason: `stop of app: ${reason}` })
    expect(has("disk")).toBe(true)
    remove("app")
    expect(await stop()).toMatchObject(stopped)
  })

  it.each([
    ["its monitor", { stop: "(sleep 0.3; cp disk flushed; rm app) &" }],
    [
      "its process",
      {
        start:
          "touch app; setsid sh -c 'while test -e app; do sleep 0.1; done; sleep 0.3; cp disk flushed' &",
      },
    ],
  ])("waits for a program that is still ending, as %s shows", async (_, scripts) => {
    const { start, stop, has } = shop(scripts, { stopTimeout: millis(20_000) })
    await start()
    expect(await stop()).toMatchObject(stopped)
    expect(has("flushed")).toBe(true)
  })

  it.each(["true", "test -e app", "test -e disk || exit 7", "test -e disk || exit 7; test -e app"])(
    "is not held against the monitor `%s`, which cannot say that it has stopped",
    async (monitor) => {
      const { start, stop, has } = shop({ monitor }, short)
      expect(await stop()).toMatchObject(stopped)
      expect(await start()).toMatchObject({ kind: "service-started" })
      expect([await stop(), await stop()]).toMatchObject([stopped, stopped])
      expect(has("disk")).toBe(false)
    },
  )

  it("ends the workers of a crashed daemon, even without its environment and under a new control process", async () => {
    const app = {
      start: `env -i setsid sh -c 'trap "" TERM; sleep 77 & echo $! > worker; echo $$ > app; wait' &`,
    }
    const { start, pid, directory } = shop(app, short)
    await start()
    process.kill(await eventually(() => pid("app") || undefined), "SIGKILL")
    expect(await shop(app, short, directory).stop()).toMatchObject(stopped)
    expect(isAlive(pid("worker"))).toBe(false)
  })

  it("ends a background job, and shows a detached daemon that others may share", async () => {
    const { start, stop, pid, runner } = shop(
      { start: "sleep 77 & echo $! > job; setsid sh -c 'echo $$ > shared; touch app; exec sleep 77' &" },
      short,
    )
    await start()
    const shared = pid("shared")
    onTestFinished(() => void sendSignal(shared, "SIGKILL"))
    expect(await stop()).toMatchObject(stopped)
    expect([pid("job"), shared].map(isAlive)).toEqual([false, true])
    await expect
      .poll(() => runner.expected?.detail)
      .toBe(`the stop of app has left sleep (PID ${shared}) running`)
    expect(runner.expected?.mayRun).toBe(true)
  })

  it("is unconfirmed while a program from the boot survives it", async () => {
    const { stop, touch, remove, runner } = shop({ stop: "true" }, { ...short, monitorInterval: millis(100) })
    touch("app")
    await runner.discover(false)
    await stop()
    await eventually(() => runner.expected?.mayRun, 10_000)
    remove("app")
    await eventually(() => runner.expected?.mayRun === undefined, 20_000)
  })

  it.each(["a boot", "a start"])("has failed for a program that was running before %s", async (when) => {
    const app = { stop: "test -e lies || rm app" }
    const first = shop(app, short)
    const { directory, touch, has, remove } = first
    await first.start()
    await first.runner.shutDown()
    await expect.poll(() => readdirSync(join(directory, "monitors"))).toHaveLength(2)
    if (when === "a boot") for (const name of ["disk", "app"]) remove(`ledger~${name}.record`)
    for (const name of ["disk", "app", "lies"]) touch(name)
    const next = shop(app, short, directory)
    await (when === "a boot" ? next.runner.discover(false) : next.start())
    expect(await next.stop()).toMatchObject({ reason: "stop of app: it is still running" })
    expect(has("disk")).toBe(true)
  })

  it.each([
    ["sh -c SCRIPT", true],
    ["nc -z 127.0.0.1 80", true],
    ["curl http://user:secret@localhost:80/", true],
    ["pg_isready -h localhost", true],
    ["nc -z 127.0.0.10 80", false],
  ])("recognizes a virtual IP in `%s`: %s", async (line, expected) => {
    const resource = [{ kind: "ip", name: "ip", address: "192.0.2.9/24", device: "eth0" }]
    const { services } = clusterConfig({ service: [{ name: "web", resource }] })
    // Only this address has a name on every machine.
    const resources = JSON.parse(JSON.stringify(services[0]?.resources).replaceAll("192.0.2.9", "127.0.0.1"))
    const context = contextOf(temporaryDirectory(), { nodeResources: () => resources })
    onTestFinished(() => context.close())
    const script = join(context.runtimeDirectory, "check")
    writeFileSync(script, "#!/bin/sh\nVIP=127.0.0.1\nexec nc -z $VIP 80\n")
    const targets = new MonitorTargets(line.replace("SCRIPT", script).split(" "), context)
    await expect.poll(() => targets.hasVirtualIp, { timeout: 10_000 }).toBe(expected)
  })

  it("spares an agent that descends from the resource", () => {
    const module = new URL("../../../../node-agent/host/programs/started-processes.ts", import.meta.url)
    const mark = 2 ** 32 + process.pid
    const code = `import("${module}").then((m) => console.log(m.processesOf({ mark: ${mark}, main: [] })))`
    const line = ["-w", "prlimit", `--locks=${mark}:`, process.execPath, "-e", code]
    expect(spawnSync("setsid", line, { encoding: "utf8" }).stdout).toBe("[]\n")
  })

  it("is checked again long before the next regular probe", async () => {
    const { start, stop, touch, has, events } = shop({})
    await start()
    await stop()
    touch("app")
    await eventually(() => events.some(({ kind }) => kind === "service-found"), 20_000)
    expect(await stop()).toMatchObject(stopped)
    expect(has("app")).toBe(false)
  })
})

describe("[S36] a start that exits with 0", () => {
  it("[S35] loses its detached daemon if no check passes", async () => {
    const app = { start: "setsid sh -c 'echo $$ > late; exec sleep 77' &" }
    const { start, pid } = shop(app, { ...short, startTimeout: millis(1_000) })
    expect(await start()).toMatchObject({ kind: "service-start-failed" })
    expect(isAlive(pid("late"))).toBe(false)
  })

  it("has failed if no check passes within the start timeout", async () => {
    const { start, has } = shop({ start: "true" }, { startTimeout: millis(1_000) })
    expect(await start()).toMatchObject({ reason: "start of app: no check has passed: not running" })
    expect(has("disk")).toBe(false)
  })

  it.each([
    ["backend", { kind: "service-started" }],
    ["nothing", { reason: "start of proxy: no check has passed: not running" }],
  ])("is checked again after the later programs, if its monitor finds %s", async (file, expected) => {
    const { runner, outcome } = serviceOf((directory) => [
      shellResource(
        "proxy",
        { start: "true", monitor: `test -e ${directory}/${file} || exit 7` },
        { startTimeout: millis(1_000) },
      ),
      shellResource("backend", { start: `touch ${directory}/backend`, stop: `rm -f ${directory}/backend` }),
    ])
    await runner.discover(false)
    runner.start(1, "1", inMilliseconds(60_000))
    expect(await outcome(1)).toMatchObject(expected)
  })

  it("waits for a slow program, and checks it again long before the monitor interval", async () => {
    const { start, remove, events } = shop({ start: "(sleep 0.3; touch app) &" })
    expect(await start()).toMatchObject({ kind: "service-started" })
    remove("app")
    await eventually(() => events.some(({ kind }) => kind === "service-died"), 20_000)
  })
})

describe("[S37] bounds", () => {
  const script = (directory: string, text: string) => ({
    verb: "test",
    program: ["sh", "-ec", `cd ${directory}; ${text}`],
    timeLimit: millis(20_000),
  })
  const flood = "head -c 20M /dev/zero > /dev/stdout"

  it("checks, queries and pointers cannot take all memory or descriptors, and a daemon can", async () => {
    const directory = temporaryDirectory()
    const context = contextOf(directory)
    const memory = "$(awk '/^MemTotal/ { print $2 }' /proc/meminfo)"
    const limited = script(directory, `test $(ulimit -d) -lt ${memory}; test $(ulimit -n) -le 4096`)
    expect(await context.run({ ...limited, action: "check" })).toBe(0)
    const program = ["/bin/sh", ...limited.program.slice(1)]
    expect(await context.ask({ ...limited, program })).toMatchObject({ status: 0 })
    const right = rightOf("1.2.3")
    expect(await context.run({ ...limited, action: "point", right, signal })).toBe(0)
    expect(await context.run({ ...limited, action: "start", right, signal })).not.toBe(0)
    context.close()
  })

  it("a daemon can print without the agent, and its file stays small", async () => {
    const directory = temporaryDirectory()
    const context = contextOf(directory)
    const daemon = `(until test -e go; do sleep 0.05; done; ${flood}; touch done) &`
    await context.run({ ...script(directory, daemon), action: "change" })
    context.close()
    writeFileSync(join(directory, "go"), "")
    await eventually(() => existsSync(join(directory, "done")), 20_000)
    expect(statSync(join(directory, "output/db~db.out")).size).toBe(256 * 1024)
  })

  it("a check that floods its output passes, and the processes that checks leave do not pile up", async () => {
    const directory = temporaryDirectory()
    const context = contextOf(directory)
    onTestFinished(() => context.close())
    expect(await context.ask({ ...script(directory, flood), logged: "all" })).toMatchObject({ status: 0 })
    expect(statSync(join(directory, "output/db~db.out")).size).toBeLessThanOrEqual(256 * 1024)
    for (let run = 0; run < 8; run += 1)
      await context.ask({ ...script(directory, "sleep 77 & echo $! >> pids"), logged: "all" })
    const left = () =>
      readFileSync(join(directory, "pids"), "utf8").trim().split("\n").map(Number).filter(isAlive)
    await expect.poll(left, { timeout: 10_000 }).toHaveLength(4)
    for (const pid of left()) process.kill(pid)
  })
})
