/** SPEC S10, S23: what checks of running resources lead to, and what prevents a node from starting a service. */
import {
  appendFileSync,
  chmodSync,
  existsSync,
  mkdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "vitest"
import type { ControlEvent } from "../../../../node-agent/control/messages.ts"
import type { CommandResource } from "../../../../node-agent/resources/command/description.ts"
import { failureOf } from "../../../../node-agent/resources/resource.ts"
import { SystemdResource } from "../../../../node-agent/resources/systemd/driver.ts"
import { millis } from "../../../../protocol/units.ts"
import { contextOf, rightOf, signal } from "../../../support/driver-context.ts"
import { eventually, inMilliseconds, serviceOf, shellResource, temporaryDirectory } from "../fixtures.ts"

/** A running service whose monitor exits with the status in the file `status`, and counts its runs. */
async function running(limits: Partial<CommandResource> = {}) {
  const { runner, events, outcome, directory, printed } = serviceOf((into) => [
    shellResource(
      "one",
      {
        start: "exit 0",
        stop: `echo 7 > ${into}/status`,
        monitor: `echo x >> ${into}/runs; exit $(cat ${into}/status)`,
      },
      { monitorInterval: millis(20), ...limits },
    ),
  ])
  const answer = (status: number): void => writeFileSync(join(directory, "status"), String(status))
  answer(0)
  runner.start(1, "1", inMilliseconds(5_000))
  await outcome(1)
  const runs = () =>
    existsSync(join(directory, "runs")) ? readFileSync(join(directory, "runs"), "utf8").length / 2 : 0
  const moreRuns = async (count: number): Promise<void> => {
    const before = runs()
    await eventually(() => runs() >= before + count)
  }
  const died = () => events.filter(({ kind }) => kind === "service-died")
  return { runner, answer, moreRuns, died, printed: () => printed }
}

describe("[S10] checks of a running resource", () => {
  it("have no consequence if one of them fails", async () => {
    const { runner, answer, moreRuns, died, printed } = await running({ monitorFailures: 1_000 })
    answer(1)
    await moreRuns(3)
    answer(0)
    await moreRuns(3)
    expect(died()).toEqual([])
    expect(printed()[0]).toBe(
      "one: monitor: exit status 1; it is treated as failed after 1000 failed checks in a row",
    )
    await runner.shutDown()
  })

  it("report a failure after two failed checks in a row, and keep reporting it", async () => {
    const { runner, answer, died, printed } = await running()
    answer(1)
    await eventually(() => died().length > 1)
    expect(died()[0]).toMatchObject({ resource: "one", reason: "one: monitor: exit status 1" })
    expect(printed()[0]).toContain("after 2 failed checks")
    await runner.shutDown()
  })

  it("report immediately that it does not run", async () => {
    const { runner, answer, died, printed } = await running({ monitorFailures: 1_000 })
    answer(7)
    await eventually(() => died().length > 0)
    expect(died()[0]).toMatchObject({ reason: "one: not running", obstacle: undefined })
    expect(printed()).toEqual([])
    await runner.shutDown()
  })
})

describe("[S23] an obstacle", () => {
  const looked = (events: readonly ControlEvent[]) =>
    events.flatMap((event) => (event.kind === "service-looked-at" ? [event.obstacle?.cause ?? "none"] : []))

  /** A service with a program that can be installed and removed. */
  function withProgram(before: readonly CommandResource[] = []) {
    const program = join(temporaryDirectory(), "daemon")
    const install = (): void => {
      writeFileSync(program, "#!/bin/sh\nexit 0\n")
      chmodSync(program, 0o755)
    }
    const line = [program]
    const stage = serviceOf(() => [
      ...before,
      shellResource("daemon", { start: "" }, { start: line, stop: line, monitor: line }),
    ])
    return { ...stage, install }
  }

  it("is a program that is missing, until it is installed", async () => {
    const { runner, outcome, events, install } = withProgram()
    expect(await runner.discover(false)).toMatchObject({ state: "stopped" })
    runner.start(1, "1", inMilliseconds(5_000))
    expect(await outcome(1)).toMatchObject({
      kind: "service-start-failed",
      obstacle: { cause: "no-program" },
    })
    runner.look()
    await eventually(() => looked(events).length === 1)
    install()
    runner.look()
    await eventually(() => looked(events).length === 2)
    expect(looked(events)).toEqual(["no-program", "none"])
    await runner.shutDown()
  })

  it("is not a missing program that may be on a disk which an earlier resource mounts", async () => {
    const { runner, outcome, events } = withProgram([shellResource("disk", { start: "exit 0" })])
    runner.start(1, "1", inMilliseconds(5_000))
    expect(await outcome(1)).toMatchObject({ kind: "service-start-failed", obstacle: undefined })
    runner.look()
    await eventually(() => looked(events).length === 1)
    expect(looked(events)).toEqual(["none"])
    await runner.shutDown()
  })

  it("is not a program that fails", async () => {
    const { runner, outcome } = serviceOf(() => [shellResource("one", { start: "exit 1" })])
    runner.start(1, "1", inMilliseconds(5_000))
    expect(await outcome(1)).toMatchObject({ kind: "service-start-failed", obstacle: undefined })
    await runner.shutDown()
  })

  it("is a right that has expired before the start began", async () => {
    const { runner, outcome } = serviceOf(() => [shellResource("one", { start: "exit 0" })])
    runner.start(1, "1", inMilliseconds(-1))
    expect(await outcome(1)).toMatchObject({ obstacle: { cause: "right-ended" } })
    await runner.shutDown()
  })

  it("[S31] may be a monitor that keeps failing while the service is stopped", async () => {
    const { runner, directory } = serviceOf((directory) => {
      const monitor = `[ -e ${directory}/broken ] && exit 1; exit 7`
      return [shellResource("one", { start: "exit 0", monitor }, { monitorInterval: millis(20) })]
    })
    await runner.discover(false)
    expect(runner.expected).toBeUndefined()
    // A look repeats the precheck without waiting for its interval.
    const expected = () => {
      runner.look()
      return runner.expected
    }
    writeFileSync(join(directory, "broken"), "")
    expect(await eventually(expected)).toMatchObject({
      isUncertain: true,
      detail: expect.stringContaining("the monitor of one fails"),
    })
    rmSync(join(directory, "broken"))
    await eventually(() => expected() === undefined)
  })

  it("is a runtime directory that cannot be written", async () => {
    const { runner, outcome, events, directory } = serviceOf(() => [
      shellResource("one", { start: "exit 0" }),
    ])
    const blocked = join(directory, "ledger.epoch.new")
    mkdirSync(blocked)
    runner.start(1, "1", inMilliseconds(5_000))
    expect(await outcome(1)).toMatchObject({ obstacle: { cause: "cannot-write" } })
    rmSync(blocked, { recursive: true })
    runner.look()
    await eventually(() => looked(events).length === 1)
    expect(looked(events)).toEqual(["none"])
    await runner.shutDown()
  })
})

describe("[H7] a unit while systemd executes itself again", () => {
  /** `systemctl` answers each call of `show` with the next state. A start fails, as it does without a connection. */
  function unit(...states: readonly string[]) {
    const directory = temporaryDirectory()
    const systemctl = join(directory, "systemctl")
    for (const state of states) appendFileSync(join(directory, "states"), `ActiveState=${state}\n`)
    const next = `head -1 ${directory}/states; [ $(wc -l < ${directory}/states) -gt 1 ] && sed -i 1d ${directory}/states`
    writeFileSync(systemctl, `#!/bin/sh\ncase $1 in show) ${next}; exit 0 ;; *) exit 1 ;; esac\n`, {
      mode: 0o755,
    })
    const limit = millis(5_000)
    const limits = { startTimeout: limit, stopTimeout: limit, monitorTimeout: limit, monitorInterval: limit }
    return new SystemdResource(
      { kind: "systemd", name: "db", unit: "db.service", ...limits },
      contextOf(directory),
      { systemctl, controlGroups: join(directory, "cgroup") },
    )
  }

  it.each([
    ["goes on to start", ["activating", "activating", "active"], undefined],
    ["does not start", ["activating", "failed"], "systemctl: exit status 1"],
    ["was not started at all", ["inactive"], "systemctl: exit status 1"],
  ])("%s", async (_what, states, expected) => {
    const resource = unit(...states)
    expect(await failureOf(resource.start(rightOf("1"), signal))).toBe(expected)
  })
})
