import { closeSync } from "node:fs"
import { join } from "node:path"
import { beforeAll, describe, expect, it, onTestFinished } from "vitest"
import type { NodeState } from "../../../../node-agent/core/state.ts"
import { loadNative, type Native } from "../../../../node-agent/host/kernel/native.ts"
import { ServiceManager } from "../../../../node-agent/host/kernel/service-manager.ts"
import { type Instant, after as later, millis } from "../../../../protocol/units.ts"
import { service } from "../../../support/config-builder.ts"
import { configOf, selfLease } from "../../../support/layouts.ts"
import { temporaryDirectory } from "../../control/fixtures.ts"
import { nodeInView } from "../../core/node-builder.ts"

let native: Native
beforeAll(async () => {
  const loaded = await loadNative()
  if (loaded.kind === "error") throw new Error(loaded.error)
  native = loaded.value
})

const start = 1_000 as Instant

/** Node a1 of three. It runs `web`, a2 runs `ledger`, and a3 is down. */
function stateIn(membership: "gather" | "operational"): NodeState {
  const services = ["web", "ledger"].map((name) => service(name, selfLease))
  const node = nodeInView(configOf("1x3", { service: services }), [1, 2])
  const records = node.config.services.map(({ name }) => ({
    service: name,
    assignment: { owner: name === "web" ? 1 : 2 },
  }))
  return {
    ...node,
    membership: { kind: membership },
    ring: membership === "operational" ? node.ring : undefined,
    ordered: { ...node.ordered, services: records },
    activations: new Map([["web", { phase: "running" }]]),
  } as unknown as NodeState
}

/** A datagram socket, as systemd has it. `received` returns what came, or undefined. */
function manager(name: string) {
  const path = /^[@/]/.test(name) ? name : join(temporaryDirectory(), name)
  const address = Buffer.concat([Buffer.from([1, 0]), Buffer.from(path.replace(/^@/, "\0"))])
  const descriptor = native.declare("socket", "int", ["int", "int", "int"])(1, 2, 0)
  onTestFinished(() => closeSync(descriptor))
  native.declare("bind", "int", ["int", "bytes", "unsigned"])(descriptor, address, address.length)
  const receive = native.declare("recv", "long", ["int", "bytes", "size", "int"])
  const doNotWait = 0x40
  return {
    path,
    received(): string | undefined {
      const bytes = Buffer.alloc(1_000)
      try {
        return bytes.subarray(0, receive(descriptor, bytes, bytes.length, doNotWait)).toString()
      } catch {
        // Nothing has come.
        return undefined
      }
    },
  }
}

describe("the agent tells systemd", () => {
  it.each(["notify", `@quorumbeat-test-${process.pid}`])(
    "over %s that it is ready, and how it is",
    (name) => {
      const { path, received } = manager(name)
      const reported = new ServiceManager(native, start, { NOTIFY_SOCKET: path })
      reported.see(stateIn("gather"), start, true)
      expect(received()).toBe("STATUS=gather, no quorum; 1 of 3 nodes alive; runs web")
      reported.see(stateIn("operational"), start, true)
      expect(received()).toBe("READY=1\nSTATUS=operational, has quorum; 2 of 3 nodes alive; runs web")
      reported.see(stateIn("operational"), start, true)
      expect(received()).toBeUndefined()
      reported.see(stateIn("gather"), start, true)
      expect(received()).toMatch(/^READY=1\nSTATUS=gather, /)
    },
  )

  it("that it is ready if the node finds no ring for a long time, because systemd would kill it", () => {
    const { path, received } = manager("notify")
    const reported = new ServiceManager(native, start, { NOTIFY_SOCKET: path })
    reported.see(stateIn("gather"), later(start, millis(29_000)), true)
    expect(received()).not.toMatch(/READY/)
    reported.see(stateIn("gather"), later(start, millis(30_000)), true)
    expect(received()).toMatch(/^READY=1\n/)
  })

  it("that it is ready only when it takes commands, because scripts give them right after the start", () => {
    const { path, received } = manager("notify")
    const reported = new ServiceManager(native, start, { NOTIFY_SOCKET: path })
    reported.see(stateIn("operational"), start, false)
    expect(received()).not.toMatch(/READY/)
    reported.see(stateIn("operational"), start, true)
    expect(received()).toMatch(/^READY=1\n/)
  })

  it("[H22] to wait longer for its shutdown", () => {
    const { path, received } = manager("notify")
    new ServiceManager(native, start, { NOTIFY_SOCKET: path }).extendTimeout(millis(60_000))
    expect(received()).toBe("EXTEND_TIMEOUT_USEC=60000000")
  })

  it("again what it could not tell", () => {
    const path = join(temporaryDirectory(), "late")
    const reported = new ServiceManager(native, start, { NOTIFY_SOCKET: path })
    reported.see(stateIn("operational"), start, true)
    const { received } = manager(path)
    reported.see(stateIn("operational"), start, true)
    expect(received()).toMatch(/^READY=1\n/)
  })
})

it("processes that the agent starts do not notify on its behalf", () => {
  const environment = { NOTIFY_SOCKET: "/run/systemd/notify", PATH: "/bin" }
  new ServiceManager(undefined, start, environment).see(stateIn("operational"), start, true)
  expect(environment).toEqual({ PATH: "/bin" })
})
