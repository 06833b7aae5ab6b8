import { expect, test } from "vitest"
import { ServiceManager } from "../../../node-agent/host/kernel/service-manager.ts"
import { Shutdown } from "../../../node-agent/realtime/shutdown.ts"
import { instant, nodeId } from "../../../protocol/units.ts"
import { resource, service } from "../../support/config-builder.ts"
import { clusterConfig } from "../control/fixtures.ts"

const slow = (name: string, timeout: number, more: object = {}) =>
  service(name, { resource: [{ ...resource(name), stop_timeout_ms: timeout }], ...more })

test("[H22] the control process has the time to stop the services and clones of its node", () => {
  const shutdown = new Shutdown(new ServiceManager(undefined, instant(0), {}), clusterConfig(), nodeId(1))
  expect(shutdown.controlTimeout).toBe(10_000)
  const services = [
    ...[slow("db", 100_000), slow("cache", 5_000), slow("elsewhere", 900_000, { nodes: ["a2"] })],
    slow("proxy", 30_000, { clone: true }),
  ]
  shutdown.configure(clusterConfig({ service: services }))
  expect(shutdown.controlTimeout).toBe(270_000)
  // They may still be stopping.
  shutdown.configure(clusterConfig())
  expect(shutdown.controlTimeout).toBe(270_000)
})
