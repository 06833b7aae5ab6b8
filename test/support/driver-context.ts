/** The arguments that the agent gives to a driver, for tests that run a resource without a cluster. */
import { monotonicNow } from "../../node-agent/host/kernel/clock.ts"
import {
  createContext,
  type DriverContext,
  type Right,
  type ServiceContext,
} from "../../node-agent/resources/context.ts"
import { after, millis, serviceName } from "../../protocol/units.ts"

/** The context of the resource `db` of the service `db`. */
export function contextOf(
  runtimeDirectory: string,
  more: Partial<ServiceContext> = {},
  log: (text: string) => void = () => undefined,
): DriverContext {
  const cluster = { serviceNodes: () => [], nodes: () => [], replicationPasswords: () => [], environment: {} }
  return createContext({ service: serviceName("db"), runtimeDirectory, ...cluster, ...more }, "db", log)
}

/** A right that expires in `duration` ms. */
export function rightOf(epoch: string, duration = 60_000): Right {
  return { epoch, deadline: after(monotonicNow(), millis(duration)) }
}

/** Never aborted. */
export const { signal } = new AbortController()
