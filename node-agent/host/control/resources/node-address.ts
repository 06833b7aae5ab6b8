/**
 * A virtual IP that the configuration also gives to this node (SPEC C21). The core never starts its service.
 * The address is on an interface all the same, so it must count as stopped, and a stop must leave it there.
 */
import { failed, type Resource } from "./resource.ts"

/** `isOwn` is asked each time, because links change while the agent runs. */
export function unlessNodeAddress(ip: Resource, isOwn: () => boolean): Resource {
  const cancel = () => undefined
  return {
    config: ip.config,
    start: (epoch, deadline) =>
      isOwn() ? failed("it is an address of this node") : ip.start(epoch, deadline),
    stop: (epoch) => (isOwn() ? { failure: Promise.resolve(undefined), cancel } : ip.stop(epoch)),
    monitor: (epoch) =>
      isOwn() ? { finding: Promise.resolve({ kind: "stopped" }), cancel } : ip.monitor(epoch),
    obstacle: async () => (isOwn() ? undefined : await ip.obstacle()),
    close: () => ip.close(),
  }
}
