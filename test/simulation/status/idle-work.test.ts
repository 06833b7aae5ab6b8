/** An idle cluster does no work of the order of nodes times services. */
import { expect, test, vi } from "vitest"
import { calmConfigOf } from "../../support/calm.ts"
import { service } from "../../support/config-builder.ts"
import { selfLease } from "../../support/layouts.ts"
import { World } from "../world/world.ts"

const services = [
  service("ledger", selfLease),
  service("web", { ...selfLease, failback_after_s: 1 }),
  service("job", { proof: "operator" }),
]

/** Such work has to look at what each member reports of each service, also at members that run nothing. */
test.each([
  { layout: "1x3", nodes: [1, 2, 3], bystanders: [3] },
  { layout: "2x3", nodes: [1, 2, 3, 4, 5, 6], bystanders: [3, 6] },
] as const)(
  "no idle node of $layout looks at the services of a bystander",
  ({ layout, nodes, bystanders }) => {
    const bare = calmConfigOf(layout)
    const fence = [{ name: "power", agent: "fence_apc", nodes: bare.nodes.map(({ name }) => name) }]
    const world = new World(calmConfigOf(layout, { service: services, fence }), {
      seed: 1,
      healthEvery: 1_000,
    })
    world.start()
    world.run(30_000)
    for (const name of ["ledger", "web", "job"]) expect(world.active(name)).toEqual([1])

    const looks = nodes.flatMap((id) =>
      [...(world.core(id).view?.phases ?? [])]
        .filter(([member]) => member !== id && bystanders.some((each) => each === member))
        .map(([, phases]) => vi.spyOn(phases, "get")),
    )
    expect(looks).toHaveLength(2 * bystanders.length)
    // Longer than a vote lasts, so every vote is renewed meanwhile.
    world.run(20_000)
    expect(looks.map(({ mock }) => mock.calls.length)).toEqual(looks.map(() => 0))
  },
)
