import { mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it, onTestFinished } from "vitest"
import { createOcf } from "../../../../node-agent/resources/ocf/agent.ts"
import { neverStarted } from "../../../../node-agent/resources/resource.ts"
import { millis, serviceName } from "../../../../protocol/units.ts"
import { inMilliseconds, temporaryDirectory } from "../../host/fixtures.ts"

describe("[H7] an OCF agent", () => {
  it("is probed with interval 0 until it was started, and again after its stop", async () => {
    const { resource, intervals } = agent({ start: 0, stop: 0, monitor: 0 })
    await resource.start("1", soon()).failure
    await resource.monitor("1").finding
    await resource.stop("1").failure
    await resource.monitor("1").finding
    expect(intervals()).toEqual(["start 0", "monitor 60000", "stop 0", "monitor 0"])
    const first = agent({ start: 0, stop: 0, monitor: 7 })
    expect(await first.resource.monitor(neverStarted).finding).toEqual({ kind: "stopped" })
    expect(first.intervals()).toEqual(["monitor 0"])
  })

  it.each([
    ["not installed", { start: 5, stop: 5, monitor: 5 }],
    ["not configured", { start: 6, stop: 6, monitor: 6 }],
    ["not installed, which its probe does not say", { start: 5, stop: 5, monitor: 7 }],
    ["missing itself", undefined],
  ])("that is %s does not run, before and after an attempt to start it", async (_what, answers) => {
    const { resource } = agent(answers)
    expect(await resource.monitor(neverStarted).finding).toEqual({ kind: "stopped" })
    expect(await resource.stop(neverStarted).failure).toBeUndefined()
    expect(await resource.start("1", soon()).failure).toBeDefined()
    expect(await resource.stop("1").failure).toBeUndefined()
  })

  it("whose program is gone after a start may still run", async () => {
    const { resource, answer } = agent({ start: 0, stop: 5, monitor: 5 })
    const notInstalled = "exit status 5, not installed"
    expect(await resource.monitor(neverStarted).finding).toEqual({ kind: "stopped" })
    expect(await resource.start("1", soon()).failure).toBeUndefined()
    expect(await resource.monitor("1").finding).toEqual({
      kind: "failed",
      reason: `monitor: ${notInstalled}`,
    })
    expect(await resource.stop("1").failure).toBe(notInstalled)
    // A start that finds no program does not change what the first one started.
    answer({ start: 5, stop: 5, monitor: 5 })
    expect(await resource.start("2", soon()).failure).toBe(notInstalled)
    expect(await resource.stop("2").failure).toBe(notInstalled)
  })

  it("whose start is recorded by an earlier control process may still run", async () => {
    const { resource, intervals } = agent({ start: 0, stop: 5, monitor: 5 })
    expect(await resource.monitor("1").finding).toMatchObject({ kind: "failed" })
    expect(await resource.stop("1").failure).toBe("exit status 5, not installed")
    expect(intervals()).toEqual(["monitor 60000", "stop 0"])
  })
})

const soon = () => inMilliseconds(5_000)

interface Answers {
  readonly start: number
  readonly stop: number
  readonly monitor: number
}

/** An agent with these exit statuses, or none. Notes each action with its interval. */
function agent(answers: Answers | undefined) {
  const root = temporaryDirectory()
  const folder = join(root, "resource.d", "test")
  mkdirSync(folder, { recursive: true })
  const notes = join(root, "notes")
  const answer = ({ start, stop, monitor }: Answers): void => {
    const script = `#!/bin/sh
[ "$1" = meta-data ] && echo '<a><action name="start" timeout="1s"/></a>' && exit 0
echo "$1 $OCF_RESKEY_CRM_meta_interval" >> ${notes}
case $1 in start) exit ${start} ;; stop) exit ${stop} ;; *) exit ${monitor} ;; esac\n`
    writeFileSync(join(folder, "Agent"), script, { mode: 0o755 })
  }
  if (answers !== undefined) answer(answers)
  const limit = millis(5_000)
  const limits = { startTimeout: limit, stopTimeout: limit, monitorTimeout: limit }
  const resource = createOcf(
    {
      kind: "ocf",
      name: "db",
      agent: "ocf:test:Agent",
      parameters: {},
      ...limits,
      monitorInterval: millis(60_000),
    },
    { service: serviceName("db"), runtimeDirectory: root, environment: {}, printed: () => undefined },
    root,
  )
  onTestFinished(() => resource.close())
  return { resource, answer, intervals: () => readFileSync(notes, "utf8").trim().split("\n") }
}
