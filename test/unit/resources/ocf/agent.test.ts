import { mkdirSync, readFileSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import { describe, expect, it } from "vitest"
import { OcfAgent } from "../../../../node-agent/resources/ocf/agent.ts"
import { failureOf, neverStarted } from "../../../../node-agent/resources/resource.ts"
import { millis } from "../../../../protocol/units.ts"
import { contextOf, rightOf, signal } from "../../../support/driver-context.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"

describe("[H7] an OCF agent", () => {
  it("is probed with interval 0 until it was started, and again after its stop", async () => {
    const { resource, intervals } = agent({ start: 0, stop: 0, monitor: 0 })
    await failureOf(resource.start(rightOf("1"), signal))
    await resource.monitor("1")
    await failureOf(resource.stop("1"))
    await resource.monitor("1")
    expect(intervals()).toEqual(["start 0", "monitor 60000", "stop 0", "monitor 0"])
    const first = agent({ start: 0, stop: 0, monitor: 7 })
    expect(await first.resource.monitor(neverStarted)).toEqual({ kind: "stopped" })
    expect(first.intervals()).toEqual(["monitor 0"])
  })

  it.each([
    ["not installed", { start: 5, stop: 5, monitor: 5 }],
    ["not configured", { start: 6, stop: 6, monitor: 6 }],
    ["not installed, which its probe does not say", { start: 5, stop: 5, monitor: 7 }],
    ["missing itself", undefined],
  ])("that is %s does not run, before and after an attempt to start it", async (_what, answers) => {
    const { resource } = agent(answers)
    expect(await resource.monitor(neverStarted)).toEqual({ kind: "stopped" })
    expect(await failureOf(resource.stop(neverStarted))).toBeUndefined()
    expect(await failureOf(resource.start(rightOf("1"), signal))).toBeDefined()
    expect(await failureOf(resource.stop("1"))).toBeUndefined()
  })

  it("that is degraded has started and runs, but has not stopped", async () => {
    const { resource } = agent({ start: 190, stop: 190, monitor: 190 })
    await resource.start(rightOf("1"), signal)
    expect(await resource.monitor("1")).toEqual({ kind: "running" })
    expect(await failureOf(resource.stop("1"))).toBe("exit status 190, degraded")
  })

  it("whose program is gone after a start may still run", async () => {
    const { resource, answer } = agent({ start: 0, stop: 5, monitor: 5 })
    const notInstalled = "exit status 5, not installed"
    expect(await resource.monitor(neverStarted)).toEqual({ kind: "stopped" })
    expect(await failureOf(resource.start(rightOf("1"), signal))).toBeUndefined()
    expect(await resource.monitor("1")).toEqual({
      kind: "failed",
      reason: `monitor: ${notInstalled}`,
    })
    expect(await failureOf(resource.stop("1"))).toBe(notInstalled)
    // A start that finds no program does not change what the first one started.
    answer({ start: 5, stop: 5, monitor: 5 })
    expect(await failureOf(resource.start(rightOf("2"), signal))).toBe(notInstalled)
    expect(await failureOf(resource.stop("2"))).toBe(notInstalled)
  })

  it("whose start is recorded by an earlier control process may still run", async () => {
    const { resource, intervals } = agent({ start: 0, stop: 5, monitor: 5 })
    expect(await resource.monitor("1")).toMatchObject({ kind: "failed" })
    expect(await failureOf(resource.stop("1"))).toBe("exit status 5, not installed")
    expect(intervals()).toEqual(["monitor 60000", "stop 0"])
  })
})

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
  const resource = new OcfAgent(
    {
      kind: "ocf",
      name: "db",
      agent: "ocf:test:Agent",
      parameters: {},
      ...limits,
      monitorInterval: millis(60_000),
    },
    contextOf(root),
    root,
  )
  return { resource, answer, intervals: () => readFileSync(notes, "utf8").trim().split("\n") }
}
