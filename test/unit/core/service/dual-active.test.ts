/** SPEC S22: the same service is active on two nodes, of one site or of two. */

import { describe, expect, test } from "vitest"
import { heartbeatWith } from "../../../../node-agent/core/link/site-messages.ts"
import { step } from "../../../../node-agent/core/node.ts"
import type { Cause } from "../../../../node-agent/core/replicated/cause.ts"
import type { ReportedPhase } from "../../../../node-agent/core/replicated/messages.ts"
import type { Phase } from "../../../../node-agent/core/replicated/state.ts"
import { reconcileActivations } from "../../../../node-agent/core/service/activations.ts"
import { placementOf } from "../../../../node-agent/core/service/coordinator/round.ts"
import { noteActiveElsewhere } from "../../../../node-agent/core/service/dual-active.ts"
import { setActivation } from "../../../../node-agent/core/service/transitions.ts"
import type { ClusterConfig } from "../../../../protocol/configuration/cluster.ts"
import { frameLimits } from "../../../../protocol/frames/frame.ts"
import {
  epoch,
  incarnation,
  millis,
  nodeId,
  serviceName,
  siteId,
  ticketName,
} from "../../../../protocol/units.ts"
import { World } from "../../../simulation/world/world.ts"
import { service } from "../../../support/config-builder.ts"
import { configOf } from "../../../support/layouts.ts"
import { at, main, nodeInView, stepAt, type TestNode, ticketOf } from "../node-builder.ts"
import { activationIn } from "./activation-builder.ts"

const ledger = serviceName("ledger")
const operator = { service: [service("ledger", { proof: "operator" })] }

function reported(phase: Phase, at?: string, cause?: Cause): ReportedPhase {
  return { phase, epoch: at, reason: "", cause }
}

/** A node to which the phases of the members have been reported. */
function saying(config: ClusterConfig, phases: Readonly<Record<number, ReportedPhase>>): TestNode {
  const members = config.nodes.filter(({ site }) => site === "north").map(({ id }) => id as number)
  const node = nodeInView(config, members)
  say(node, phases)
  return node
}

function say(node: TestNode, phases: Readonly<Record<number, ReportedPhase>>): void {
  if (node.view === undefined) throw new Error("the node is in a view")
  const all = new Map(node.view.phases)
  for (const [member, each] of Object.entries(phases))
    all.set(nodeId(Number(member)), new Map([[ledger, each]]))
  node.view = { ...node.view, installedAt: at(0), phases: all }
  reconcileActivations(stepAt(node, 1200))
}

const kinds = (node: TestNode) => node.recent.map(({ kind }) => kind)

describe("[S22] within a membership", () => {
  const runs = reported("running", "0.0.7.5")

  test("a copy that was started by hand behind the gate is no split brain", () => {
    const resource = [{ kind: "ip", name: "address", address: "10.9.0.50/24" }]
    const config = configOf("1x3", { service: [service("ledger", { proof: "gate", resource })] })
    expect(kinds(saying(config, { 1: runs, 2: reported("stopping", undefined, "found-active") }))).toEqual([])
  })

  test.each<[string, ReportedPhase]>([
    ["runs as well", reported("running", "0.0.7.3")],
    ["starts it", reported("starting", "0.0.7.3")],
    ["found it running, and stops it", reported("stopping", undefined, "found-active")],
    ["cannot stop what it found", reported("failed", undefined, "found-active")],
  ])("another member %s: dual active", (_, other) => {
    const node = saying(configOf("1x3"), { 1: runs, 2: other })
    expect(node.recent.at(-1)).toMatchObject({ kind: "dual-active", severity: "critical", subject: "ledger" })
    say(node, { 2: reported("stopped") })
    expect(kinds(node)).toEqual(["dual-active", "dual-active-ended"])
  })

  test.each<[string, ReportedPhase]>([
    ["has just started", reported("unknown")],
    ["has stopped", reported("stopped")],
    ["stops what had ended by its lease", reported("stopping", "0.0.7.3")],
  ])("another member %s: not dual active", (_, other) => {
    expect(kinds(saying(configOf("1x3"), { 1: runs, 2: other }))).toEqual([])
  })

  test("a copy from the old ring of a member is valid only after the first L of a membership", () => {
    const node = nodeInView(configOf("1x3"), [1, 2, 3], { installedAt: at(1000) })
    if (node.view !== undefined)
      node.view = {
        ...node.view,
        phases: new Map([1, 2].map((id) => [nodeId(id), new Map([[ledger, runs]])])),
      }
    reconcileActivations(stepAt(node, 1399))
    expect(kinds(node)).toEqual([])
    reconcileActivations(stepAt(node, 1400))
    expect(kinds(node)).toEqual(["dual-active"])
  })

  test("a copy that is being stopped counts if only an operator could have fenced it", () => {
    const node = saying(configOf("1x3", operator), { 1: runs, 2: reported("stopping", "0.0.7.3") })
    expect(kinds(node)).toEqual(["dual-active"])
  })

  test("every member notes it, so a new coordinator can report its end", () => {
    const config = configOf("1x3")
    const node = nodeInView(config, [1, 2, 3], { coordinator: nodeId(2) })
    say(node, { 1: runs, 2: reported("running", "0.0.7.3") })
    expect(kinds(node)).toEqual([])
    if (node.view !== undefined) node.view = { ...node.view, coordinator: nodeId(1) }
    say(node, { 2: reported("stopped") })
    expect(kinds(node)).toEqual(["dual-active-ended"])
  })

  test("the lower epoch stops, whatever the ordered state says", () => {
    for (const [other, stops] of [
      ["0.0.7.4", false],
      ["0.0.7.10", true],
      ["0.1.2.1", true],
    ] as const) {
      const node = nodeInView(configOf("1x3"), [1, 2, 3])
      step(
        node,
        {
          kind: "control-connected",
          found: [{ service: ledger, state: "stopped", epoch: undefined, reason: undefined }],
        },
        at(1010),
      )
      const assignment = {
        owner: nodeId(1),
        incarnation: incarnation(1),
        epoch: "0.0.7.5",
        revoked: false,
      }
      const services = node.ordered.services.map((record) => ({ ...record, assignment }))
      node.ordered = { ...node.ordered, services }
      reconcileActivations(stepAt(node, 1020))
      step(node, { kind: "deadline-reached" }, at(1021))
      expect(node.activations.get(ledger)?.phase).toBe("starting")
      say(node, { 2: reported("running", other) })
      expect(node.activations.get(ledger)?.phase).toBe(stops ? "stopping" : "starting")
    }
  })

  test("a node that an operator confirmed wrongly stops its copy when it wakes, and operators are notified", () => {
    const world = new World(configOf("1x3", operator), { seed: 1, netJitter: 0, rateError: 0 })
    world.start()
    world.runUntil(() => world.active(ledger).length > 0, 10_000)
    world.run(2000)
    world.freeze(1)
    world.run(3000)
    world.command(2, { kind: "fence-confirm", node: nodeId(1) })
    expect(world.runUntil(() => world.active(ledger).includes(nodeId(2)), 5000)).toBe(true)
    // Only the oracle knows that the confirmation was wrong.
    expect(world.violations).toEqual([expect.stringContaining("I1 ledger runs on node 2 and on node 1")])
    world.thaw(1)
    world.run(3000)
    const seen = world.log.filter(({ event }) => event.startsWith("dual-active"))
    expect(seen.map(({ event }) => event)).toEqual(["dual-active", "dual-active-ended"])
    expect([...world.host(1).running.keys()]).toEqual([])
    expect(world.active(ledger)).toEqual([nodeId(2)])
  })

  test.each([
    { pause: "freeze", wake: "thaw", isConfirmed: true, stopTime: 5 },
    { pause: "freeze", wake: "thaw", isConfirmed: true, stopTime: 3000 },
    { pause: "suspend", wake: "resume", isConfirmed: true, stopTime: 5 },
    { pause: "freeze", wake: "thaw", isConfirmed: false, stopTime: 5 },
  ] as const)(
    "a node rejoins a second after $wake, and stops in $stopTime ms. Confirmed and reported once: $isConfirmed",
    ({ pause, wake, isConfirmed, stopTime }) => {
      const world = new World(configOf("1x3", operator), { seed: 1, serviceDelay: stopTime })
      world.start()
      world.run(12_000)
      expect(world.active(ledger)).toEqual([nodeId(1)])
      world[pause](1)
      world.run(3000)
      if (isConfirmed) world.command(2, { kind: "fence-confirm", node: nodeId(1) })
      world.run(5000)
      world.cut(1, 2)
      world.cut(1, 3)
      world[wake](1)
      world.run(1000)
      world.heal()
      world.run(8000)
      const seen = world.log.map(({ event }) => event).filter((event) => event.startsWith("dual-active"))
      expect(seen).toEqual(isConfirmed ? ["dual-active", "dual-active-ended"] : [])
      expect(world.active(ledger)).toHaveLength(1)
    },
  )
})

describe("[S22] a service that this node did not start", () => {
  const found = { kind: "service-found", service: ledger } as const

  test("is stopped", () => {
    const node = nodeInView(configOf("1x3"), [1, 2, 3])
    node.control = "present"
    setActivation(node, activationIn("stopped"))
    const effects = step(node, found, at(1200))
    expect(effects.map(({ kind }) => kind)).toContain("stop-service")
    expect(node.activations.get(ledger)).toMatchObject({ phase: "stopping", cause: "found-active" })
  })

  test("[S17] is left alone in maintenance", () => {
    const node = nodeInView(configOf("1x3"), [1, 2, 3])
    node.control = "present"
    setActivation(node, activationIn("stopped"))
    node.ordered = { ...node.ordered, maintenance: true }
    expect(step(node, found, at(1200)).map(({ kind }) => kind)).not.toContain("stop-service")
  })

  test("is expected while this node starts or stops it", () => {
    for (const phase of ["starting", "running", "stopping", "failed", "unknown"] as const) {
      const node = nodeInView(configOf("1x3"), [1, 2, 3], { coordinator: nodeId(2) })
      setActivation(node, activationIn(phase))
      expect(step(node, found, at(1200)).map(({ kind }) => kind)).not.toContain("stop-service")
    }
  })
})

describe("[S22] across sites", () => {
  const config = configOf("2x2")
  const south = siteId("south")

  /** North holds the ticket at the given epoch and runs the service. South reports it at ticket epoch 5. */
  function heard(mandate: number, heartbeats: number): TestNode {
    const node = nodeInView(config, [1, 2])
    const votes = ["north", "south"].map(
      (voter) => [voter, { epoch: epoch(mandate), until: at(9000), own: true }] as const,
    )
    const state = ticketOf(node)
    node.tickets = new Map([
      [main, { ...state, epoch: epoch(mandate), gainedAt: at(1000), votes: new Map(votes) }],
    ])
    const activation = `${mandate}.0.7.3`
    const assignment = { owner: nodeId(1), incarnation: incarnation(1), epoch: activation, revoked: false }
    const services = node.ordered.services.map((record) => ({ ...record, assignment }))
    node.ordered = { ...node.ordered, services }
    setActivation(node, activationIn("running", activation))
    say(node, { 1: reported("running", activation) })
    for (let count = 0; count < heartbeats; count += 1) hear(node, [[0, 5]])
    return node
  }

  const mark = { checksum: "", version: 1, confirmed: false } as const

  function hear(node: TestNode, active: readonly (readonly [number, number])[]): void {
    const message = {
      kind: "heartbeat",
      site: south,
      ...mark,
      members: [],
      tickets: [],
      active,
    } as const
    noteActiveElsewhere(stepAt(node, 1250), south, message)
  }

  function placement(node: TestNode) {
    const [service] = node.config.services
    if (service === undefined) throw new Error("the layout has a service")
    return placementOf(node, service, at(1250))
  }

  test("the second heartbeat in a row counts, because the first may have been sent before the service moved", () => {
    expect(kinds(heard(3, 1))).toEqual([])
    expect(heard(3, 2).recent.at(-1)).toMatchObject({ kind: "dual-active", cause: "e5" })
  })

  test("heartbeats that arrive together after a pause of the node are ignored", () => {
    const woken = heard(3, 0)
    if (woken.ring !== undefined) woken.ring = { ...woken.ring, lease: at(1249) }
    const lapsed = heard(3, 0)
    setActivation(lapsed, activationIn("running", "3.0.7.3", at(1249)))
    for (const node of [woken, lapsed]) {
      for (let count = 0; count < 5; count += 1) hear(node, [[0, 5]])
      expect(kinds(node)).toEqual([])
    }
  })

  test("[S17] the site with the lower ticket epoch stops the service in maintenance as well", () => {
    const node = heard(3, 2)
    node.ordered = { ...node.ordered, maintenance: true }
    expect(placement(node)).toMatchObject({ kind: "revoke", reason: "active-at-another-site" })
  })

  test("the site with the lower ticket epoch stops the service, and does not start it before the other has", () => {
    const node = heard(3, 2)
    expect(placement(node)).toEqual({ kind: "revoke", epoch: "3.0.7.3", reason: "active-at-another-site" })
    node.ordered = {
      ...node.ordered,
      services: node.ordered.services.map((record) => ({ ...record, assignment: undefined })),
    }
    say(node, { 1: reported("stopped") })
    expect(kinds(node)).toEqual(["dual-active", "dual-active-ended"])
    hear(node, [[0, 5]])
    expect(placement(node)).toEqual({ kind: "hold", reason: { code: "active-elsewhere", site: "south" } })
    hear(node, [])
    expect(placement(node)).toMatchObject({ kind: "assign" })
  })

  test("the site with the higher ticket epoch keeps the service", () => {
    expect(placement(heard(7, 9))).toEqual({ kind: "hold", reason: undefined })
    expect(kinds(heard(7, 9))).toEqual(["dual-active"])
  })

  test("a heartbeat names as many active services as fit into its frame", () => {
    const active = Array.from({ length: 32 }, (_, index) => [index, 4_000_000_000] as const)
    const heartbeat = (tickets: number) => {
      const each = (_: unknown, index: number) => ({
        ticket: ticketName(`ticket${index}`),
        epoch: epoch(7),
        held: true,
      })
      const message = { kind: "heartbeat", site: south, ...mark, members: [] } as const
      const bound = Array.from({ length: tickets }, (_, index) => [index, 1, millis(10_000)] as const)
      return heartbeatWith({ ...message, tickets: Array.from({ length: tickets }, each), bound }, active)
    }
    const reported = (tickets: number) =>
      (heartbeat(tickets) as { readonly active?: readonly unknown[] }).active?.length
    expect(reported(1)).toBe(32)
    expect(reported(12)).toBeGreaterThan(10)
    expect(reported(12)).toBeLessThan(32)
    expect(JSON.stringify(heartbeat(12)).length).toBeLessThanOrEqual(frameLimits.textBytes)
    expect(reported(40)).toBeUndefined()
    expect(heartbeat(12)).toHaveProperty("bound")
    expect(heartbeat(40)).not.toHaveProperty("bound")
  })

  test("the last heartbeat of a silent site is ignored", () => {
    const node = heard(3, 2)
    const state = node.sites.get(south)
    if (state === undefined) throw new Error("there is a south")
    node.sites = new Map([[south, { ...state, silent: true }]])
    expect(placement(node)).toEqual({ kind: "hold", reason: undefined })
  })
})
