/** SPEC S29: the control process keeps the clones of its node running. */
import { existsSync, readFileSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, onTestFinished, test } from "vitest"
import type { ControlEvent } from "../../../../node-agent/control/messages.ts"
import { readActivation } from "../../../../node-agent/control/services/activation-file.ts"
import { Clones } from "../../../../node-agent/control/services/clones.ts"
import { serviceName } from "../../../../protocol/units.ts"
import { clusterConfig, eventually, temporaryDirectory } from "../fixtures.ts"

const proxy = serviceName("proxy")

/** A clone of two resources, each of which runs while its file exists. */
function clonesOf(keys = {}) {
  const directory = temporaryDirectory()
  const shell = (script: string) => ["/bin/sh", "-c", `cd ${directory}; ${script}`]
  const resource = (name: string) => ({
    ...{ kind: "command", name, monitor_interval_ms: 100, ...keys },
    start: shell(`echo start ${name} >> notes; touch ${name}`),
    stop: shell(`echo stop ${name} >> notes; test ! -e stuck && rm -f ${name}`),
    monitor: shell(`test -e ${name} || exit 7`),
  })
  const config = clusterConfig({
    service: [{ name: proxy, clone: true, resource: [resource("one"), resource("two")] }],
  })
  const [node] = config.nodes
  if (node === undefined) throw new Error("the cluster has nodes")
  const reported: string[] = []
  const emit = (event: ControlEvent) => {
    if (event.kind === "clone-told")
      reported.push(
        event.runs
          ? `runs ${event.reason}`.trim()
          : `${event.stop === "failed" ? "failed: " : ""}${event.reason}`,
      )
  }
  const options = {
    config,
    node,
    runtimeDirectory: directory,
    replicationPasswords: () => [],
    log: () => undefined,
  }
  const create = () => new Clones({ ...options, emit })
  const notes = () =>
    existsSync(join(directory, "notes"))
      ? readFileSync(join(directory, "notes"), "utf8").trim().split("\n")
      : []
  const clones = create()
  onTestFinished(() => clones.shutDown())
  return { directory, config, clones, create, told: reported, notes }
}

test("[S29] runs when the core wants it, and restarts what failed immediately", async () => {
  const { directory, clones, told, notes } = clonesOf()
  clones.start([])
  await eventually(() => told.length > 0)
  expect(notes()).toEqual([])
  clones.keep(proxy, "run")
  await eventually(() => told.at(-1) === "runs")
  rmSync(join(directory, "two"))
  await eventually(() => told.length === 4)
  expect(told).toEqual(["not running", "runs", "two: not running", "runs"])
  expect(notes()).toEqual(["start one", "start two", "stop two", "start two"])
  clones.keep(proxy, "stop")
  await eventually(() => notes().length === 6)
  expect(told.at(-1)).toBe("in standby")
  expect(notes().slice(4)).toEqual(["stop two", "stop one"])
})

test.each([
  [1, 1],
  [999, 2],
])("[S29] with restart_limit = %i, %i failures in a row move no other service", async (limit, quiet) => {
  const { directory, clones, told, notes } = clonesOf({ restart_limit: limit })
  clones.start([])
  clones.keep(proxy, "run")
  await eventually(() => told.at(-1) === "runs")
  for (let failures = 1; failures <= quiet + 1; failures += 1) {
    await eventually(
      () => existsSync(join(directory, "two")) && readActivation(directory, proxy)?.phase === "running",
    )
    rmSync(join(directory, "two"))
    await eventually(() => notes().length === 2 + 2 * failures)
  }
  const restarts = Array.from({ length: quiet }, () => ["runs restarting: two: not running", "runs"]).flat()
  expect(told.slice(0, 3 + restarts.length)).toEqual(["not running", "runs", ...restarts, "two: not running"])
})

test("[S29] [S34] a clone whose stop fails says so, and keeps its earlier resources", async () => {
  const { directory, clones, told, notes } = clonesOf()
  clones.start([])
  clones.keep(proxy, "run")
  await eventually(() => told.at(-1) === "runs")
  writeFileSync(join(directory, "stuck"), "")
  clones.keep(proxy, "stop")
  await eventually(() => told.at(-1) === "failed: stop of two: exit status 1")
  expect(notes()).not.toContain("stop one")
  rmSync(join(directory, "stuck"))
  await eventually(() => told.at(-1) === "in standby", 20_000)
  expect(notes().at(-1)).toBe("stop one")
  writeFileSync(join(directory, "two"), "")
  await eventually(() => told.includes("failed: stop of two: it was active again after its stop"), 20_000)
})

test("[S29] in maintenance, a clone that fails is left alone", async () => {
  const { directory, clones, told, notes } = clonesOf()
  clones.start([])
  clones.keep(proxy, "run")
  await eventually(() => told.at(-1) === "runs")
  clones.keep(proxy, "leave")
  rmSync(join(directory, "one"))
  await eventually(() => told.at(-1) === "one: not running")
  expect(notes()).toEqual(["start one", "start two"])
  clones.keep(proxy, "run")
  await eventually(() => told.at(-1) === "runs")
})

test("[S29] a clone that runs already is not started again", async () => {
  const { directory, clones, told, notes } = clonesOf()
  for (const name of ["one", "two"]) writeFileSync(join(directory, name), "")
  clones.start([])
  clones.keep(proxy, "run")
  await eventually(() => told.at(-1) === "runs")
  expect(notes()).toEqual([])
})

test("[S29] a clone that leaves the configuration is stopped", async () => {
  const { clones, config, told, notes } = clonesOf()
  clones.start([])
  clones.keep(proxy, "run")
  await eventually(() => told.at(-1) === "runs")
  clones.configure({ ...config, clones: [] })
  await eventually(() => notes().length === 4)
  expect(notes().slice(2)).toEqual(["stop two", "stop one"])
})

test("[S29] the orders that each live change repeats do not put off a clone's start", async () => {
  const { config, clones, told, notes } = clonesOf()
  clones.start([])
  await eventually(() => told.length > 0)
  // As many failed starts would raise the backoff to a minute.
  for (let changes = 0; changes < 8; changes += 1) {
    clones.configure(config)
    clones.keep(proxy, "run")
  }
  await eventually(() => told.at(-1) === "runs")
  expect(notes()).toEqual(["start one", "start two"])
})
