/** Random faults in all layouts with features that the random clusters do not have: spare links, fence devices and services that stay apart. */
import { describe, expect, test } from "vitest"
import { node, type Plain, service } from "../support/config-builder.ts"
import { configOf, type LayoutName, layoutNames, selfLease } from "../support/layouts.ts"
import { runChaos } from "./faults/chaos.ts"
import type { World } from "./world/world.ts"

const seeds = Array.from({ length: Number(process.env.SEEDS ?? 1) }, (_, index) => index + 1)
const faults = 20
const unharmed = { violations: [], stuck: undefined }

function withSpare(layout: LayoutName, spare: string): Plain {
  const nodes = configOf(layout).nodes.map(({ id, site, wan }) =>
    node(id, site, { links: [`10.0.0.${id}`, spare], ...(wan && { wan: wan.host }) }),
  )
  return { node: nodes }
}

describe.each([
  ["1x2", "serial:/dev/ttyS0"],
  ["2x2", "serial:/dev/ttyS0"],
  ["1x2", "disk:/dev/sdx"],
  ["1x3", "disk:/dev/sdx"],
  ["2x2", "disk:/dev/sdx"],
  ["2x3", "disk:/dev/sdx"],
] as const)("[SL2] [I1] [I2] [P1] %s with the spare link %s", (layout, spare) => {
  /** The network fails now and then, so that the spare link is used. */
  const alongside = (world: World): void => {
    if (!world.cuts.delete("/0")) world.cuts.add("/0")
  }
  test.each(seeds)("seed %i", (seed) => {
    const config = configOf(layout, withSpare(layout, spare))
    expect(runChaos({ config, seed, faults, alongside })).toMatchObject(unharmed)
  })
})

describe.each(layoutNames)("%s", (layout) => {
  const { nodes } = configOf(layout)

  test.each(seeds)("[I1] [P1] with a fence device, seed %i", (seed) => {
    const fence = [{ name: "rack", agent: "fence_any", nodes: nodes.map(({ name }) => name) }]
    const config = configOf(layout, { fence, service: [service("ledger", { proof: "operator" })] })
    // A service whose owner is at another site may wait for an operator.
    const until = layout.startsWith("1") ? "recovery" : "violation"
    expect(runChaos({ config, seed, faults, until })).toMatchObject(unharmed)
  })

  test.each(seeds)("[S18] services apart never act on one node, seed %i", (seed) => {
    const apart = [
      service("ledger", selfLease),
      service("archive", { ...selfLease, anti_affinity: ["ledger"] }),
    ]
    const onWorld = (world: World): void => {
      const look = (): void => {
        expect(world.active("archive").filter((id) => world.active("ledger").includes(id))).toEqual([])
        world.after(50, look)
      }
      look()
    }
    const config = configOf(layout, { service: apart })
    expect(runChaos({ config, seed, faults, onWorld, until: "violation" })).toMatchObject(unharmed)
  })
})
