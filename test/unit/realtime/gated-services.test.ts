/** SPEC G9: who may use the port of a database, by what the core knows of the service. */
import { expect, test } from "vitest"
import type { Activation } from "../../../node-agent/core/service/state.ts"
import { gatedServices, portUseOf } from "../../../node-agent/realtime/gated-services.ts"
import { nodeId, serviceName } from "../../../protocol/units.ts"
import { accepted, oneSite, parse, service } from "../../support/config-builder.ts"

const inPhase = (phase: Activation["phase"], epoch?: string) => ({ phase, epoch }) as Activation

test.each([
  ["an agent that has just started", undefined, "closed", "closed"],
  ["nothing is known of the server", inPhase("unknown"), "closed", "closed"],
  ["a replica", inPhase("stopped"), "closed", "replica"],
  ["a replica that is about to be promoted", inPhase("stopped", "0.0.4.7"), "replica", "closed"],
  ["a promotion", inPhase("starting", "0.0.4.7"), "closed", "closed"],
  ["a primary", inPhase("running", "0.0.4.7"), "closed", "primary"],
  ["a resource after it restarts", inPhase("starting", "0.0.4.7"), "primary", "primary"],
  ["a primary that ends", inPhase("stopping", "0.0.4.7"), "primary", "primary"],
  ["a primary that cannot be stopped", inPhase("failed"), "primary", "closed"],
] as const)("[G9] %s", (_, activation, before, use) => {
  expect(portUseOf(activation, before)).toBe(use)
})

test("[G9] the ports of databases, and the nodes that always reach them", () => {
  const database = { kind: "postgresql", name: "data", data: "/var/lib/postgresql/15/main" }
  const db = service("db", { replicas: true, resource: [database] })
  const config = accepted(parse({ ...oneSite(2), service: [db] }))
  const { ports, nodes } = gatedServices(config, nodeId(1))
  expect([...ports]).toEqual([[serviceName("db"), 5_432]])
  expect(nodes).toHaveLength(2)
  expect(gatedServices({ ...config, services: [] }, nodeId(1))).toMatchObject({ nodes: [] })
})
