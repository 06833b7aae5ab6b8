/** Removal notices between real cores, and the end of a cluster. The test carries the notices itself. */
import { describe, expect, test } from "vitest"
import { configurePeers, helloFor } from "../../../node-agent/core/link/session.ts"
import { step } from "../../../node-agent/core/node.ts"
import type { NodeState } from "../../../node-agent/core/state.ts"
import { RemovalNotices } from "../../../node-agent/host/datagrams/removal-notices.ts"
import { nodeId } from "../../../protocol/units.ts"
import { oneSite } from "../../support/config-builder.ts"
import { configOf } from "../../support/layouts.ts"
import { start } from "../../unit/core/link/session/pair.ts"
import { World } from "../world/world.ts"
import { formed } from "./rotations.ts"

/** n3 is cut off. The notices of n1 see a next version, without n3 unless `keyOfThird` gives its id a key. */
function cutOff({ version = 2, isOrdered = true, keyOfThird = "" } = {}) {
  const world = formed("1x3")
  for (const other of [1, 2]) world.cut(3, other)
  world.run(3_000)
  const sessions = { first: start(nodeId(1)).sessions, third: start(nodeId(3)).sessions }
  configurePeers(sessions.first, [nodeId(2)])
  const noticesOf = (id: number, seen: Partial<NodeState>) =>
    new RemovalNotices({
      node: Object.assign(Object.create(world.core(id)), seen),
      cryptography: sessions.first.cryptography,
      now: () => world.core(id).steppedAt,
      deliver: (event) => world.event(nodeId(id), event),
    })
  const { config, configuration } = world.core(1)
  const nodes = config.nodes.flatMap((node) => {
    if (node.id !== 3 || keyOfThird === "same") return node
    return keyOfThird === "" ? [] : { ...node, publicKey: keyOfThird }
  })
  const first = noticesOf(1, {
    sessions: sessions.first,
    config: { ...config, version, nodes },
    configuration: { ...configuration, document: isOrdered ? "ordered" : undefined },
  })
  const call = (hello = helloFor(sessions.third, nodeId(1))) => first.answer(hello, "192.0.2.3")
  expect(call()).toBeUndefined()
  world.run(6_000)
  const exitsAfter = (notice: Uint8Array | undefined, run = sessions.third): boolean => {
    if (notice !== undefined) noticesOf(3, { sessions: run }).read(notice)
    return world.runUntil(() => world.host(3).node === undefined, 3_000)
  }
  return { world, call, exitsAfter, hello: helloFor(sessions.third, nodeId(1)) }
}

describe("[LC30] a node that was cut off", () => {
  test.each([
    ["exits if a later version lacks it", {}, true],
    ["exits if its id has another key", { keyOfThird: "other" }, true],
    ["stays if the version still has its key", { keyOfThird: "same" }, false],
    ["stays if the version is not later", { version: 1 }, false],
    ["stays if only an edited file lacks it", { isOrdered: false }, false],
  ])("%s", (_, options, exits) => {
    const { call, exitsAfter } = cutOff(options)
    expect(exitsAfter(call())).toBe(exits)
  })

  test("is reported once, and ignores a notice for an earlier run", () => {
    const { world, call, exitsAfter } = cutOff()
    call()
    expect(exitsAfter(call(), start(nodeId(3), { incarnation: 2 }).sessions)).toBe(false)
    expect(world.log.filter(({ event }) => event === "removed-node-returned")).toHaveLength(1)
  })

  test("is not affected by truncated datagrams", () => {
    const { call, exitsAfter, hello } = cutOff()
    for (const length of hello.keys()) expect(call(hello.subarray(0, length))).toBeUndefined()
    for (const length of [2, 14, 20, 33]) expect(exitsAfter(call()?.subarray(0, length))).toBe(false)
  })
})

test.each([1, 3])(
  "[LC31] only a cluster's last node exits without stopping its services: %i nodes",
  (count) => {
    const world = new World(configOf("1x3", oneSite(count)), { seed: 7 })
    world.start()
    world.run(10_000)
    expect(world.active("ledger")).toEqual([1])
    const node = world.core(1)
    const event = { kind: "operator-commanded", request: 1, command: { kind: "cluster-end" } } as const
    const ends = step(node, event, node.steppedAt).filter(
      ({ kind }) => kind === "exit" || kind === "stop-service",
    )
    expect(ends).toMatchObject(count === 1 ? [{ kind: "exit", keepsServices: true }] : [])
  },
)

test("[FQ17] only an authentic hello of an unknown node reaches the core from a foreign address", () => {
  const { sessions } = start(nodeId(1))
  configurePeers(sessions, [nodeId(2)])
  const node = { ...formed("1x2").core(1), sessions, view: undefined }
  const events: unknown[] = []
  const { cryptography } = sessions
  const notices = new RemovalNotices({
    node,
    cryptography,
    now: () => node.steppedAt,
    deliver: (event) => events.push(event),
  })
  const bytes = helloFor(start(nodeId(3)).sessions, nodeId(1))
  for (const each of [bytes.subarray(0, -1), bytes]) notices.answer(each, "192.0.2.3")
  expect(events).toMatchObject([{ kind: "datagram-received", bytes }])
})
