/** SPEC S1, S6, S10, S12: a service on its node, from the assignment to the report that it stopped. */
import { describe, expect, test } from "vitest"
import { step } from "../../../../node-agent/core/node.ts"
import { reconcileActivations } from "../../../../node-agent/core/service/activations.ts"
import { nextActivationWork } from "../../../../node-agent/core/service/outcomes.ts"
import type { NodeEffect } from "../../../../node-agent/core/step/effects.ts"
import type { FoundService, NodeEvent } from "../../../../node-agent/core/step/events.ts"
import { incarnation, millis, nodeId, serviceName } from "../../../../protocol/units.ts"
import { service } from "../../../support/config-builder.ts"
import { configOf, ipService } from "../../../support/layouts.ts"
import { at, nodeInView, pendingOf, stepAt, type TestNode } from "../node-builder.ts"

const ledger = serviceName("ledger")
const config = configOf("1x3")
const E = "0.0.7.3"

/** Node 1 of a membership of all nodes, with a control process and the service assigned at epoch E. */
function assigned(plan = config): TestNode {
  const node = nodeInView(plan, [1, 2, 3], { coordinator: nodeId(2) })
  tell(node, 1010, { kind: "control-connected", found: [found("stopped")] })
  assign(node, E)
  return node
}

function assign(node: TestNode, epoch: string, revoked = false): void {
  const assignment = { owner: nodeId(1), incarnation: incarnation(1), epoch, revoked }
  node.ordered = {
    ...node.ordered,
    services: node.ordered.services.map((record) => ({ ...record, assignment })),
  }
  reconcileActivations(stepAt(node, 1015))
}

const found = (state: FoundService["state"], epoch?: string): FoundService => {
  return { service: ledger, state, epoch, reason: undefined }
}

const tell = (node: TestNode, now: number, event: NodeEvent) => step(node, event, at(now))
const tick = (node: TestNode, now: number) => tell(node, now, { kind: "deadline-reached" })
const activation = (node: TestNode) => node.activations.get(ledger)
const operation = (node: TestNode) => {
  const now = activation(node)
  return now !== undefined && "operation" in now ? now.operation : -1
}

function kinds(effects: readonly NodeEffect[]): readonly string[] {
  return effects.flatMap((effect) => {
    if (effect.kind === "write-lease") return [`lease ${effect.deadline ?? "none"}`]
    return effect.kind === "start-service" || effect.kind === "stop-service" ? [effect.kind] : []
  })
}

function running(): TestNode {
  const node = assigned()
  tick(node, 1020)
  tell(node, 1030, { kind: "service-started", service: ledger, operation: operation(node) })
  return node
}

/** Phases that the node reports in ordered messages. */
const reported = (node: TestNode) =>
  pendingOf(node)
    .filter((each) => (each as { readonly kind: string }).kind === "phase")
    .map((each) => each as { readonly phase: string; readonly epoch?: string; readonly failed: boolean })

/** Renews the ring lease, as one more rotation of the token does. */
function renew(node: TestNode, lease: number): void {
  if (node.ring !== undefined)
    node.ring = { ...node.ring, lease: at(lease), firstSent: at(lease - 400), lastHandling: at(lease - 400) }
}

describe("starting", () => {
  test("[S1] a node with all rights writes the lease file first and then starts the service, with the deadline", () => {
    const node = assigned()
    expect(kinds(tick(node, 1020))).toEqual(["lease 1400", "start-service"])
    expect(activation(node)).toMatchObject({ phase: "starting", epoch: E, right: { deadline: 1400 } })
  })

  test("[L7] no service starts before activateAt", () => {
    const node = assigned()
    if (node.view !== undefined) node.view = { ...node.view, activateAt: at(1100) }
    expect(kinds(tick(node, 1099))).toEqual([])
    expect(kinds(tick(node, 1100))).toEqual(["lease 1400", "start-service"])
  })

  test("[S1] no service starts without a ring, or without a control process", () => {
    const away = assigned()
    away.control = "absent"
    expect(kinds(tick(away, 1020))).not.toContain("start-service")
    const gathering = assigned()
    gathering.ring = undefined
    expect(kinds(tick(gathering, 1020))).toEqual([])
  })

  test("[S1] an answer to another operation is ignored", () => {
    const node = assigned()
    tick(node, 1020)
    tell(node, 1030, { kind: "service-started", service: ledger, operation: 999 })
    expect(activation(node)?.phase).toBe("starting")
  })
})

describe("renewing", () => {
  test("[L2] a deadline never falls, and the lease file is written again when the deadline has risen by an eighth of L", () => {
    const node = running()
    renew(node, 1449)
    expect(kinds(tick(node, 1050))).toEqual([])
    expect(activation(node)?.right?.deadline).toBe(1449)
    renew(node, 1450)
    expect(kinds(tick(node, 1051))).toEqual(["lease 1450"])
    renew(node, 1300)
    tick(node, 1052)
    expect(activation(node)?.right?.deadline).toBe(1450)
  })

  test("[Q6] without a renewal, the lease file is written again until little of the right is left", () => {
    const node = running()
    renew(node, 1450)
    expect(kinds(tick(node, 1050))).toEqual(["lease 1450"])
    expect(nextActivationWork(node)).toBe(1350)
    node.ring = undefined
    expect(kinds(tick(node, 1349))).toEqual([])
    expect(kinds(tick(node, 1350))).toEqual(["lease 1450"])
    expect(nextActivationWork(node)).toBe(1425)
    expect(kinds(tick(node, 1425))).toEqual(["lease 1450"])
    expect(kinds(tick(node, 1449))).toEqual([])
    expect(activation(node)?.right?.deadline).toBe(1450)
  })
})

describe("a new membership", () => {
  test("[L9] extends the deadline of an owner that continues before activateAt", () => {
    const node = running()
    if (node.view !== undefined) node.view = { ...node.view, installedAt: at(1050), activateAt: at(1200) }
    renew(node, 1500)
    expect(kinds(tick(node, 1100))).toEqual(["lease 1500"])
    expect(activation(node)).toMatchObject({ phase: "running", right: { deadline: 1500 } })
  })
})

describe("ending", () => {
  test("[S6] a right that lapsed stops the service one lease later, unless it came back", () => {
    const node = running()
    node.ring = undefined
    expect(kinds(tick(node, 1799))).toEqual([])
    expect(kinds(tick(node, 1800))).toEqual(["lease none", "stop-service"])
    expect(activation(node)).toMatchObject({ phase: "stopping", right: undefined })
  })

  test("[S6] with a short lease, a right may lapse for 180 ms", () => {
    const node = running()
    node.config = { ...config, timings: { ...config.timings, lease: millis(45) } }
    node.ring = undefined
    expect(kinds(tick(node, 1579))).toEqual([])
    expect(kinds(tick(node, 1580))).toEqual(["lease none", "stop-service"])
  })

  test("a start that is reported after its right has expired logs no negative time", () => {
    const node = assigned()
    tick(node, 1020)
    node.ring = undefined
    const effects = tell(node, 1500, { kind: "service-started", service: ledger, operation: operation(node) })
    expect(effects).toContainEqual(
      expect.objectContaining({ event: "service-running", fields: expect.objectContaining({ right_ms: 0 }) }),
    )
  })

  test("[S7] a revoked assignment is given up", () => {
    const node = running()
    assign(node, E, true)
    expect(activation(node)?.phase).toBe("stopping")
  })

  test("[S6] [S12] an activation that was given up is not resumed, and its stop is reported with its epoch", () => {
    const node = running()
    tell(node, 1100, { kind: "service-died", service: ledger, resource: "daemon", reason: "gone" })
    expect(activation(node)?.phase).toBe("stopping")
    expect(kinds(tick(node, 1110))).toEqual([])
    const effects = tell(node, 1120, { kind: "service-stopped", service: ledger, operation: operation(node) })
    expect(kinds(effects)).toEqual([])
    expect(activation(node)).toMatchObject({ phase: "stopped", epoch: undefined })
    expect(reported(node).at(-1)).toMatchObject({ phase: "stopped", epoch: E, failed: true })
  })

  test("[S10] after a start that failed, the service is stopped and reported as failed", () => {
    const node = assigned()
    tick(node, 1020)
    const failed = {
      kind: "service-start-failed",
      service: ledger,
      operation: operation(node),
      reason: "no",
    } as const
    expect(kinds(tell(node, 1030, failed))).toEqual(["lease none", "stop-service"])
    tell(node, 1040, { kind: "service-stopped", service: ledger, operation: operation(node) })
    expect(reported(node).at(-1)).toMatchObject({ phase: "stopped", epoch: E, failed: true })
  })

  test("[S12] a stop that failed is not reported as stopped, and is tried again after 5 s", () => {
    const node = running()
    assign(node, E, true)
    const stop = {
      kind: "service-stop-failed",
      service: ledger,
      operation: operation(node),
      reason: "busy",
    } as const
    tell(node, 1100, stop)
    expect(activation(node)?.phase).toBe("failed")
    expect(reported(node).some(({ phase }) => phase === "stopped")).toBe(false)
    expect(kinds(tick(node, 6099))).toEqual([])
    expect(kinds(tick(node, 6100))).toContain("stop-service")
  })

  test("[S12] a service that a new control process finds stopped after its stop failed is not stopped again", () => {
    const node = running()
    assign(node, E, true)
    const failed = { kind: "service-stop-failed", service: ledger, operation: operation(node) } as const
    tell(node, 1100, { ...failed, reason: "busy" })
    tell(node, 1200, { kind: "control-lost" })
    tell(node, 1300, { kind: "control-connected", found: [found("stopped")] })
    expect(activation(node)?.phase).toBe("stopped")
    expect(kinds(tick(node, 6100))).toEqual([])
  })
})

describe("the gate", () => {
  const gated = configOf("1x3", { service: [service("ledger", ipService)] })

  test("[S14] a service that the gate fences starts only with a gate, and the node reports that it has none", () => {
    const node = assigned(gated)
    expect(kinds(tick(node, 1020))).not.toContain("start-service")
    expect(reported(node).at(-1)).toMatchObject({ phase: "stopped", reason: "no gate here" })
    expect(kinds(tell(node, 1030, { kind: "gate-changed", missing: undefined }))).toContain("start-service")
  })

  test("[S14] other services start without a gate", () => {
    expect(kinds(tick(assigned(), 1020))).toContain("start-service")
  })

  test("[S14] when the gate is lost, the services that it fences are stopped", () => {
    const node = assigned(gated)
    tell(node, 1020, { kind: "gate-changed", missing: undefined })
    tell(node, 1030, { kind: "service-started", service: ledger, operation: operation(node) })
    expect(kinds(tell(node, 1040, { kind: "gate-changed", missing: "flushed" }))).toEqual([
      "lease none",
      "stop-service",
    ])
    expect(node.recent.map(({ kind }) => kind)).toEqual(["gate-missing"])
    expect(activation(node)?.failure).toBeUndefined()
    tell(node, 1050, { kind: "gate-changed", missing: undefined })
    expect(node.recent.at(-1)?.kind).toBe("gate-restored")
  })

  test("[S14] when the gate is lost, other services run on", () => {
    const node = running()
    node.gate = "ready"
    expect(kinds(tell(node, 1040, { kind: "gate-changed", missing: "flushed" }))).toEqual([])
  })
})

describe("the control process", () => {
  test("[H2] without it, services run on and their rights rise", () => {
    const node = running()
    expect(kinds(tell(node, 1100, { kind: "control-lost" }))).toEqual([])
    renew(node, 1500)
    expect(kinds(tick(node, 1110))).toEqual(["lease 1500"])
  })

  test("[H2] a new one that finds the service running at its epoch changes nothing", () => {
    const node = running()
    tell(node, 1100, { kind: "control-lost" })
    expect(kinds(tell(node, 1200, { kind: "control-connected", found: [found("running", E)] }))).toEqual([])
    expect(activation(node)?.phase).toBe("running")
  })

  test.each<{ what: string; one: FoundService; phase: string }>([
    { what: "running at another epoch", one: found("running", "0.0.1.1"), phase: "stopping" },
    { what: "in an unknown state", one: found("unknown"), phase: "stopping" },
  ])("[H6] a service that it finds $what is stopped", ({ one, phase }) => {
    const node = nodeInView(config, [1, 2, 3], { coordinator: nodeId(2) })
    const effects = tell(node, 1100, { kind: "control-connected", found: [one] })
    expect(kinds(effects)).toContain("stop-service")
    expect(activation(node)?.phase).toBe(phase)
  })

  test("[S12] no service is reported as stopped before it has been probed", () => {
    const node = nodeInView(config, [1, 2, 3], { coordinator: nodeId(2) })
    expect(activation(node)?.phase).toBe("unknown")
    tick(node, 1100)
    expect(reported(node).some(({ phase }) => phase === "stopped")).toBe(false)
  })

  test("[S12] [H2] a service that was starting and is found stopped is released, and its lease file is closed", () => {
    const node = assigned()
    tick(node, 1020)
    expect(activation(node)?.phase).toBe("starting")
    tell(node, 1100, { kind: "control-lost" })
    const effects = tell(node, 1200, { kind: "control-connected", found: [found("stopped")] })
    expect(kinds(effects)).toEqual(["lease none"])
    expect(reported(node).at(-1)).toMatchObject({ phase: "stopped", epoch: E })
  })

  test("[S12] a service that should run and is found gone is reported as failed", () => {
    const node = running()
    tell(node, 1100, { kind: "control-lost" })
    tell(node, 1200, { kind: "control-connected", found: [found("stopped")] })
    if (activation(node)?.phase === "stopping")
      tell(node, 1210, { kind: "service-stopped", service: ledger, operation: operation(node) })
    expect(reported(node).at(-1)).toMatchObject({ phase: "stopped", epoch: E, failed: true })
  })
})

describe("maintenance", () => {
  const leave = (node: TestNode, maintenance: true | undefined) => {
    node.ordered = { ...node.ordered, maintenance }
  }
  const died: NodeEvent = {
    kind: "service-died",
    service: ledger,
    resource: "daemon",
    reason: "daemon: not running",
  }

  test("[S17] reports of a monitor have no consequence until maintenance ends", () => {
    const node = running()
    leave(node, true)
    for (const now of [1030, 1040]) {
      expect(kinds(tell(node, now, died))).toEqual([])
      expect(activation(node)).toMatchObject({ phase: "running", failure: undefined })
    }
    leave(node, undefined)
    expect(kinds(tell(node, 1050, died))).toEqual(["lease none", "stop-service"])
  })

  test("[S17] a right that lapsed stops the service in maintenance as well", () => {
    const node = running()
    leave(node, true)
    node.ring = undefined
    expect(kinds(tick(node, 1799))).toEqual([])
    expect(kinds(tick(node, 1800))).toEqual(["lease none", "stop-service"])
  })

  test("[S17] an assigned service starts when maintenance ends", () => {
    const node = assigned()
    leave(node, true)
    expect(kinds(tick(node, 1020))).not.toContain("start-service")
    leave(node, undefined)
    expect(kinds(tick(node, 1030))).toContain("start-service")
  })

  test.each([found("stopped"), found("unknown"), found("running")])(
    "[S17] a service that a new control process finds $state fails when maintenance ends",
    (what) => {
      const node = running()
      leave(node, true)
      tell(node, 1040, { kind: "control-lost" })
      expect(kinds(tell(node, 1050, { kind: "control-connected", found: [what] }))).toEqual([])
      expect(activation(node)).toMatchObject({ phase: "running", epoch: E, lost: true })
      leave(node, undefined)
      expect(kinds(tick(node, 1060))).toEqual(["lease none", "stop-service"])
      expect(activation(node)).toMatchObject({ phase: "stopping", failure: { resource: undefined } })
    },
  )

  test("[S17] a service that was found gone fails once, even without a control process to stop it", () => {
    const node = running()
    leave(node, true)
    tell(node, 1040, { kind: "control-connected", found: [found("stopped")] })
    tell(node, 1050, { kind: "control-lost" })
    leave(node, undefined)
    expect(kinds(tick(node, 1060))).toEqual(["lease none"])
    expect(kinds(tick(node, 1070))).toEqual([])
    expect(node.recent.filter(({ kind }) => kind === "service-failed")).toHaveLength(1)
    const connected = { kind: "control-connected", found: [found("stopped")] } as const
    expect(kinds(tell(node, 1080, connected))).toContain("stop-service")
  })

  test("[S17] a service that a new control process finds running as before runs on", () => {
    const node = running()
    leave(node, true)
    tell(node, 1040, { kind: "control-lost" })
    expect(kinds(tell(node, 1050, { kind: "control-connected", found: [found("running", E)] }))).toEqual([])
    leave(node, undefined)
    expect(kinds(tick(node, 1060))).toEqual([])
  })
})
