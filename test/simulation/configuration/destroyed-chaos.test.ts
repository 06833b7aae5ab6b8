/**
 * [LC21] Sites are destroyed amid other faults, and an operator removes them at random nodes and instants.
 * `SEEDS=200 FIRST=1000` runs more or different seeds.
 */
import { describe, expect, test } from "vitest"
import { createRandom, draw } from "../../../node-agent/core/step/random.ts"
import { type SiteId, siteId } from "../../../protocol/units.ts"
import { accepted, type Plain, parse, service, sitesOf, witness } from "../../support/config-builder.ts"
import { selfLease } from "../../support/layouts.ts"
import { runChaos } from "../faults/chaos.ts"
import { documentOf, readDocument } from "../faults/documents.ts"
import type { World } from "../world/world.ts"

const count = Number(process.env.SEEDS ?? 1)
const first = Number(process.env.FIRST ?? 123)
const seeds = Array.from({ length: count }, (_, index) => first + index)

const layouts: Readonly<Record<string, Plain>> = {
  "two sites and a witness": { ...sitesOf({ a: 2, b: 1 }), witness },
  "three sites": sitesOf({ a: 1, b: 1, c: 1 }),
  "four sites and a witness": { ...sitesOf({ a: 1, b: 1, c: 1, d: 1 }), witness },
}

/** Destroys sites permanently; operators then remove them. */
class Disaster {
  readonly #random: () => number
  readonly #plain: Plain
  readonly #destroyed: SiteId[] = []
  active = 1

  constructor(seed: number, plain: Plain) {
    const random = createRandom(seed * 31 + 7)
    this.#random = () => draw(random)
    this.#plain = plain
  }

  begin(world: World): void {
    const start = world.start.bind(world)
    world.start = (...ids) => {
      const chosen = ids.length > 0 ? ids : [...world.hosts.keys()]
      const left = chosen.filter((id) => !this.#destroyed.includes(world.host(id).site as SiteId))
      if (left.length > 0) start(...left)
    }
  }

  perhaps(world: World): void {
    const sites = [...new Set([...world.hosts.values()].map(({ site }) => siteId(site)))]
    const left = sites.filter((site) => !this.#destroyed.includes(site))
    const chosen = left[Math.floor(this.#random() * left.length)]
    if (chosen !== undefined && left.length > 1 && this.#random() < 0.12) {
      this.#destroyed.push(chosen)
      world.powerOff(...[...world.hosts.values()].filter(({ site }) => site === chosen).map(({ id }) => id))
    }
    if (this.#destroyed.length > 0) this.#remove(world)
  }

  #remove(world: World): void {
    const up = [...world.hosts.values()].filter(({ node, frozen }) => node !== undefined && !frozen)
    const at = up[Math.floor(this.#random() * up.length)]
    if (at?.node === undefined) return
    const { version, sites } = at.node.config
    this.active = Math.max(this.active, version)
    if (!sites.some(({ name }) => this.#destroyed.includes(name))) return
    const isLeft = (name: unknown) => !this.#destroyed.includes(name as SiteId)
    const next = {
      ...this.#plain,
      version: version + 1,
      site: (this.#plain.site as Plain[]).filter(({ name }) => isLeft(name)),
      node: (this.#plain.node as Plain[]).filter(({ site }) => isLeft(site)),
    }
    world.command(at.id, { kind: "configure", document: documentOf(next), destroyed: this.#destroyed })
  }
}

let removed = 0

describe.each(Object.keys(layouts))("[LC21] [I1] [I2] [I3] [I4] [P1] %s", (layout) => {
  test.each(seeds)("seed %i", (seed) => {
    const plain = { ...layouts[layout], version: 1, service: [service("ledger", selfLease)] }
    const disaster = new Disaster(seed, plain)
    const { violations, stuck } = runChaos({
      config: accepted(parse(plain)),
      seed,
      faults: 60,
      until: "violation",
      world: { readConfiguration: readDocument },
      onWorld: (world) => disaster.begin(world),
      alongside: (world) => disaster.perhaps(world),
    })
    if (disaster.active > 1) removed++
    expect({ layout, seed, violations, stuck }).toEqual({ layout, seed, violations: [], stuck: undefined })
  })
})

test("[LC21] sites were removed amid all that", () => {
  expect(removed).toBeGreaterThan(0)
})
