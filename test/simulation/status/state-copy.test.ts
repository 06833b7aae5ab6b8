/**
 * The status that the control process builds from its copy of the state, compared with one built from the live
 * state. The real reporter and builder run beside each simulated agent.
 */
import { expect, onTestFinished, test } from "vitest"
import type { StateReport, StatusReport } from "../../../node-agent/control/messages.ts"
import { StatusBuilder } from "../../../node-agent/control/status/builder.ts"
import { StatusReporter } from "../../../node-agent/control/status/reporter.ts"
import { unprovedStops } from "../../../node-agent/control/status/unproved-stops.ts"
import type { NodeState } from "../../../node-agent/core/state.ts"
import type { NodeEffect } from "../../../node-agent/core/step/effects.ts"
import { createRandom } from "../../../node-agent/core/step/random.ts"
import { type Host, localTime } from "../../../node-agent/simulation/machine.ts"
import type { Cause } from "../../../node-agent/simulation/simulator.ts"
import type { HostStatus } from "../../../node-agent/status/report/host-status.ts"
import { type NodeStatus, statusOf } from "../../../node-agent/status/report/status.ts"
import { after, type Instant, instant, millis } from "../../../protocol/units.ts"
import { oneSite, service } from "../../support/config-builder.ts"
import { configOf, type LayoutName, selfLease } from "../../support/layouts.ts"
import { isLongRun } from "../../support/long-run.ts"
import { Faults } from "../faults/faults.ts"
import { runSeed } from "../faults/run.ts"
import { harshFaults } from "../faults/tables.ts"
import { World } from "../world/world.ts"

/** Both processes of one agent, as far as the status goes. */
class Processes {
  readonly reporter: StatusReporter
  readonly control = { starts: 1, reportState: (report: () => StateReport) => this.#take(report) }
  keepsUp = true
  shown: StatusReport | undefined
  reports = 0
  skipped = 0
  lastSize = 0
  #builder = new StatusBuilder()
  #nextBeat = instant(0)
  readonly #node: NodeState

  constructor(node: NodeState) {
    this.#node = node
    const host = () => ({}) as HostStatus
    const reported = () => undefined
    this.reporter = new StatusReporter({ node, control: this.control, host, hasMetrics: false, reported })
  }

  restartControl(): void {
    this.control.starts += 1
    this.#builder = new StatusBuilder()
  }

  stepped(effects: readonly NodeEffect[], now: Instant): void {
    const { reporter } = this
    reporter.noteEffects(effects, now)
    if (reporter.due !== undefined && reporter.due <= now) reporter.report(now)
    if (now < this.#nextBeat) return
    this.#nextBeat = after(now, millis(1_000))
    if (reporter.beat(now) === "reported") return
    this.skipped += 1
    expectSame(withoutMeasurements(this.shown?.status), withoutMeasurements(statusOf(this.#node, now)))
  }

  #take(build: () => StateReport): boolean {
    if (!this.keepsUp) return false
    const report = build()
    this.shown = this.#builder.statusAfter(JSON.parse(JSON.stringify(report)))
    this.reports += 1
    this.lastSize = report.changes.length
    const live = JSON.stringify([statusOf(this.#node, report.now), unprovedStops(this.#node)])
    expectSame(JSON.stringify([this.shown.status, this.shown.unprovedStops()]), live)
    return true
  }
}

function withoutMeasurements(status: NodeStatus | undefined): string {
  const measurement = /^(ring_lease|remaining|heard|rtt|jitter|lateness|last_reply)_ms$|_percent$|_us$/
  return JSON.stringify(status, (key, value) => (measurement.test(key) ? undefined : value))
}

/** Parses the texts only to show a difference. */
function expectSame(shown: string, live: string): void {
  if (shown !== live) expect(JSON.parse(shown)).toEqual(JSON.parse(live))
}

/** Adds the processes to every agent that is simulated during the current test. */
function withProcesses() {
  const agents = new Map<NodeState, Processes>()
  const prototype = World.prototype as unknown as { stepped: Stepped }
  const { stepped } = prototype
  onTestFinished(() => {
    prototype.stepped = stepped
  })
  prototype.stepped = function (host, effects, cause) {
    const { node } = host
    if (node !== undefined) {
      const agent = agents.get(node) ?? new Processes(node)
      agents.set(node, agent)
      agent.stepped(effects, localTime(host, this.now))
    }
    stepped.call(this, host, effects, cause)
  }
  const total = (count: "reports" | "skipped"): number =>
    [...agents.values()].reduce((sum, agent) => sum + agent[count], 0)
  return { agents, total }
}

type Stepped = (this: World, host: Host, effects: readonly NodeEffect[], cause: Cause) => void

const servicesOf = (count: number) =>
  Array.from({ length: count }, (_, index) => service(`s${index}`, selfLease))

test.each<[LayoutName, number]>([
  ["1x3", 1],
  ["1x2", 2],
  ["2x2", 3],
])("[H2] %s: the copy gives the same status as the live state, through faults", (layout, seed) => {
  const { agents, total } = withProcesses()
  const world = new World(configOf(layout, { service: servicesOf(2) }), { seed, healthEvery: 1_000 })
  const faults = new Faults(world, createRandom(seed), harshFaults)
  world.start()
  world.run(8_000)
  for (let round = 0; round < 9; round += 1) {
    for (const agent of agents.values()) {
      agent.keepsUp = round % 4 !== 1
      if (round % 5 === 2) agent.restartControl()
    }
    faults.next()
    world.run(round % 3 === 0 ? 5_000 : 700)
  }
  expect(total("reports")).toBeGreaterThan(30)
  expect(total("skipped")).toBeGreaterThan(0)
})

test.each(isLongRun ? Array.from({ length: 40 }, (_, seed) => seed) : [1, 2])(
  "[H2] seed %i: the same with databases, health checks and live changes",
  (seed) => {
    const { total } = withProcesses()
    const ledger = seed % 2 === 0 ? "replicas" : "plain"
    const { violations } = runSeed({ seed, ledger, hasChecks: true, duration: 15_000, until: "violation" })
    expect(violations).toEqual([])
    expect(total("reports")).toBeGreaterThan(10)
  },
)

test.each<LayoutName>(["1x3", "1x2", "2x2"])("[H2] %s: an idle node rarely reports its state", (layout) => {
  const { total } = withProcesses()
  const world = new World(configOf(layout), { seed: 1, healthEvery: 1_000 })
  world.start()
  world.run(12_000)
  const before = { reports: total("reports"), skipped: total("skipped") }
  world.run(15_000)
  expect(total("skipped") - before.skipped).toBeGreaterThan(3 * (total("reports") - before.reports))
})

test("[H2] the report of an idle node does not grow with nodes times services", () => {
  const sizeWith = (nodes: number, services: number): number => {
    const config = configOf("1x3", { ...oneSite(nodes), service: servicesOf(services) })
    const world = new World(config, { seed: 1, healthEvery: 1_000 })
    world.start()
    world.run(4_000)
    const agent = new Processes(world.core(1))
    for (const wait of [0, 1_000]) {
      world.run(wait)
      agent.reporter.report(localTime(world.host(1), world.now))
    }
    return agent.lastSize
  }
  const costOfServices = (nodes: number): number => sizeWith(nodes, 8) - sizeWith(nodes, 1)
  expect(costOfServices(8)).toBeLessThanOrEqual(costOfServices(3) + 500)
})
