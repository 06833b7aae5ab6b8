import { existsSync, readdirSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "vitest"
import { type Sequence, stopAll } from "../../../../node-agent/control/services/sequence/sequence.ts"
import { realtimePid } from "../../../../node-agent/host/programs/processes.ts"
import type { CommandResource } from "../../../../node-agent/resources/command/description.ts"
import type { NodeStatus } from "../../../../node-agent/status/report/status.ts"
import { millis } from "../../../../protocol/units.ts"
import {
  clusterConfig,
  eventually,
  inMilliseconds,
  serviceOf,
  shellResource,
  temporaryDirectory,
} from "../fixtures.ts"

const gated = { proof: { kind: "gate" }, require: ["well"] } as const

/** Each script notes its state, and fails. */
async function notified(
  keys: Partial<CommandResource> = {},
  more: object = gated,
  directory = temporaryDirectory(),
) {
  const tell = (state: string) => ["/bin/sh", "-c", `echo ${state} >>${directory}/notes; exit 3`]
  const scripts = {
    start: tell("MASTER"),
    stop: tell("BACKUP"),
    fault: tell("FAULT"),
    shutdown: tell("STOP"),
  }
  const resource = shellResource("tell", { start: "" }, { notify: true, ...scripts, ...keys })
  const service = serviceOf(() => [resource], more, directory)
  const { runner, outcome } = service
  await runner.discover(false)
  /** Resolves when the jobs so far are done. */
  const see = async (state: string, maintenance = false): Promise<void> => {
    const checks = [{ name: "well", results: [{ node: "a1", state }] }]
    const services = [{ name: runner.name, maintenance }]
    runner.see({ node: { name: "a1" }, checks, services } as unknown as NodeStatus)
    await runner.discover(false)
  }
  return {
    ...service,
    see,
    start() {
      runner.start(1, "1", inMilliseconds(60_000))
      return outcome(1)
    },
    async stop(check: string) {
      runner.stop(2)
      await see(check)
      return await outcome(2)
    },
  }
}

describe("[S43] notify scripts", () => {
  it("a standby hears each state once, and none in maintenance", async () => {
    const { see, notes, runner } = await notified()
    await see("passing", true)
    for (const state of ["failing", "pending", "passing", "passing"]) await see(state)
    await runner.shutDown()
    expect(notes()).toEqual(["FAULT", "BACKUP", "STOP"])
  })

  it("a standby's hanging script does not delay a stop", async () => {
    const file = join(temporaryDirectory(), "begun")
    const fault = ["/bin/sh", "-c", `touch ${file}; sleep 600`]
    const { see, stop } = await notified({ fault, stopTimeout: millis(600_000) })
    void see("failing")
    await eventually(() => existsSync(file) || undefined, 10_000)
    expect(await stop("passing")).toMatchObject({ kind: "service-stopped" })
  })

  it("a new control process repeats nothing", async () => {
    const { see, notes, directory } = await notified()
    await see("passing")
    await (await notified({}, gated, directory)).see("passing")
    expect(notes()).toEqual(["BACKUP"])
  })

  it("a new agent repeats the state", async () => {
    const { see, notes, directory } = await notified()
    await see("passing")
    for (const name of readdirSync(directory))
      if (name.endsWith(".notified")) writeFileSync(join(directory, name), `${realtimePid() + 1} stop`)
    await (await notified({}, gated, directory)).see("passing")
    expect(notes()).toEqual(["BACKUP", "BACKUP"])
  })

  it("the address is removed before the script is called (with mock resources)", async () => {
    const stopped: string[] = []
    const members = ["address", "script"].map((name) => ({
      isProgram: name === "script",
      resource: { config: { name }, notify: name === "script" ? async () => undefined : undefined },
      stop: async () => void stopped.push(name),
    }))
    const sequence = { service: { name: "web" }, runtimeDirectory: temporaryDirectory(), members }
    await stopAll(sequence as unknown as Sequence, "1")
    expect(stopped).toEqual(["address", "script"])
  })

  it("a node that boots with a fault calls stop if there is no script for that", async () => {
    const { see, notes } = await notified({ fault: undefined })
    await see("failing")
    expect(notes()).toEqual(["BACKUP"])
  })

  it.each([
    ["passing", {}, "BACKUP"],
    ["failing", {}, "FAULT"],
    ["failing", { fault: undefined }, "BACKUP"],
  ])("an owner with a %s check and %o hears %s, whatever the exit status", async (check, keys, last) => {
    const { start, stop, notes } = await notified(keys)
    expect(await start()).toMatchObject({ kind: "service-started" })
    expect(await stop(check)).toMatchObject({ kind: "service-stopped" })
    expect(notes()).toEqual(["BACKUP", "MASTER", last])
  })

  it("without the gate, the owner's stop must succeed", async () => {
    const { start, stop } = await notified({}, {})
    await start()
    expect(await stop("passing")).toMatchObject({ kind: "service-stop-failed" })
  })

  it("a failing script keeps its background job, and a hanging one does not hold the service", async () => {
    const file = join(temporaryDirectory(), "done")
    const { start, stop } = await notified({
      start: ["/bin/sh", "-c", `(sleep 1; touch ${file}) & exit 1`],
      ...{ stop: ["/bin/sleep", "60"], stopTimeout: millis(200) },
    })
    await start()
    await eventually(() => existsSync(file) || undefined, 10_000)
    expect(await stop("passing")).toMatchObject({ kind: "service-stopped" })
  })

  it.each([{ fault: ["/x"] }, { notify: true, monitor: ["/x"] }])("%j is refused", (keys) => {
    const resource = [{ kind: "command", name: "tell", start: ["/x"], stop: ["/x"], ...keys }]
    expect(() => clusterConfig({ service: [{ name: "web", resource }] })).toThrow("S43")
  })
})
