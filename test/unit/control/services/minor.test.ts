import { existsSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { setTimeout as sleep } from "node:timers/promises"
import { expect, it, onTestFinished } from "vitest"
import {
  type Failures,
  keepsFailing,
  withFailure,
} from "../../../../node-agent/control/services/minor/failures.ts"
import { type MonitorOptions, Monitors } from "../../../../node-agent/control/services/monitors.ts"
import type { CommandResource } from "../../../../node-agent/resources/command/description.ts"
import type { Resource } from "../../../../node-agent/resources/resource.ts"
import type { NodeStatus } from "../../../../node-agent/status/report/status.ts"
import { after, elapsed, millis } from "../../../../protocol/units.ts"
import {
  clusterConfig,
  eventually,
  inMilliseconds,
  serviceOf,
  shellResource,
  temporaryDirectory,
} from "../fixtures.ts"

type Keys = Record<string, Partial<CommandResource>>

const preferred = { importance: "preferred" } as const
const optional = { importance: "optional" } as const

/** `web` is required. A resource runs while its file exists, and fails while NAME.broken or NAME.stuck does. */
function shop(minor: Keys, directory = temporaryDirectory(), more = {}) {
  const cd = `cd ${directory} || exit 7;`
  const resources = Object.entries({ web: {}, ...minor }).map(([name, keys]) =>
    shellResource(
      name,
      {
        start: `${cd} echo +${name} >>notes; while test -e ${name}.slow; do sleep 0.1; done; test ! -e ${name}.broken && touch ${name}`,
        stop: `${cd} echo -${name} >>notes; test ! -e ${name}.stuck && rm -f ${name}`,
        monitor: `${cd} test -e ${name} || exit 7`,
      },
      { monitorInterval: millis(50), startTimeout: millis(30_000), ...keys },
    ),
  )
  const service = serviceOf(() => resources, more, directory)
  const shown: Record<string, unknown> = { name: "ledger" }
  const timer = setInterval(() => service.runner.see({ services: [shown] } as unknown as NodeStatus), 50)
  onTestFinished(() => clearInterval(timer))
  let operation = 0
  return {
    ...service,
    shown,
    running: () => resources.flatMap(({ name }) => (existsSync(join(directory, name)) ? name : [])).join(),
    touch: (name: string) => writeFileSync(join(directory, name), ""),
    remove: (name: string) => rmSync(join(directory, name)),
    async start(right = 60_000) {
      await service.runner.discover(false)
      service.runner.start(++operation, "1", inMilliseconds(right))
      expect(await service.outcome(operation)).toMatchObject({ kind: "service-started" })
    },
    stop() {
      service.runner.stop(++operation)
      return service.outcome(operation)
    },
  }
}

const until = (holds: () => boolean) => eventually(() => holds() || undefined, 20_000)

it("[MR2] [MR4] a failed start leaves out only the resource and those that need it, until a retry works", async () => {
  const { start, touch, remove, running, runner, notes } = shop({
    app: preferred,
    jobs: { ...preferred, needs: ["app"] },
    stats: preferred,
  })
  touch("app.broken")
  await start()
  expect(running()).toBe("web,stats")
  expect(runner.expected).toMatchObject({
    cause: "preferred-failed",
    detail: "app: exit status 1",
    isImpairment: true,
    lacks: 2,
  })
  remove("app.broken")
  await until(() => running() === "web,app,jobs,stats" && runner.expected === undefined)
  expect(notes()).toEqual(["+web", "+app", "-app", "+stats", "+app", "+jobs"])
}, 30_000)

it("[MR2] neither the start nor the stop of a service waits for an optional start that hangs", async () => {
  const { start, stop, touch, notes } = shop({ stats: optional })
  touch("stats.slow")
  await start()
  await until(() => notes().includes("+stats"))
  expect(await stop()).toMatchObject({ kind: "service-stopped" })
  expect(notes()).toEqual(["+web", "+stats", "-stats", "-web"])
})

it("[MR2] [MR3] an optional start that hangs delays neither the start nor the restart of another", async () => {
  const { start, touch, remove, notes, running } = shop({
    stats: optional,
    app: { ...preferred, restartLimit: 1 },
  })
  touch("stats.slow")
  await start()
  await until(() => notes().includes("+stats"))
  remove("app")
  await until(() => running() === "web,app")
  expect(notes()).toEqual(["+web", "+app", "+stats", "-app", "+app"])
})

it("[MR4] a first start that hangs is an impairment until it finishes", async () => {
  const { start, touch, remove, runner } = shop({ stats: optional })
  touch("stats.slow")
  await start()
  expect(runner.impairments).toEqual([])
  await until(() => runner.expected?.cause === "resource-starting")
  remove("stats.slow")
  await until(() => runner.expected === undefined)
}, 30_000)

it("[MR3] a crash within the limit restarts the resource and those that need it, and moves nothing", async () => {
  const { start, remove, notes, events, runner } = shop({
    app: { ...preferred, restartLimit: 1 },
    jobs: { ...preferred, needs: ["app"] },
    stats: preferred,
  })
  await start()
  remove("app")
  await until(() => notes().length === 8)
  expect(notes().slice(4)).toEqual(["-jobs", "-app", "+app", "+jobs"])
  expect(JSON.stringify(events)).not.toMatch(/lacks|service-died/)
  remove("app")
  await until(() => runner.expected?.lacks === 2)
})

it("[MR3] nothing is restarted in maintenance", async () => {
  const { start, remove, notes, shown, runner, running } = shop({ stats: { ...preferred, restartLimit: 1 } })
  shown.maintenance = true
  await start()
  remove("stats")
  await until(() => runner.impairments.length > 0)
  await sleep(300)
  expect(notes()).toEqual(["+web", "+stats"])
  shown.maintenance = false
  await until(() => running() === "web,stats")
})

it("[MR3] nothing is restarted after the right has ended", async () => {
  const { start, remove, notes, printed } = shop({ stats: { ...preferred, restartLimit: 1 } })
  await start(4_000)
  await sleep(4_000)
  remove("stats")
  await until(() => printed.filter((line) => line.includes("has failed")).length === 2)
  expect(notes().filter((note) => note === "+stats")).toHaveLength(1)
}, 30_000)

it("[MR3] a new control process finds the service running without its minor resource", async () => {
  const { start, touch, directory } = shop({ stats: preferred })
  touch("stats.broken")
  await start()
  const { runner } = shop({ stats: preferred }, directory)
  expect(await runner.discover(false)).toMatchObject({ state: "running", epoch: "1" })
  expect(runner.impairments).toMatchObject([{ detail: "stats: not running" }])
  expect(["web", "stats"].map((name) => runner.runsWithout(name))).toEqual([false, true])
})

it("[MR3] a new control process does not wait for a minor resource that is still starting", async () => {
  const keys = { ...optional, startTimeout: millis(1_000) }
  const config = shellResource("stats", { start: "true", stop: "true", monitor: "true" }, keys)
  const changing = { kind: "changing", reason: "activating" }
  const resource = { config, monitor: async () => changing } as unknown as Resource
  const options = { resources: [resource], epoch: () => "1", obstacleOf: async () => undefined }
  expect(await new Monitors(options as unknown as MonitorOptions).clearFinding(resource)).toEqual(changing)
})

it("[MR2] a missing program keeps the service neither from starting nor from stopping", async () => {
  const missing = ["/nonexistent/stats"]
  const { start, stop, runner } = shop({
    stats: { ...preferred, start: missing, stop: missing, monitor: missing },
  })
  await start()
  expect(runner.expected).toMatchObject({
    detail: expect.stringMatching(/^stats: program unavailable: .*nonexistent.stats/),
    lacks: 1,
  })
  expect(await stop()).toMatchObject({ kind: "service-stopped" })
})

it("[MR7] a resource that cannot be stopped asks for no move, and still fails the stop of its service", async () => {
  const { start, stop, touch, runner, events } = shop({ stats: preferred })
  for (const name of ["stats.broken", "stats.stuck"]) touch(name)
  await start()
  expect(runner.impairments).toEqual([{ cause: "resource-stuck", detail: "stop of stats: exit status 1" }])
  expect(JSON.stringify(events)).not.toContain("lacks")
  expect(await stop()).toMatchObject({ kind: "service-stop-failed" })
})

it("[MR6] the failure is known before the stop is reported, and until a cleanup", async () => {
  const { start, stop, touch, runner, events } = shop({ stats: preferred })
  touch("stats.broken")
  await start()
  const stopped = await stop()
  const expected = { cause: "preferred-failed", detail: "stats: exit status 1", isUncertain: true, lacks: 1 }
  expect(events[events.indexOf(stopped) - 1]).toEqual({
    kind: "service-prechecked",
    service: "ledger",
    expected,
  })
  await sleep(200)
  expect(runner.expected).toEqual(expected)
  runner.retryMinorResources()
  await until(() => runner.expected === undefined)
})

it("[MR6] a standby forgets the failure after failure_timeout_s", async () => {
  const { start, stop, touch, runner } = shop({ stats: preferred }, undefined, {
    failureTimeout: millis(1_000),
  })
  touch("stats.broken")
  await start()
  expect(runner.expected?.lacks).toBe(1)
  await stop()
  await until(() => runner.expected === undefined)
}, 30_000)

it("[MR3] [MR4] the pauses grow to a minute, and a resource that keeps crashing stays an impairment", () => {
  const config = shellResource("stats", { start: "true", stop: "true", monitor: "true" }, optional)
  let failures: Failures | undefined
  let at = inMilliseconds(0)
  const seen = Array.from({ length: 7 }, () => {
    failures = withFailure(failures, { foundBy: "check", reason: "", at }, config, millis(3_600_000))
    const pause = Math.round(elapsed(at, failures.retryAt ?? at))
    at = after(at, millis(pause + 2_000))
    return `${pause / 1_000}${keepsFailing(failures, at) ? "!" : ""}`
  })
  expect(seen).toEqual(["0", "5", "10!", "20!", "40!", "60!", "60!"])
  expect(failures && keepsFailing(failures, after(at, millis(120_000)))).toBe(false)
})

it("[MR4] failed starts are over as soon as one succeeds", () => {
  const config = shellResource("stats", { start: "true", stop: "true", monitor: "true" }, optional)
  const failure = { foundBy: "operation", reason: "", at: inMilliseconds(0) } as const
  const again = (before?: Failures) => withFailure(before, failure, config, millis(3_600_000))
  expect(keepsFailing(again(again(again())), failure.at)).toBe(false)
})

const unit = (name: string, keys = {}) => ({ kind: "systemd", name, unit: `${name}.service`, ...keys })

it.each([
  [[unit("a", optional)], "for the first resource"],
  [[unit("a"), unit("b", optional), unit("c")], "expected all required ones first"],
  [[unit("a"), { kind: "ip", name: "b", address: "10.9.0.1/24", ...optional }], "for a resource of kind"],
  [[unit("a"), unit("b", { needs: ["a"] })], "expected only with importance"],
  [[unit("a"), unit("b", { ...optional, needs: ["c"] }), unit("c", optional)], "expected an earlier"],
])("[MR1] %j is refused", (resource, message) => {
  expect(() => clusterConfig({ service: [{ name: "web", resource }] })).toThrow(message)
})

it.each([
  [unit("app", preferred), true],
  [unit("stats", optional), false],
])("[MR1] a service that another one needs has %j: refused is %s", (minor, isRefused) => {
  const base = { name: "base", resource: [unit("a"), minor] }
  const web = { name: "web", only_with: ["base"], after: ["base"], resource: [unit("b")] }
  const read = () => clusterConfig({ service: [base, web] })
  if (isRefused) expect(read).toThrow("because web must never run without it")
  else expect(read().services).toHaveLength(2)
})
