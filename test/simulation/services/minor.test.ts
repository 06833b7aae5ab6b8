/** Where a service runs whose minor resources fail (SPEC MR). The test plays the control processes. */
import { expect, test } from "vitest"
import { redactedStatus } from "../../../node-agent/control/witness/redaction.ts"
import { openProblems } from "../../../node-agent/status/verdict/problems/open.ts"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import type { ServiceConfig } from "../../../protocol/configuration/cluster.ts"
import { millis, nodeId, serviceName } from "../../../protocol/units.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { WitnessedWorld } from "../../support/witnessed-world.ts"
import { answerAt } from "../world/status.ts"

const service = serviceName("ledger")

function started(keys: Partial<ServiceConfig> = {}) {
  const plain = calmConfigOf("1x3")
  const services = plain.services.map((each) => {
    const minor = each.resources
      .slice(0, 1)
      .map((first) => ({ ...first, name: "stats", importance: "preferred" as const }))
    return { ...each, ...keys, resources: [...each.resources, ...minor] }
  })
  const config = { ...plain, services }
  const cluster = new WitnessedWorld(config, { seed: 1, pagesDirectly: true })
  const { world } = cluster
  world.start()
  world.runUntil(() => world.active(service).length > 0, 60_000)
  cluster.run(3)
  /** What each node has found out so far. */
  const known = new Map<number, number>()
  const told = new Map<number, string>()
  /** Returns the owners in turn, while each node lacks this many resources once it has tried them. */
  const owners = (lacking: readonly number[]): string => {
    const seen: number[] = []
    const follow = (): boolean => {
      for (const id of [1, 2, 3]) {
        const isOwner = world.core(id).activations.get(service)?.phase === "running"
        if (isOwner && seen.at(-1) !== id) seen.push(id)
        if (isOwner) known.set(id, lacking[id - 1] ?? 0)
        const lacks = known.get(id)
        const fault = {
          cause: "preferred-failed",
          detail: "stats: exit status 1",
          isUncertain: true,
          lacks,
        } as const
        const expected = lacks ? { ...fault, ...(isOwner && { isImpairment: true as const }) } : undefined
        if (told.get(id) === JSON.stringify(expected)) continue
        told.set(id, JSON.stringify(expected))
        world.event(nodeId(id), { kind: "service-prechecked", service, expected })
      }
      return false
    }
    for (let second = 0; second < 20; second += 2) {
      world.runUntil(follow, 1_000)
      cluster.run(1)
    }
    return seen.join("")
  }
  return { cluster, world, config, owners }
}

test.each([
  [[1, 0, 0], "12"],
  [[1, 1, 0], "123"],
  [[1, 1, 1], "123"],
  [[2, 1, 2], "1232"],
])("[MR5] with nodes that lack %j, the owners are %s", (lacking, expected) => {
  expect(started().owners(lacking)).toBe(expected)
})

test("[MR5] neither a failback nor a move goes to a node that lacks more", () => {
  const { world, owners } = started({ failbackAfter: millis(1_000) })
  expect(owners([1, 0, 0])).toBe("12")
  const request = world.command(1, { kind: "service-move", service, to: nodeId(1) })
  expect(owners([1, 0, 0])).toBe("2")
  expect(JSON.stringify(world.answers.find((each) => each.request === request))).toContain(
    "cannot run a preferred resource",
  )
  expect(judge(answerAt(world, 2)).next_failure.outcome).toBe("survived")
})

test("[MR4] a resource that fails everywhere degrades the status and pages, and a failover still works", () => {
  const { world, config, owners } = started()
  owners([1, 1, 1])
  for (const id of [1, 3]) {
    expect(judge(answerAt(world, id)).state).toBe("degraded")
    expect(openProblems(redactedStatus(answerAt(world, id), config))).toMatchObject([
      { kind: "service-incomplete", text: expect.stringMatching(/without stats: exit status 1$/) },
    ])
  }
  world.kill(3)
  world.run(10_000)
  expect(world.active(service)).toEqual([1])
})

test("[MR6] after a cleanup, a standby that answers before the owner does not get the service", () => {
  const { world, owners } = started()
  owners([1, 1, 1])
  world.command(1, { kind: "service-cleanup", service })
  world.run(1_000)
  world.event(nodeId(1), { kind: "service-prechecked", service, expected: undefined })
  world.run(5_000)
  expect(world.active(service)).toEqual([3])
})

test("[MR7] a resource that fails to stop pages, and a move is refused", () => {
  const { cluster, world } = started()
  cluster.run(40)
  const detail = "stop of stats: exit status 1"
  const expected = { cause: "resource-stuck", detail, isUncertain: true, isImpairment: true } as const
  world.event(nodeId(1), { kind: "service-prechecked", service, expected })
  world.run(3_000)
  const request = world.command(2, { kind: "service-move", service, to: nodeId(2) })
  world.run(5_000)
  expect(JSON.stringify(world.answers.find((each) => each.request === request))).toContain("fails to stop")
  expect(world.active(service)).toEqual([1])
  cluster.run(60)
  expect(cluster.told).toEqual(["trigger: service-stop-failed service ledger"])
})

test.each([
  [[1, 0, 0], true],
  [[1, 1, 1], false],
])("[MR4] with nodes that lack %j, there is one page, and already over is %s", (lacking, isOver) => {
  const { cluster, owners } = started()
  cluster.run(40)
  owners(lacking)
  expect(cluster.told).toEqual(["trigger: service-incomplete service ledger"])
  expect(cluster.receiver.received[0]?.incidents[0]?.isClearing === true).toBe(isOver)
  owners([0, 0, 0])
  cluster.wait(2_400)
  expect(cluster.told.at(-1)).toBe("resolve: service-incomplete service ledger")
})
