import { spawn } from "node:child_process"
import { once } from "node:events"
import { readdirSync } from "node:fs"
import { expect, it, onTestFinished } from "vitest"
import { loadNative } from "../../../../node-agent/host/kernel/native.ts"
import { Orphans } from "../../../../node-agent/host/kernel/orphans.ts"
import { readStat } from "../../../../node-agent/host/programs/processes.ts"
import { eventually } from "../../control/fixtures.ts"

const setChildSubreaper = 36

/** The kernel gives this process the orphans of its descendants, as if it were the first one of a container. */
async function orphans(): Promise<Orphans> {
  const native = await loadNative()
  if (native.kind === "error") throw new Error(native.error)
  const prctl = native.value.declare("prctl", "int", ["int", "size"])
  prctl(setChildSubreaper, 1)
  onTestFinished(() => void prctl(setChildSubreaper, 0))
  return new Orphans(native.value)
}

/** Processes of a group that have ended and were not collected. */
function zombiesOf(group: number): readonly number[] {
  const all = readdirSync("/proc").filter((name) => /^\d+$/.test(name))
  return all.map(Number).filter((pid) => {
    const stat = readStat(pid)
    return stat?.group === group && !stat.alive
  })
}

it("[H19] reaps processes whose parent has exited, and no process that Node has started", async () => {
  const collector = await orphans()
  const parent = spawn("sh", ["-c", "sleep 0.05 & sleep 0.05 & exit 3"], { detached: true })
  const group = parent.pid ?? 0
  collector.own = group
  const [status] = await once(parent, "exit")
  expect(status).toBe(3)
  expect(await eventually(() => zombiesOf(group).length === 2)).toBe(true)
  collector.collect()
  expect(zombiesOf(group)).toEqual([])
})

it("[H19] leaves the exit status of its own process to Node, whenever it polls", async () => {
  const collector = await orphans()
  const own = spawn("sh", ["-c", "exit 3"], { detached: true })
  collector.own = own.pid
  const ended = once(own, "exit")
  // Node cannot collect it yet, because this turn does not end before.
  while (readStat(own.pid ?? 0)?.alive === true) collector.collect()
  collector.collect()
  expect(await ended).toEqual([3, null])
})
