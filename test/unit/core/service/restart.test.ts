/** SPEC S10: a resource that failed is restarted with those after it, where the service would start again. */
import { describe, expect, test } from "vitest"
import { newSession } from "../../../../node-agent/core/link/session-state.ts"
import { step } from "../../../../node-agent/core/node.ts"
import { reconcileActivations } from "../../../../node-agent/core/service/activations.ts"
import type { NodeEvent } from "../../../../node-agent/core/step/events.ts"
import { incarnation, nodeId, serviceName } from "../../../../protocol/units.ts"
import { protocolVersions } from "../../../../protocol/version.ts"
import { type Plain, resource, service } from "../../../support/config-builder.ts"
import { configOf } from "../../../support/layouts.ts"
import { at, nodeInView, pendingOf, stepAt, type TestNode } from "../node-builder.ts"
import { standby } from "./placement-situation.ts"

const ledger = serviceName("ledger")
const E = "0.0.7.3"

/** Node 1 of three runs the service. */
function running(keys: Plain = {}, daemon: Plain = {}, versions = protocolVersions): TestNode {
  const resources = [resource("disk"), resource("daemon", daemon)]
  const config = configOf("1x3", { service: [service("ledger", { ...keys, resource: resources })] })
  const node = nodeInView(config, [1, 2, 3], { coordinator: nodeId(2) })
  for (const peer of node.sessions.peers.values())
    peer.proven = newSession(incarnation(1), new Uint8Array(16), versions)
  const found = [{ service: ledger, state: "stopped", epoch: undefined, reason: undefined }] as const
  step(node, { kind: "control-connected", found }, at(1010))
  const assignment = { owner: nodeId(1), incarnation: incarnation(1), epoch: E, revoked: false }
  node.ordered = {
    ...node.ordered,
    services: node.ordered.services.map((record) => ({ ...record, assignment })),
  }
  reconcileActivations(stepAt(node, 1015))
  step(node, { kind: "deadline-reached" }, at(1020))
  started(node)
  return node
}

function started(node: TestNode): void {
  const activation = node.activations.get(ledger)
  const operation = activation?.phase === "starting" ? activation.operation : -1
  step(node, { kind: "service-started", service: ledger, operation }, at(1030))
  expect(node.activations.get(ledger)?.phase).toBe("running")
}

const died: NodeEvent = { kind: "service-died", service: ledger, resource: "daemon", reason: "daemon: gone" }

function orders(node: TestNode, event = died): readonly string[] {
  return step(node, event, at(1040)).flatMap((effect) => {
    if (effect.kind === "start-service") return [`start from ${effect.from}`]
    return effect.kind === "stop-service" ? ["stop"] : []
  })
}

const failuresReported = (node: TestNode) =>
  pendingOf(node).filter((each) => (each as { readonly kind: string }).kind === "failure")

describe("[S10] a resource that failed", () => {
  test("is restarted alone if its node may restart it, and the members learn of the failure", () => {
    const node = running({}, { restart_limit: 1 })
    expect(orders(node)).toEqual(["start from daemon"])
    expect(node.activations.get(ledger)).toMatchObject({ phase: "starting", epoch: E })
    expect(failuresReported(node)).toEqual([{ kind: "failure", service: "ledger", count: 1 }])
  })

  test.each([
    { what: "another node goes first", node: () => running(), done: "stop" },
    {
      what: "no other node may run the service",
      node: () => running({ nodes: ["n1"] }),
      done: "start from daemon",
    },
    {
      what: "all other nodes are in standby",
      node: () => {
        const node = running()
        standby(2, 3)(node)
        return node
      },
      done: "start from daemon",
    },
    {
      what: "the service starts by hand only",
      node: () => running({ mode: "manual" }, { restart_limit: 1 }),
      done: "stop",
    },
    {
      what: "a member of version 0.1.0 would not count the failure",
      node: () => running({ nodes: ["n1"] }, {}, { min: 2, max: 2 }),
      done: "stop",
    },
  ])("leads to `$done` if $what", ({ node, done }) => expect(orders(node())).toEqual([done]))

  test("stops the service if it fails again before the members know of the first failure", () => {
    const node = running({}, { restart_limit: 2 })
    orders(node)
    started(node)
    expect(orders(node)).toEqual(["stop"])
  })

  test("stops the service if something other than the service is in the way", () => {
    const node = running({ nodes: ["n1"] })
    const obstacle = { cause: "no-program", detail: "its program is missing" } as const
    expect(orders(node, { ...died, obstacle })).toEqual(["stop"])
  })
})
