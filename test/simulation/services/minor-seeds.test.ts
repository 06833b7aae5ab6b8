/**
 * Drawn faults in a cluster whose preferred resources break (SPEC MR5, MR6). The seeds are fresh at each run.
 * `FIRST=1 SEEDS=100` starts at another seed and runs more of them.
 */
import { expect, test } from "vitest"
import { planOf } from "../../../node-agent/core/service/plan/plan.ts"
import { createRandom, draw } from "../../../node-agent/core/step/random.ts"
import { modelOfStatus } from "../../../node-agent/status/preview/site-model.ts"
import { openProblems } from "../../../node-agent/status/verdict/problems/open.ts"
import { millis, type NodeId, nodeId, serviceName } from "../../../protocol/units.ts"
import { calmConfigOf } from "../../support/calm.ts"
import { answerAt, statusAt } from "../world/status.ts"
import { World } from "../world/world.ts"

const service = serviceName("ledger")
const first = Number(process.env.FIRST ?? Math.floor(Date.now() / 1000))
const seeds = Array.from({ length: Number(process.env.SEEDS ?? 4) }, (_, index) => first + index)

/** Plays the control processes. Each learns what it lacks by running the service, and forgets it when it ends. */
class MinorWorld {
  readonly world: World
  readonly ids: readonly NodeId[]
  /** By node: how many preferred resources fail there. */
  readonly broken = new Map<NodeId, number>()
  readonly #known = new Map<string, number>()

  constructor(seed: number, layout: "1x2" | "1x3", keys: object) {
    const plain = calmConfigOf(layout)
    const services = plain.services.map((each) => {
      const minor = each.resources
        .slice(0, 1)
        .flatMap((resource) =>
          ["app", "stats"].map((name) => ({ ...resource, name, importance: "preferred" as const })),
        )
      return { ...each, ...keys, resources: [...each.resources, ...minor] }
    })
    this.world = new World({ ...plain, services }, { seed })
    this.ids = plain.nodes.map(({ id }) => id)
    this.world.start()
  }

  get owner(): NodeId {
    expect(this.world.active(service)).toHaveLength(1)
    return this.world.active(service)[0] ?? nodeId(0)
  }

  run(duration: number): void {
    this.world.runUntil(() => {
      for (const id of this.ids) this.#report(id)
      return false
    }, duration)
  }

  cleanUp(id: NodeId): void {
    this.world.command(id, { kind: "service-cleanup", service })
    this.#known.clear()
  }

  #report(id: NodeId): void {
    const { node, control, controlLife } = this.world.host(id)
    if (node === undefined || !control) return
    const life = `${id} ${node.incarnation} ${controlLife}`
    const isImpairment = node.activations.get(service)?.phase === "running" || undefined
    if (isImpairment) this.#known.set(life, this.broken.get(id) ?? 0)
    const lacks = this.#known.get(life) || undefined
    const told = node.expectedObstacles?.get(service)
    if (told?.lacks === lacks && (told === undefined || (lacks && told.isImpairment === isImpairment))) return
    const fault = {
      cause: "preferred-failed",
      detail: "app: exit status 1",
      isUncertain: true,
      isImpairment,
      lacks,
    } as const
    this.world.event(id, { kind: "service-prechecked", service, expected: lacks ? fault : undefined })
  }
}

/** Each fault is a pair of its beginning and its repair. */
function faultsOn({ world, ids }: MinorWorld, id: NodeId): readonly (readonly (() => void)[])[] {
  return [
    [() => world.kill(id), () => world.start(id)],
    [() => world.powerOff(id), () => world.start(id)],
    [() => world.powerOff(...ids), () => world.start()],
    [() => world.loseControl(id), () => world.connectControl(id)],
    [() => world.cut(id, (id % ids.length) + 1), () => world.heal()],
  ]
}

/** The service settles on a node that lacks the least, and each member knows whether it is complete there. */
function expectSettled(cluster: MinorWorld): void {
  const { world, ids, broken } = cluster
  cluster.run(90_000)
  const { owner } = cluster
  const epoch = world.epochOf(owner, service)
  cluster.run(15_000)
  expect(world.violations).toEqual([])
  expect(world.epochOf(owner, service)).toBe(epoch)
  expect(broken.get(owner)).toBe(Math.min(...broken.values()))
  for (const id of ids)
    expect(openProblems(answerAt(world, id)).some(({ kind }) => kind === "service-incomplete")).toBe(
      broken.get(owner) !== 0,
    )
}

function expectPreviewedStandby(cluster: MinorWorld): void {
  const { world, owner } = cluster
  const command = { kind: "node-standby", node: owner } as const
  const { outcomes } = planOf(modelOfStatus(world.config, statusAt(world, owner)), [
    { kind: "command", command },
  ])
  world.command(owner, command)
  world.runUntil(() => world.active(service).some((id) => id !== owner), 30_000)
  expect(outcomes.get(service)).toMatchObject({ node: cluster.owner })
}

test.each(seeds)(
  "[MR5] [MR6] seed %i: the best node runs the service after faults, and after a restart of all agents",
  (seed) => {
    const random = createRandom(Math.imul(seed, 0x2c1b3c6d))
    const below = (limit: number): number => Math.floor(draw(random) * limit)
    const cluster = new MinorWorld(
      seed,
      below(3) === 0 ? "1x2" : "1x3",
      below(2) === 0 ? { failbackAfter: millis(2_000) } : {},
    )
    const { world, ids, broken } = cluster
    const someNode = (): NodeId => nodeId(1 + below(ids.length))
    for (const id of ids) broken.set(id, below(3))
    cluster.run(15_000)
    for (let round = 0; round < 8; round += 1) {
      broken.set(someNode(), below(3))
      cluster.run(below(500))
      const faults = faultsOn(cluster, someNode())
      for (const act of faults[below(faults.length)] ?? []) {
        act()
        cluster.run(below(8_000))
      }
    }
    cluster.run(60_000)
    cluster.cleanUp(someNode())
    expectSettled(cluster)
    broken.set(cluster.owner, 1 + below(2))
    cluster.run(below(2_000))
    world.kill(...ids)
    world.start()
    expectSettled(cluster)
    expectPreviewedStandby(cluster)
  },
  60_000,
)

test("[MR5] a preview passes over the first node if that lacks a preferred resource", () => {
  const cluster = new MinorWorld(1, "1x3", {})
  for (const id of cluster.ids) cluster.broken.set(id, id === 1 ? 1 : 0)
  expectSettled(cluster)
  expectPreviewedStandby(cluster)
  expect(cluster.owner).toBe(3)
})
