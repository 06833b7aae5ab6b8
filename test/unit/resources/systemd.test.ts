// systemctl and the control group are mocks. test/e2e/installation/debian-units.long.test.ts has the real ones.

import { spawn } from "node:child_process"
import { once } from "node:events"
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it, onTestFinished } from "vitest"
import type { DriverContext } from "../../../node-agent/resources/context.ts"
import { failureOf } from "../../../node-agent/resources/resource.ts"
import { checkUnit } from "../../../node-agent/resources/systemd/check.ts"
import { SystemdResource } from "../../../node-agent/resources/systemd/driver.ts"
import type { Unit } from "../../../node-agent/resources/systemd/systemctl.ts"
import { millis } from "../../../protocol/units.ts"
import { contextOf, rightOf, signal } from "../../support/driver-context.ts"
import { type ShownUnits, showing } from "../../support/drivers/shown-units.ts"
import { temporaryDirectory } from "../control/fixtures.ts"

const limit = millis(400)
const limits = { startTimeout: limit, stopTimeout: limit, monitorTimeout: limit, monitorInterval: limit }
const configOf = (unit: string) => ({ kind: "systemd", name: "db", unit, ...limits })

/** The resource is the first of `units`. Jobs exit with `status`. */
function machineWith(units: ShownUnits, { status = 0, mounted = "", stopTimeout = limit } = {}) {
  const directory = temporaryDirectory()
  const state = { units, isOwner: true, calls: [] as string[], words: [] as string[], condition: "" }
  const context: DriverContext = {
    ...contextOf(directory, {
      isActivated: () => state.isOwner,
      nodeResources: () => [configOf("other.service")],
    }),
    async run({ program }) {
      state.words.push(...program)
      state.calls.push(
        program
          .slice(1)
          .filter((word) => !word.startsWith("--"))
          .join(" "),
      )
      return status
    },
    async ask({ program: [, verb = "", ...words] }) {
      if (verb === "reset-failed") state.calls.push(verb)
      const stdout = verb === "cat" ? state.condition : await showing(state.units)(...words)
      return { status: 0, stdout, stderr: verb === "condition" ? `test.service: ${words[0]} failed.` : "" }
    },
  }
  const config = { ...configOf(Object.keys(units)[0] ?? ""), stopTimeout }
  const create = () =>
    new SystemdResource(config, context, {
      systemctl: "/bin/true",
      controlGroups: directory,
      units: directory,
    })
  const group = join(directory, mounted, "system.slice/db.service")
  mkdirSync(group, { recursive: true })
  /** The PID 0 is in another namespace, and gets no signal. */
  const hasProcesses = (...pids: readonly unknown[]) =>
    writeFileSync(join(group, "cgroup.procs"), pids.join("\n"))
  const resource = create()
  const start = () => failureOf(resource.start(rightOf("1.2.3"), signal))
  return Object.assign(state, { resource, create, hasProcesses, start, directory })
}

const db = (unit: Partial<Unit> = {}): ShownUnits => ({ "db.service": { Slice: "system.slice", ...unit } })
const active = { ActiveState: "active" }
const restarting = { ActiveState: "activating", SubState: "auto-restart" }
const target = { ...active, Wants: "db.service" }
const stillRuns = "the unit is inactive, but some of its processes still run"

it.each<[string, ShownUnits, string, string]>([
  ["an active unit", db(active), "running", "running"],
  ["a reloading unit", db({ ActiveState: "reloading" }), "running", "running"],
  ["a starting unit", db({ ActiveState: "activating" }), "changing", "running"],
  ["a quick restart", db({ ...restarting, RestartUSec: "100ms" }), "changing", "running"],
  ["a late restart", db({ ...restarting, RestartUSec: "1min" }), "failed", "running"],
  ["a stopping unit", db({ ActiveState: "deactivating" }), "changing", "changing"],
  ["an inactive unit", db(), "stopped", "stopped"],
  ["a failed unit", db({ ActiveState: "failed" }), "stopped", "stopped"],
  ["a queued start", db({ Job: "7" }), "changing", "running"],
  [
    "a queued start with a guard",
    db({ Job: "7", DropInPaths: "/x/zz-quorumbeat.conf" }),
    "changing",
    "stopped",
  ],
  [
    "a socket that still listens",
    { ...db({ TriggeredBy: "db.socket" }), "db.socket": active },
    "failed",
    "failed",
  ],
  ["a target with its member", { "a.target": target, ...db(active) }, "running", "running"],
  ["a target without its member", { "a.target": target }, "failed", "running"],
  [
    "a member without its target",
    { "a.target": { Wants: "db.service" }, ...db(active) },
    "failed",
    "running",
  ],
  [
    "a target whose job is done",
    { "a.target": target, ...db({ Type: "oneshot", RemainAfterExit: "no" }) },
    "running",
    "running",
  ],
  [
    "a wrapper without its member",
    { "a.service": { ...target, SubState: "exited", ConsistsOf: "db.service" } },
    "failed",
    "running",
  ],
  [
    "a daemon without its helper",
    { "a.service": { ...target, ConsistsOf: "db.service" } },
    "running",
    "running",
  ],
  [
    "a skipped target with a busy member",
    { "a.target": { Wants: "db.service" }, ...db({ ActiveState: "activating" }) },
    "failed",
    "running",
  ],
  [
    "a target with a skipped member",
    {
      "a.target": { ...active, Wants: "db.service b.service" },
      "b.service": { ConditionResult: "no", ConditionTimestamp: "today" },
      ...db(active),
    },
    "running",
    "running",
  ],
  ["a timer between its jobs", { "a.timer": { ...active, Triggers: "db.service" } }, "running", "running"],
  ["a job without its timer", { "a.timer": { Triggers: "db.service" }, ...db(active) }, "failed", "running"],
])("[SU2] [SU3] %s, on the owner and on a standby", async (_, units, onOwner, onStandby) => {
  const machine = machineWith(units)
  expect((await machine.resource.monitor()).kind).toBe(onOwner)
  machine.isOwner = false
  expect((await machine.resource.monitor()).kind).toBe(onStandby)
})

describe("[H7] [SU2] a unit has failed", () => {
  it.each(["", "unified", "systemd"])(
    "if it is inactive with processes in the hierarchy '%s'",
    async (mounted) => {
      for (const ControlGroup of ["", "/system.slice/db.service"]) {
        const { resource, hasProcesses } = machineWith(db({ ControlGroup }), { mounted })
        hasProcesses(0)
        expect(await resource.monitor()).toEqual({ kind: "failed", reason: stillRuns })
      }
    },
  )

  it("if the daemon that its start left is gone, also for the next control process", async () => {
    const machine = machineWith(
      db({ ...active, SubState: "exited", Type: "oneshot", RemainAfterExit: "yes" }),
    )
    machine.hasProcesses(0)
    await machine.start()
    expect((await machine.resource.monitor()).kind).toBe("running")
    machine.hasProcesses()
    expect((await machine.create().monitor()).kind).toBe("failed")
    await machine.start()
    expect((await machine.resource.monitor()).kind).toBe("running")
  })

  it("if it dies again and again, although systemd restarts it each time", async () => {
    const machine = machineWith(db({ ...active, NRestarts: "5" }))
    const look = (ActiveState: string, NRestarts: number) => {
      machine.units = db({ ActiveState, NRestarts: String(NRestarts) })
      return machine.resource.monitor("1.2.3")
    }
    const reason = "monitor: systemd had to restart the unit 3 times in a row"
    await machine.start()
    expect(await look("activating", 6)).toMatchObject({ kind: "changing" })
    expect(await look("active", 7)).toEqual({ kind: "running" })
    expect(await look("activating", 8)).toEqual({ kind: "failed", reason })
    expect(await look("active", 8)).toEqual({ kind: "failed", reason })

    machine.units = db()
    await machine.resource.stop("1.2.3")
    // Started by an operator, it has to be found and stopped.
    for (const count of [0, 4, 8]) expect(await look("active", count)).toEqual({ kind: "running" })
    await machine.start()
    expect(await look("active", 0)).toEqual({ kind: "running" })
  })
})

describe("[H6] [SU4] a stop", () => {
  it.each<[string, ShownUnits, readonly number[], number, string | undefined]>([
    ["has ended", db(), [], 0, undefined],
    ["has processes that cannot be killed", db(), [0], 0, stillRuns],
    ["was restarted meanwhile", db(active), [0], 0, "the unit is still active"],
    ["systemd does not know", db(), [], 5, undefined],
    ["systemd has forgotten while it runs", db(), [0], 5, stillRuns],
    ["could not be stopped", db(), [0], 1, "systemctl: exit status 1"],
    [
      "has a slow member",
      { "a.target": { Wants: "db.service" }, ...db({ ActiveState: "deactivating" }) },
      [],
      0,
      "monitor: db.service is deactivating",
    ],
  ])("of a unit that %s", async (_, units, pids, status, expected) => {
    const { resource, hasProcesses } = machineWith(units, { status })
    hasProcesses(...pids)
    expect(await failureOf(resource.stop("1.1.1"))).toBe(expected)
  })

  it("[SU1] names triggers and members, but no unit of the machine or of another resource", async () => {
    const { resource, calls } = machineWith({
      "a.target": { Wants: 'db.service "b\\\\x2dc.service" shared.service other.service network.target' },
      ...db({ WantedBy: "a.target", TriggeredBy: "db.socket", Requires: "db.socket" }),
      "shared.service": { WantedBy: "a.target multi-user.target" },
    })
    await resource.monitor()
    await resource.stop("1.1.1")
    expect(calls).toEqual(["stop db.socket a.target db.service b\\x2dc.service"])
  })

  it.each([
    [
      "fails until a reset if the workload is elsewhere",
      "exited",
      [],
      "a",
      expect.stringContaining("ExecStop"),
    ],
    ["succeeds for a killed daemon", "running", [0], "a", undefined],
    ["succeeds for the killed daemon of an init script", "exited", [0], "a", undefined],
    ["succeeds if a later start has failed", "exited", [], "b", undefined],
  ])("that leaves the unit failed %s", async (_, SubState, pids, InvocationID, expected) => {
    const machine = machineWith(db({ ...active, SubState, RemainAfterExit: "yes", InvocationID: "a" }))
    machine.hasProcesses(...pids)
    await machine.start()
    machine.hasProcesses()
    await machine.resource.monitor()
    machine.units = db({ ActiveState: "failed", Result: "timeout", InvocationID })
    for (const each of [machine.resource, machine.resource, machine.create()])
      expect(await failureOf(each.stop("1.1.1"))).toEqual(expected)
    machine.units = db({ InvocationID })
    await machine.resource.stop("1.1.1")
  })

  const oneshot = { Type: "oneshot", RemainAfterExit: "yes", ExecMainCode: "1" }
  it.each<[string, Partial<Unit>, string, boolean]>([
    ["half of a start", oneshot, "ExecStop=/bin/down", true],
    ["a start that never ran", { ...oneshot, ExecMainCode: "0" }, "ExecStop=/bin/down", false],
    ["a start with nothing to undo", oneshot, "ExecStop=/bin/down\nExecStop=", false],
    ["a killed client", { ExecMainCode: "2" }, "ExecStart=docker run db\nExecStop=/bin/down", true],
    ["a container that exited", { ExecMainCode: "1" }, "ExecStart=docker run db\nExecStop=/bin/down", false],
    ["a killed daemon", { ExecMainCode: "2" }, "ExecStart=dockerd\nExecStop=/bin/down", false],
  ])("[SU10] depends on ExecStop only if a workload may be left: %s", async (_, unit, settings, isLeft) => {
    const machine = machineWith(db({ ...unit, ActiveState: "failed", InvocationID: "a" }), { status: 1 })
    machine.condition = `[Service]\n${settings}`
    await machine.start()
    for (const create of [() => machine.resource, machine.create])
      expect((await failureOf(create().stop("1.1.1"))) !== undefined).toBe(isLeft)
    expect(machine.calls.includes("start quorumbeat-stop-db.service")).toBe(isLeft)
  })

  it("kills a process that KillMode has spared and that ignores SIGTERM", async () => {
    const { resource, hasProcesses } = machineWith(db(), { stopTimeout: millis(4_000) })
    const child = spawn("sh", ["-c", "trap '' TERM; echo; exec sleep 60"]).on("exit", () => hasProcesses())
    onTestFinished(() => void child.kill("SIGKILL"))
    await once(child.stdout, "data")
    hasProcesses(child.pid)
    await resource.stop("1.1.1")
    expect(child.signalCode).toBe("SIGKILL")
  })

  it("cannot be replaced by a start", async () => {
    const { resource, words } = machineWith(db())
    await resource.stop("1.1.1")
    expect(words).toContain("--job-mode=replace-irreversibly")
  })

  it("fails instead of killing a process under SendSIGKILL=no", async () => {
    const { resource, hasProcesses } = machineWith(db({ SendSIGKILL: "no" }), { stopTimeout: millis(1_500) })
    const child = spawn("sh", ["-c", "trap '' TERM; echo; exec sleep 60"]).on("exit", () => hasProcesses())
    onTestFinished(() => void child.kill("SIGKILL"))
    await once(child.stdout, "data")
    hasProcesses(child.pid)
    expect(await failureOf(resource.stop("1.1.1"))).toBe(stillRuns)
  })

  it("[SU6] closes the guard until the next start", async () => {
    const { resource, start, directory } = machineWith(db())
    await resource.stop("1.1.1")
    expect(existsSync(join(directory, "db~db.revoked.lease"))).toBe(true)
    await start()
    expect(existsSync(join(directory, "db~db.revoked.lease"))).toBe(false)
  })
})

it("[SU6] a standby's guard stays closed while earlier resources start, also after a boot", async () => {
  const machine = machineWith(db())
  const isClosed = () => existsSync(join(machine.directory, "db~db.revoked.lease"))
  await machine.resource.monitor()
  expect(isClosed()).toBe(false)
  machine.isOwner = false
  await machine.resource.monitor()
  expect(isClosed()).toBe(true)
})

it.each<[string, Partial<Unit>, boolean]>([
  ["data.mount", { Type: "ext4", RequiredBy: "db.service" }, true],
  ["data.mount", { RequiredBy: "db.service local-fs.target" }, false],
  ["data.mount", { Type: "nfs4" }, false],
  ["data.mount", { LoadState: "not-found" }, false],
  ["proc-fs-nfsd.mount", {}, false],
])("[SU8] %s with %j is unmanaged: %s", async (name, mount, expected) => {
  const units = {
    ...db({ ...active, Requires: `-.mount ${name}` }),
    [name]: mount,
    "local-fs.target": active,
  }
  const { resource } = machineWith(units)
  await resource.monitor()
  expect(resource.impairment() !== undefined).toBe(expected)
  expect("dangers" in (await checkUnit(showing(units), resource.config, []))).toBe(expected)
  expect(await checkUnit(showing(units), resource.config, [configOf(name)])).not.toHaveProperty("dangers")
})

describe("[SU5] a start", () => {
  it("[H7] writes the epoch to the unit's file of variables", async () => {
    const { start, directory } = machineWith(db(active))
    await start()
    expect(readFileSync(join(directory, "db.env"), "utf8")).toContain('QUORUMBEAT_EPOCH="1.2.3"\n')
  })

  it("resets the start limit, includes an enabled socket, and outlasts a failure of systemctl", async () => {
    const units = {
      ...db({ ...active, TriggeredBy: "db.socket db.timer" }),
      "db.socket": { UnitFileState: "enabled" },
    }
    const { resource, start, calls } = machineWith(units, { status: 1 })
    await resource.monitor()
    expect(await start()).toBeUndefined()
    expect(calls).toEqual(["reset-failed", "start db.socket db.service"])
  })

  it("that systemd skips has failed, and the node is unable until the condition holds", async () => {
    const machine = machineWith(db())
    machine.condition = "ConditionPathExists=/srv/db"
    expect(await machine.start()).toBe("ConditionPathExists=/srv/db failed")
    expect(await machine.resource.obstacle()).toMatchObject({ cause: "no-program" })
    machine.condition = ""
    expect(await machine.resource.obstacle()).toBeUndefined()
  })
})
