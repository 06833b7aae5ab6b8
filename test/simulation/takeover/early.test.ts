/** The assignment is ordered while the old lease runs out, and whatever happens until it has. */
import { afterEach, expect, test } from "vitest"
import { localTime, trueTime } from "../../../node-agent/simulation/machine.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import { instant, millis, nodeId, serviceName } from "../../../protocol/units.ts"
import { type Plain, service } from "../../support/config-builder.ts"
import { configOf, ipService, type LayoutName } from "../../support/layouts.ts"
import { editFiles, withService } from "../configuration/edited-files.ts"
import type { World } from "../world/world.ts"
import { formed, gated, longLease } from "./early-schedules.ts"

let world: World

afterEach(() => {
  expect(world.violations).toEqual([])
  expect(world.log.filter(({ level, event }) => level === "error" && event.startsWith("dual"))).toEqual([])
})

const recordOn = (id: number) => world.core(id).ordered.services.find(({ service }) => service === "web")
const statusOn = (id: number) => statusOf(world.core(id), localTime(world.host(id), world.now)).services[0]
const activateAt = (id: number) => trueTime(world.host(id), world.core(id).view?.activateAt ?? instant(0))
const startsSince = (time: number) =>
  world.log.filter(({ event, at }) => event === "service-starting" && at >= time)

function cutOff(id: number): void {
  for (const other of world.hosts.keys()) if (other !== id) world.cut(id, other)
}

/** Node 1 is cut off and still serves, and node `to` has been assigned the service. Returns the time. */
function assignedEarly(layout: LayoutName = "1x3", config: Plain = gated, to = 2): number {
  world = formed(configOf(layout, config))
  cutOff(1)
  expect(world.runUntil(() => recordOn(to)?.assignment?.owner === to, 1_000)).toBe(true)
  world.run(10)
  expect(world.active("web")).toEqual([1])
  return world.now
}

test.each<[LayoutName, number]>([
  ["1x3", 2],
  ["1x3", 3],
  ["2x3", 3],
])("[S33] %s: node %i starts at its own activateAt, whether or not it coordinates", (layout, to) => {
  const nodes = ["n1", `n${to}`, ...(layout === "2x3" ? ["n4"] : [])]
  const since = assignedEarly(
    layout,
    { timings: longLease, service: [service("web", { ...ipService, nodes })] },
    to,
  )
  expect(world.host(to).leases.size).toBe(0)
  expect(recordOn(2)?.unstopped).toEqual([1])
  world.run(5_000)
  expect(startsSince(since).map(({ node }) => node)).toEqual([to])
  // Simulated timers fire 0.2 ms late.
  expect(startsSince(since)[0]?.at).toBeCloseTo(activateAt(to) + 0.2, 1)
  expect(recordOn(2)?.unstopped).toEqual([to])
  expect(recordOn(2)?.assignment).not.toHaveProperty("unfenced")
})

test("[S33] until then the status says what the service waits for", () => {
  assignedEarly()
  const waiting = { state: "stopped", reason_code: "awaiting-lease-expiry", reason_nodes: ["n2"] }
  expect([statusOn(2), statusOn(3)]).toMatchObject([waiting, waiting])
  world.run(5_000)
  expect(statusOn(3)).toMatchObject({ state: "running", owner: "n2", reason: undefined })
})

test("[S33] [S7] the old owner returns with a live right, and stops before the next start", () => {
  const since = assignedEarly()
  const before = world.epochOf(1, "web")
  const expiry = activateAt(2)
  world.heal()
  expect(world.runUntil(() => world.core(1).view?.members.length === 3, 2_000)).toBe(true)
  expect(world.now).toBeLessThan(expiry)
  world.run(5_000)
  expect(startsSince(since).map(({ node }) => node)).toEqual([1])
  expect(world.epochOf(1, "web")).not.toBe(before)
  expect(world.log.filter(({ event }) => event === "dual-active")).toEqual([])
})

test("[S33] the old owner returns while the new one is cut off, which may still start", () => {
  assignedEarly()
  world.run(1_500)
  world.heal()
  cutOff(2)
  world.run(10_000)
  expect(world.active("web")).toEqual([1])
})

test("[S33] [VL6] a next membership that needs the witness still has the old owner to fence", () => {
  const since = assignedEarly("1x4")
  const expiry = activateAt(2)
  world.kill(2)
  expect(world.runUntil(() => world.core(3).view?.members.length === 2, 1_000)).toBe(true)
  world.run(1_000)
  expect(recordOn(3)?.unstopped).toEqual([1])
  world.run(10_000)
  expect(startsSince(since).map(({ node }) => node)).toEqual([3])
  expect(startsSince(since)[0]?.at).toBeGreaterThan(expiry)
})

test("[S33] [S27] a margin from a file that is edited before the start applies to the old owner", () => {
  const since = assignedEarly()
  const margin = millis(5_000)
  const file = withService(world.config, { proof: { kind: "self-lease", margin } })
  // Node 2 does not start, and passes the state on to node 3.
  world.command(2, { kind: "maintenance-on", service: serviceName("web") })
  world.run(100)
  editFiles(world, file, 3)
  world.run(10_000)
  editFiles(world, file, 2)
  expect(world.runUntil(() => world.core(2).view?.members.length === 2, 10_000)).toBe(true)
  world.run(100)
  world.command(2, { kind: "maintenance-off", service: serviceName("web") })
  expect(recordOn(2)?.unstopped).toEqual([1])
  world.run(10_000)
  expect(startsSince(since)).toHaveLength(1)
  expect(startsSince(since)[0]?.at).toBeGreaterThan(activateAt(2) + margin)
})

test("[S33] a new owner that leaves before the start hands the service on", () => {
  assignedEarly("1x4")
  world.event(nodeId(2), { kind: "stop-requested" })
  world.run(15_000)
  expect(world.active("web")).toEqual([3])
})

test("[S33] [S28] a service that starts after another one is not assigned early", () => {
  const late = { resource: [{ kind: "ip", name: "address", address: "10.0.0.101/24" }], after: ["web"] }
  assignedEarly("1x3", { timings: longLease, service: [service("web", ipService), service("late", late)] })
  expect(world.core(2).ordered.services.find(({ service }) => service === "late")?.assignment?.owner).toBe(1)
  world.run(5_000)
  expect(world.active("late")).toEqual([2])
})
