/** The driver of a `dns` resource without a cluster. */
import type { DriverContext } from "../../../node-agent/resources/context.ts"
import { pointerDriverOf } from "../../../node-agent/resources/drivers.ts"
import type { Attempt } from "../../../node-agent/resources/pointer.ts"
import { failureOf } from "../../../node-agent/resources/resource.ts"
import { assert } from "../../../protocol/assert.ts"
import { clusterConfig } from "../../unit/control/fixtures.ts"
import { contextOf, rightOf, signal } from "../driver-context.ts"

export function attemptAt(epoch: string): Attempt {
  return { right: rightOf(epoch), signal, requireLease: () => undefined }
}

/** `keys` are those of the resource, in the service `db` of the cluster `lab`. Verbs return `ok` or their reason. */
export function drivenName(runtimeDirectory: string, keys: object, virtualIps = ["10.1.0.50/24"]) {
  const ips = virtualIps.map((address, index) => ({ kind: "ip", name: `ip${index}`, address }))
  const resource = [...ips, { monitor_timeout_ms: 30_000, ...keys }]
  const cluster = clusterConfig({ service: [{ name: "db", resource }] })
  const [service] = cluster.services
  const config = service?.pointers?.[0]
  assert(service !== undefined && config !== undefined, "the service has a pointer")
  const logged: string[] = []
  const real = contextOf(runtimeDirectory, {}, (text) => logged.push(text))
  const noted = <Invocation>(invocation: Invocation): Invocation => {
    logged.push(JSON.stringify(invocation))
    return invocation
  }
  const context: DriverContext = {
    ...real,
    run: (each) => real.run(noted(each)),
    ask: (each) => real.ask(noted(each)),
  }
  const driver = pointerDriverOf(config)
  const pointer = driver.pointer(config, { ...context, cluster: cluster.name, resources: service.resources })
  const result = async (verb: Promise<void> | undefined) => (await failureOf(Promise.resolve(verb))) ?? "ok"
  return {
    pointer,
    /** Its log, and the command line, environment and input of each program. */
    logged,
    set: (epoch: string, more: Partial<Attempt> = {}) =>
      result(pointer.set({ ...attemptAt(epoch), ...more })),
    check: (epoch: string) => result(pointer.check(attemptAt(epoch))),
    probe: () => result(pointer.probe?.(signal)),
    doctor: (within = cluster) => driver.checkMachine(config, service, within),
    cluster,
  }
}
