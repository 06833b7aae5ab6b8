import { mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { setImmediate } from "node:timers/promises"
import { describe, expect, it, vi } from "vitest"
import { readActivation, writeActivation } from "../../../../node-agent/control/services/activation-file.ts"
import { LeaseFiles, readLease } from "../../../../node-agent/host/files/lease.ts"
import { monotonicNow } from "../../../../node-agent/host/kernel/clock.ts"
import { bootId } from "../../../../node-agent/host/kernel/machine-identity.ts"
import { operationsDirectory, pidPath, recordPath } from "../../../../node-agent/host/programs/operation.ts"
import { replicatedDisk } from "../../../../node-agent/resources/ocf/description.ts"
import { ProgramResource } from "../../../../node-agent/resources/program.ts"
import { elapsed, millis } from "../../../../protocol/units.ts"
import { eventually, inMilliseconds, ledger, serviceOf, shellResource } from "../fixtures.ts"

describe("a service", () => {
  it("runs eight initial checks in parallel, and starts the others even if these hang", async () => {
    const names = Array.from({ length: 16 }, (_, index) => `r${index}`)
    const { runner, notes } = serviceOf((directory) => {
      const waits = `until [ "$(wc -l < ${directory}/notes)" = 16 ]; do sleep 0.1; done; exit 7`
      const monitor = `${noting(directory, "check")}; ${waits}`
      const limits = { monitorTimeout: millis(60_000) }
      return names.map((name) => shellResource(name, { start: "exit 0", monitor }, limits))
    })
    const checks = vi.spyOn(ProgramResource.prototype, "monitor")
    const found = runner.discover(false)
    await setImmediate()
    expect(checks).toHaveBeenCalledTimes(8)
    checks.mockRestore()
    expect(await found).toMatchObject({ state: "stopped" })
    expect(notes()).toHaveLength(16)
  })

  it("without resources is found running only where it was started", async () => {
    const { runner, outcome } = serviceOf(() => [])
    expect(await runner.discover(false)).toMatchObject({ state: "stopped" })
    runner.start(1, "1.1.1", inMilliseconds(5_000))
    await outcome(1)
    expect(await runner.discover(false)).toMatchObject({ state: "running", epoch: "1.1.1" })
  })

  it("starts its resources in order and stops them in reverse", async () => {
    const { runner, outcome, notes, note } = serviceOf((directory) => [
      shellResource("one", { start: noting(directory, "start one"), stop: noting(directory, "stop one") }),
      shellResource("two", { start: noting(directory, "start two"), stop: noting(directory, "stop two") }),
    ])
    runner.start(1, "1.1.1", inMilliseconds(5_000))
    expect(await outcome(1)).toEqual({ kind: "service-started", operation: 1, service: "ledger" })
    expect(note()).toEqual({ epoch: "1.1.1", phase: "running" })
    runner.stop(2)
    expect(await outcome(2)).toEqual({ kind: "service-stopped", operation: 2, service: "ledger" })
    expect(notes()).toEqual(["start one", "start two", "stop two", "stop one"])
    expect(note()).toBeUndefined()
  })

  it("[H7] is started, checked and stopped by programs that fail if they cannot print, although the disk is full", async () => {
    const talk = "set -e; echo working"
    const { runner, outcome, events, notes, printed } = serviceOf((directory) => {
      mkdirSync(join(directory, "output"))
      symlinkSync("/dev/full", join(directory, "output", `${ledger}~one.out`))
      const monitor = `${talk}; echo checked >> ${directory}/notes; test ! -e ${directory}/off || exit 7`
      const stop = `${talk}; touch ${directory}/off`
      return [shellResource("one", { start: talk, stop, monitor }, { monitorInterval: millis(20) })]
    })
    runner.start(1, "1", inMilliseconds(5_000))
    expect(await outcome(1)).toMatchObject({ kind: "service-started" })
    await eventually(() => notes().length > 2)
    runner.stop(2)
    expect(await outcome(2)).toMatchObject({ kind: "service-stopped" })
    expect(events.map(({ kind }) => kind)).toEqual(["service-started", "service-stopped"])
    expect(printed).toEqual(["one: (output will not be logged: ENOSPC: no space left on device, write)"])
  })

  it("[H7] takes an operator's word only for a failed stop without monitor, and until the next start", async () => {
    const broken = shellResource("one", { start: "exit 0", stop: "exit 5", monitor: "exit 0" })
    const { runner, outcome, note } = serviceOf(() => [{ ...broken, monitor: undefined }])
    const failed = { kind: "service-stop-failed", reason: "stop of one: exit status 5" }
    for (const first of [1, 4]) {
      runner.start(first, "1", inMilliseconds(20_000))
      await outcome(first)
      runner.confirmStopped()
      runner.stop(first + 1)
      expect(await outcome(first + 1)).toMatchObject(failed)
      runner.confirmStopped()
      runner.stop(first + 2)
      expect(await outcome(first + 2)).toMatchObject({ kind: "service-stopped" })
      expect(note()).toBeUndefined()
    }
    const monitored = serviceOf(() => [broken])
    for (const operation of [1, 2]) {
      monitored.runner.stop(operation)
      expect(await monitored.outcome(operation)).toMatchObject({ reason: "stop of one: exit status 5" })
      monitored.runner.confirmStopped()
    }
  })

  it("[DR2] stops what uses a replicated disk before the disk", async () => {
    const limits = { startTimeout: millis(100), stopTimeout: millis(100), monitorTimeout: millis(100) }
    const agent = { agent: replicatedDisk, parameters: { drbd_resource: "no-such-disk" } }
    const disk = { kind: "ocf", name: "disk", monitorInterval: millis(10_000), ...limits, ...agent } as const
    const mount = shellResource("mount", { start: "exit 0", stop: "exit 3" })
    const { runner, outcome } = serviceOf(() => [disk, mount], { replicas: true })
    runner.stop(1)
    const reason = expect.stringMatching(/^stop of mount: /)
    expect(await outcome(1)).toMatchObject({ kind: "service-stop-failed", reason })
  })

  it("[S10] restarts a resource with those after it, and leaves those before it alone", async () => {
    const { runner, outcome, notes, note } = serviceOf((directory) =>
      ["one", "two", "three"].map((name) =>
        shellResource(name, {
          start: noting(directory, `start ${name}`),
          stop: noting(directory, `stop ${name}`),
        }),
      ),
    )
    runner.start(1, "1.1.1", inMilliseconds(5_000))
    await outcome(1)
    runner.start(2, "1.1.1", inMilliseconds(5_000), "two")
    expect(await outcome(2)).toMatchObject({ kind: "service-started" })
    expect(notes().slice(3)).toEqual(["stop three", "stop two", "start two", "start three"])
    expect(note()).toEqual({ epoch: "1.1.1", phase: "running" })
  })

  it("[S10] [S34] keeps the earlier resources if one that failed cannot be stopped", async () => {
    const { runner, outcome, notes } = serviceOf((directory) => [
      shellResource("one", { start: "exit 0", stop: noting(directory, "stop one") }),
      shellResource("two", { start: "exit 0", stop: "exit 3" }),
    ])
    runner.start(1, "1", inMilliseconds(5_000))
    await outcome(1)
    runner.start(2, "1", inMilliseconds(5_000), "two")
    const reason = "not-stopped: stop of two: exit status 3; stop of two: exit status 3"
    expect(await outcome(2)).toMatchObject({ kind: "service-start-failed", reason })
    expect(notes()).toEqual([])
  })

  it("gives its programs their identity and rights in variables", async () => {
    const { runner, outcome, directory } = serviceOf((into) => [
      shellResource(
        "one",
        { start: `env | grep ^QUORUMBEAT_ | sort > ${into}/environment` },
        {
          environment: {
            QUORUMBEAT_EXTRA: "x",
            QUORUMBEAT_EPOCH: "9.9.9.9",
            QUORUMBEAT_LEASE_FILE: "/tmp/other",
          },
        },
      ),
    ])
    runner.start(1, "1.2.3", inMilliseconds(5_000))
    await outcome(1)
    const variables = readFileSync(join(directory, "environment"), "utf8").trim().split("\n")
    expect(variables.filter((each) => !each.startsWith("QUORUMBEAT_OPERATION="))).toEqual([
      "QUORUMBEAT_ACTION=start",
      "QUORUMBEAT_EPOCH=1.2.3",
      "QUORUMBEAT_EXTRA=x",
      `QUORUMBEAT_LEASE_FILE=${directory}/ledger.lease`,
      "QUORUMBEAT_RESOURCE=one",
      "QUORUMBEAT_SERVICE=ledger",
    ])
  })

  it("[S22] that another program starts is found, until it is stopped", async () => {
    const { runner, outcome, directory, events } = serviceOf((into) => [
      shellResource(
        "one",
        { start: `touch ${into}/up`, stop: `rm -f ${into}/up`, monitor: `test -e ${into}/up || exit 7` },
        { monitorInterval: millis(5) },
      ),
    ])
    const found = () => events.filter(({ kind }) => kind === "service-found").length
    expect(await runner.discover(false)).toMatchObject({ state: "stopped" })
    for (const times of [1, 2]) {
      writeFileSync(join(directory, "up"), "")
      const before = found()
      // Reported again, because the first report may have had no effect.
      await eventually(() => found() > before + 1 || undefined, 10_000)
      runner.stop(times)
      await outcome(times)
    }
    const before = found()
    runner.start(3, "1", inMilliseconds(5_000))
    await outcome(3)
    runner.stop(4)
    await outcome(4)
    expect(found()).toBe(before)
  })

  it("that fails to start stops the resources it had started", async () => {
    const { runner, outcome, notes, note } = serviceOf((directory) => [
      shellResource("one", { start: noting(directory, "start one"), stop: noting(directory, "stop one") }),
      shellResource("two", { start: "exit 3", stop: noting(directory, "stop two") }),
      shellResource("three", { start: noting(directory, "start three") }),
    ])
    runner.start(1, "1", inMilliseconds(5_000))
    expect(await outcome(1)).toMatchObject({
      kind: "service-start-failed",
      reason: "start of two: exit status 3",
    })
    expect(notes()).toEqual(["start one", "stop two", "stop one"])
    expect(note()).toBeUndefined()
  })

  it("[H7] whose program is missing on this node does not run here, before and after an attempt to start it", async () => {
    const missing = ["/no/such/program"]
    const { runner, outcome } = serviceOf(() => [
      shellResource("one", { start: "" }, { start: missing, stop: missing, monitor: missing }),
    ])
    expect(await runner.discover(false)).toMatchObject({ state: "stopped" })
    runner.start(1, "1", inMilliseconds(5_000))
    expect(await outcome(1)).toMatchObject({ reason: "start of one: /no/such/program cannot be run" })
  })

  it.each(["monitor", "stop"])(
    "[S23] is not started on a node that is missing its %s program",
    async (action) => {
      const { runner, outcome, notes } = serviceOf((directory) => [
        shellResource(
          "one",
          { start: noting(directory, "start one"), monitor: "exit 7" },
          { [action]: ["/no/such/program"] },
        ),
      ])
      expect(await runner.discover(false)).toMatchObject({ state: "stopped" })
      runner.start(1, "1", inMilliseconds(5_000))
      expect(await outcome(1)).toMatchObject({ obstacle: { cause: "no-program" } })
      expect(notes()).toEqual([])
    },
  )

  it("that fails to start and to stop reports that it may still run", async () => {
    const { runner, outcome } = serviceOf(() => [shellResource("one", { start: "exit 1", stop: "exit 2" })])
    runner.start(1, "1", inMilliseconds(5_000))
    expect(await outcome(1)).toMatchObject({
      kind: "service-start-failed",
      reason: "not-stopped: start of one: exit status 1; stop of one: exit status 2",
      mayStillRun: true,
    })
  })

  it("[H7] that does not start within its timeout is killed with all its processes, also those that ignore SIGTERM", async () => {
    const { runner, outcome, directory } = serviceOf((into) => [
      shellResource(
        "one",
        { start: `trap '' TERM; sleep 77.7 & echo $! > ${into}/child; wait; sleep 77.7` },
        // Enough for the shell to start its child on a busy machine.
        { startTimeout: millis(2_000) },
      ),
    ])
    runner.start(1, "1", inMilliseconds(5_000))
    expect(await outcome(1)).toMatchObject({
      kind: "service-start-failed",
      reason: "start of one: time limit exceeded",
    })
    expect(isAlive(Number(readFileSync(join(directory, "child"), "utf8")))).toBe(false)
  })

  it("[H6] is never started if the request comes too late", async () => {
    const { runner, outcome, notes } = serviceOf((directory) => [
      shellResource("one", { start: noting(directory, "start one") }),
    ])
    runner.start(1, "1", inMilliseconds(-1))
    expect(await outcome(1)).toMatchObject({
      kind: "service-start-failed",
      reason: "start of one: not begun: the right to start has expired",
    })
    expect(notes()).toEqual([])
  })

  it("continues to start while its lease is valid, even after the first deadline", async () => {
    const { runner, outcome, directory } = serviceOf(() => [
      shellResource("one", { start: "sleep 0.3" }),
      shellResource("two", { start: "exit 0" }),
    ])
    const leases = new LeaseFiles({ directory, services: [ledger], changed: () => undefined })
    leases.write(ledger, { epoch: "1", deadline: inMilliseconds(10_000) })
    await eventually(() => readLease(directory, ledger))
    runner.start(1, "1", inMilliseconds(200))
    expect(await outcome(1)).toMatchObject({ kind: "service-started" })
  })

  it("[H6] is not started by the lease of another activation", async () => {
    const { runner, outcome, directory } = serviceOf(() => [
      shellResource("one", { start: "sleep 0.3" }),
      shellResource("two", { start: "exit 0" }),
    ])
    const leases = new LeaseFiles({ directory, services: [ledger], changed: () => undefined })
    leases.write(ledger, { epoch: "2", deadline: inMilliseconds(10_000) })
    await eventually(() => readLease(directory, ledger))
    runner.start(1, "1", inMilliseconds(200))
    expect(await outcome(1)).toMatchObject({ kind: "service-start-failed" })
  })

  it("lets a stop overtake a running start and a waiting one", async () => {
    const { runner, outcome, notes } = serviceOf((directory) => [
      shellResource("one", { start: "sleep 77.7", stop: noting(directory, "stop one") }),
    ])
    const began = monotonicNow()
    runner.start(1, "1", inMilliseconds(60_000))
    runner.start(2, "2", inMilliseconds(60_000))
    await eventually(() => readActivation(runner.directory, ledger))
    runner.stop(3)
    expect(await outcome(1)).toMatchObject({
      kind: "service-start-failed",
      reason: "start of one: cancelled",
    })
    expect(await outcome(2)).toMatchObject({ kind: "service-start-failed", reason: "cancelled by a stop" })
    expect(await outcome(3)).toMatchObject({ kind: "service-stopped" })
    expect(notes()).toEqual(["stop one"])
    expect(elapsed(began, monotonicNow())).toBeLessThan(4_000)
  })

  it("[S17] is reported as failed at each check that does not find it, until it is stopped", async () => {
    const { runner, outcome, events, directory } = serviceOf((into) => [
      shellResource(
        "one",
        { start: "exit 0", monitor: `test ! -e ${into}/dead || exit 7` },
        {
          monitorInterval: millis(10),
        },
      ),
      shellResource("two", { start: "exit 0" }, { monitorInterval: millis(10) }),
    ])
    runner.start(1, "1", inMilliseconds(5_000))
    await outcome(1)
    writeFileSync(join(directory, "dead"), "")
    const reported = () => events.filter((event) => event.kind === "service-died")
    await eventually(() => reported().length >= 3)
    runner.stop(2)
    await outcome(2)
    expect(new Set(reported().map((event) => JSON.stringify(event)))).toEqual(
      new Set([
        JSON.stringify({
          kind: "service-died",
          service: "ledger",
          resource: "one",
          reason: "one: not running",
        }),
      ]),
    )
  })

  it("is reported as failed if its monitor hangs", async () => {
    const { runner, outcome, events } = serviceOf((into) => [
      shellResource(
        "one",
        { start: "exit 0", monitor: `mkdir ${into}/checked || sleep 77.7` },
        {
          monitorInterval: millis(10),
          monitorTimeout: millis(500),
        },
      ),
    ])
    runner.start(1, "1", inMilliseconds(5_000))
    await outcome(1)
    const died = await eventually(() => events.find((event) => event.kind === "service-died"))
    expect(died).toMatchObject({ reason: "one: monitor: time limit exceeded" })
  })

  it("[H7] logs the output of its programs", async () => {
    const { runner, outcome, printed } = serviceOf(() => [
      shellResource("one", { start: "echo hello; echo trouble >&2" }),
    ])
    runner.start(1, "1", inMilliseconds(5_000))
    await outcome(1)
    await eventually(() => printed.length === 2)
    expect(printed).toEqual(["one: hello", "one: trouble"])
  })

  it("may leave a process that keeps printing, and does not wait for it", async () => {
    const { runner, outcome, directory } = serviceOf((into) => [
      shellResource("one", {
        start: `(while sleep 0.01; do echo beat; done) & echo $! > ${into}/daemon`,
        stop: `kill $(cat ${into}/daemon)`,
      }),
    ])
    runner.start(1, "1", inMilliseconds(5_000))
    expect(await outcome(1)).toMatchObject({ kind: "service-started" })
    const daemon = Number(readFileSync(join(directory, "daemon"), "utf8"))
    expect(isAlive(daemon)).toBe(true)
    runner.stop(2)
    await outcome(2)
    await eventually(() => !isAlive(daemon))
  })

  it("[H3] stops when the agent has exited, unless it is known to be stopped", async () => {
    const { runner, outcome, notes } = serviceOf((directory) => [
      shellResource("one", { start: "exit 0", stop: noting(directory, "stop one") }),
    ])
    runner.start(1, "1", inMilliseconds(5_000))
    await outcome(1)
    await runner.shutDown()
    expect(notes()).toEqual(["stop one"])
  })
})

describe("what a new control process finds", () => {
  it("running, with the epoch noted at its start", async () => {
    const { runner, directory } = serviceOf(() => [
      shellResource("one", { start: "exit 0", monitor: "exit 0" }),
    ])
    writeActivation(directory, ledger, { epoch: "4.5.6", phase: "running" })
    expect(await runner.discover(false)).toEqual({
      service: "ledger",
      state: "running",
      epoch: "4.5.6",
      reason: undefined,
    })
  })

  it("stopped, and forgets the epoch", async () => {
    const { runner, note, directory } = serviceOf(() => [
      shellResource("one", { start: "exit 0", monitor: "exit 7" }),
    ])
    writeActivation(directory, ledger, { epoch: "4.5.6", phase: "running" })
    expect(await runner.discover(false)).toMatchObject({ state: "stopped", epoch: undefined })
    expect(note()).toBeUndefined()
  })

  it("unknown, if its resources disagree or a check fails", async () => {
    const { runner } = serviceOf(() => [
      shellResource("one", { start: "exit 0", monitor: "exit 0" }),
      shellResource("two", { start: "exit 0", monitor: "exit 7" }),
      shellResource("three", { start: "exit 0", monitor: "exit 1" }),
    ])
    expect(await runner.discover(false)).toMatchObject({
      state: "unknown",
      reason: "one: running; two: stopped; three: monitor: exit status 1",
    })
  })

  it.each(["starting", "stopping"] as const)(
    "%s when the last one was killed: finishes by stopping",
    async (phase) => {
      const { runner, notes, directory } = serviceOf((into) => [
        shellResource("one", { start: "exit 0", stop: noting(into, "stop one"), monitor: "exit 7" }),
      ])
      writeActivation(directory, ledger, { epoch: "4", phase })
      expect(await runner.discover(false)).toMatchObject({ state: "stopped" })
      expect(notes()).toEqual(["stop one"])
    },
  )
})

describe("an operation of a service that does not finish", () => {
  it("[H6] [S12] prevents the report that the service has stopped; the next stop runs after it has finished", async () => {
    const { runner, outcome, notes, directory } = serviceOf((into) => [
      shellResource("one", { start: "exit 0", stop: noting(into, "stop one") }),
    ])
    const operations = operationsDirectory(directory)
    mkdirSync(operations)
    const record = { id: "left", service: ledger, resource: "one", action: "start", boot: bootId() }
    writeFileSync(recordPath(operations, "left"), JSON.stringify(record))
    // Its child has only created this file and may continue at any time.
    writeFileSync(pidPath(operations, "left"), "")
    runner.stop(1)
    expect(await outcome(1)).toMatchObject({
      kind: "service-stop-failed",
      reason: "a start of one did not finish in time",
    })
    const gone = "99999999 (sh) S 1 99999999 99999999 0 -1 4 1 2 3 4 5 6 7 8 20 0 1 0 1 rest\n"
    writeFileSync(pidPath(operations, "left"), gone)
    runner.stop(2)
    expect(await outcome(2)).toMatchObject({ kind: "service-stop-failed" })
    runner.stop(3)
    expect(await outcome(3)).toMatchObject({ kind: "service-stopped" })
    expect(notes()).toEqual(["stop one", "stop one", "stop one"])
    expect(readdirSync(operations)).toEqual([])
  })
})

const noting = (directory: string, text: string): string => `echo ${text} >> ${directory}/notes`

function isAlive(pid: number): boolean {
  try {
    return !/^\d+ \(.*\) [ZX] /.test(readFileSync(`/proc/${pid}/stat`, "utf8"))
  } catch {
    return false
  }
}
