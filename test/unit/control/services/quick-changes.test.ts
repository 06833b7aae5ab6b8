/** [H21] Live changes that follow each other faster than the control process carries them out. */
import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect, onTestFinished, test } from "vitest"
import type { ControlEvent } from "../../../../node-agent/control/messages.ts"
import { Clones } from "../../../../node-agent/control/services/clones.ts"
import { type RunnersOptions, ServiceRunners } from "../../../../node-agent/control/services/runners.ts"
import { nodeId, serviceName, siteId } from "../../../../protocol/units.ts"
import { clusterConfig, eventually, temporaryDirectory } from "../fixtures.ts"

/** Each of these is `service~resource`. */
function configWith(resources: readonly string[], more: object = {}, monitor = "exit 7") {
  const programs = { start: ["/bin/true"], stop: ["/bin/true"], monitor: ["/bin/sh", "-c", monitor] }
  const service = resources.map((each) => {
    const [name, resource] = each.split("~")
    return { name, resource: [{ kind: "command", name: resource, ...programs }], ...more }
  })
  return clusterConfig({ service })
}

function optionsOf() {
  const events: ControlEvent[] = []
  const runtimeDirectory = temporaryDirectory()
  const options: RunnersOptions = {
    ...{ config: clusterConfig(), node: { id: nodeId(1), name: "a1", site: siteId("a") }, runtimeDirectory },
    ...{ replicationPasswords: () => [], log: () => undefined, emit: (event) => events.push(event) },
  }
  const output = join(runtimeDirectory, "output")
  return { options, events, outputs: () => (existsSync(output) ? readdirSync(output) : []) }
}

test("[H21] leave only the services of the last one", async () => {
  const { options, events, outputs } = optionsOf()
  const runners = new ServiceRunners(options, () => Promise.reject(new Error("no command is expected")))
  onTestFinished(() => runners.shutDown())
  runners.configure(configWith(["gone~one", "changed~one"]))
  runners.configure(configWith(["changed~two"]))
  await eventually(() => events.length === 2)
  expect(runners.get(serviceName("gone"))).toBeUndefined()
  expect(outputs()).toEqual(["changed~two.out"])
})

test("[S35.6] leave only the proofs of the present monitors, and no other file of a removed service", async () => {
  const { options, events } = optionsOf()
  const stateDirectory = temporaryDirectory()
  const folder = join(stateDirectory, "monitors")
  mkdirSync(folder)
  for (const name of ["old~one~00000000", "kept~one~00000000"]) writeFileSync(join(folder, name), "")
  const config = configWith(["kept~one", "gone~one"])
  const runners = new ServiceRunners({ ...options, stateDirectory, config }, () =>
    Promise.reject(new Error("no command is expected")),
  )
  onTestFinished(() => runners.shutDown())
  const proofs = (): string => readdirSync(folder).sort().join()
  await runners.discover([])
  await eventually(() => /^gone~one~\w+,kept~one~(?!0{8})\w+$/.test(proofs()))
  const before = proofs()
  runners.configure(configWith(["kept~one"], {}, "true; exit 7"))
  await eventually(() => events.some(({ kind }) => kind === "control-connected"))
  await eventually(() => /^kept~one~\w+$/.test(proofs()) && !before.includes(proofs()))
  expect(readdirSync(options.runtimeDirectory, { recursive: true }).join()).not.toContain("gone")
})

test("[H21] leave only the clones of the last one", async () => {
  const { options, events, outputs } = optionsOf()
  const clones = new Clones(options)
  onTestFinished(() => clones.shutDown())
  clones.start([])
  clones.configure(configWith(["gone~one", "changed~one"], { clone: true }))
  clones.configure(configWith(["changed~two"], { clone: true }))
  await eventually(() => events.length > 0)
  expect(outputs()).toEqual(["changed~two.out"])
})

/** `db` runs while the file `runs` exists. Its stop fails while `stuck` does. The next version runs nowhere. */
function stuckService(more: object = {}) {
  const { options, events } = optionsOf()
  const directory = temporaryDirectory()
  const [runs, stuck] = [join(directory, "runs"), join(directory, "stuck")]
  for (const file of [runs, stuck]) writeFileSync(file, "")
  const stop = ["/bin/sh", "-c", `test ! -e ${stuck} && rm -f ${runs}`]
  const monitor = ["/bin/sh", "-c", `test -e ${runs} || exit 7`]
  const resource = [{ kind: "command", name: "one", start: ["/bin/true"], stop, monitor }]
  const config = clusterConfig({ service: [{ name: "db", resource, ...more }] })
  const kinds = () => events.map(({ kind }) => kind)
  const next = { ...configWith(["db~two"], more), checksum: "next" }
  return { options: { ...options, config }, next, events, kinds, runs, stuck }
}

const twoFailures = ["former-service-told", "former-service-told"]

test("[H21] a changed service is not reported as stopped until its failed stop has succeeded", async () => {
  const { options, next, events, kinds, runs, stuck } = stuckService()
  const runners = new ServiceRunners(options, () => Promise.reject(new Error("no command is expected")))
  onTestFinished(() => runners.shutDown())
  await runners.discover([])
  runners.configure(next)
  await eventually(() => events.length > 1 || kinds().includes("control-connected"))
  expect(kinds().slice(0, 2)).toEqual(twoFailures)
  expect(runners.oldServices.failedStops).toMatchObject([{ service: "db" }])
  rmSync(stuck)
  await eventually(() => kinds().includes("control-connected"))
  expect(existsSync(runs)).toBe(false)
  expect(events.at(-2)).toEqual({ kind: "former-service-told", service: "db", failure: undefined })
  expect(runners.oldServices.failedStops).toEqual([])
})

test("[H21] a stop that never succeeds lets the process exit, and is not reported as done", async () => {
  const { options, next, kinds } = stuckService()
  const runners = new ServiceRunners(options, () => Promise.reject(new Error("no command is expected")))
  await runners.discover([])
  runners.configure(next)
  await runners.shutDown()
  expect(kinds()).not.toContain("control-connected")
})

test("[H21] a changed clone waits until the old one, whose stop fails, was killed by hand", async () => {
  const { options, next, events, kinds, runs } = stuckService({ clone: true })
  const clones = new Clones(options)
  onTestFinished(() => clones.shutDown())
  clones.start([])
  await eventually(() => events.length > 0)
  clones.configure(next)
  await eventually(() => events.length > 3 || kinds().lastIndexOf("clone-told") > 1)
  expect(kinds().slice(2, 4)).toEqual(twoFailures)
  expect(events[1]).toMatchObject({ kind: "clone-told", runs: false })
  rmSync(runs)
  await eventually(() => kinds().at(-1) === "clone-told")
  expect(clones.oldServices.failedStops).toEqual([])
})

test("[H21] the next control process finishes a stop that failed, under the old definition", async () => {
  const { options, next, kinds, runs, stuck } = stuckService()
  const noCommand = () => Promise.reject(new Error("no command is expected"))
  const first = new ServiceRunners(options, noCommand)
  await first.discover([])
  first.configure(next)
  await first.shutDown()
  expect(await first.settled()).toBe(false)
  const second = new ServiceRunners({ ...options, config: next }, noCommand)
  onTestFinished(() => second.shutDown())
  expect(await second.discover([])).toEqual([])
  await eventually(() => second.oldServices.failedStops.length > 0)
  expect(kinds()).not.toContain("control-connected")
  rmSync(stuck)
  expect(await second.settled()).toBe(true)
  expect(existsSync(runs)).toBe(false)
  expect(kinds()).toContain("control-connected")
})

test("[H21] and that of a clone", async () => {
  const { options, next, events, runs, stuck } = stuckService({ clone: true })
  const first = new Clones(options)
  first.start([])
  await eventually(() => events.length > 0)
  first.configure(next)
  await first.shutDown()
  const second = new Clones({ ...options, config: next })
  onTestFinished(() => second.shutDown())
  second.start([])
  await eventually(() => second.oldServices.failedStops.length > 0)
  rmSync(stuck)
  expect(await second.settled()).toBe(true)
  expect(existsSync(runs)).toBe(false)
})
