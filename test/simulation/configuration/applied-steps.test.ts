/** The steps that `quorumbeat config apply` plans are accepted one after the other, and no service notices. */
import { expect, test } from "vitest"
import { stepsAt, stepsTo } from "../../../node-agent/cli/config/steps.ts"
import { withVersion } from "../../../node-agent/cli/config/text/cluster-text.ts"
import { documentOf, readDocument } from "../../../node-agent/host/files/configuration-document.ts"
import { readConfigText, sha256Hex } from "../../../node-agent/host/files/toml-file.ts"
import { siteId } from "../../../protocol/units.ts"
import {
  accepted,
  key,
  oneSite,
  type Plain,
  service,
  siteNode,
  sitesOf,
  witness,
} from "../../support/config-builder.ts"
import { tomlOf } from "../../support/configurations.ts"
import { selfLease } from "../../support/layouts.ts"
import { World } from "../world/world.ts"

const ledger = service("ledger", selfLease)

const read = (text: string) => accepted(readConfigText(text, sha256Hex))

/** Two sites of two nodes each, which need the witness, and their service. */
const pairs = (more: Plain): Plain => ({
  ...sitesOf({ north: 2, south: 2 }),
  version: 1,
  service: [ledger],
  ...more,
})

/** A cluster with this file, and where its service runs since when. */
function started(previous: string) {
  const world = new World(read(previous), {
    seed: 5,
    readConfiguration: (document) => readDocument(document)?.config,
  })
  world.start()
  expect(world.runUntil(() => world.active("ledger").length === 1, 60_000)).toBe(true)
  world.run(5000)
  const [owner = 0] = world.active("ledger")
  const epoch = world.epochOf(owner, "ledger")
  return { world, owner, epoch }
}

/** Runs the command with the next file at one node after the other. Returns the versions that each made active. */
function applied(world: World, previous: string, next: string, at: readonly number[]): readonly string[] {
  return at.map((id) => {
    const { config, configuration, self } = world.core(id)
    const present = readDocument(configuration.document ?? "")?.text ?? previous
    const text = withVersion(next, config.version + 1)
    const own = siteId(self.site)
    const steps = stepsAt(stepsTo(config, read(text), text, present, { own }), own)
    for (const step of steps) {
      const isActive = () => world.core(id).config.version === step.to.version
      for (let count = 0; count < 40 && !isActive(); count++) {
        world.command(id, { kind: "configure", document: documentOf(step.text) })
        world.runUntil(isActive, 500)
      }
    }
    world.run(5000)
    return steps.map(({ to }) => to.version).join(" ")
  })
}

test.each([
  {
    what: "goes",
    next: pairs({
      site: [
        { name: "north", tie_breaker: "n1" },
        { name: "south", tie_breaker: "n4" },
      ],
    }),
    versions: ["2", "3 4"],
  },
  {
    what: "is followed by another one",
    next: pairs({ witness: { url: "https://other.example.net", public_key: key(1001) } }),
    versions: ["2", "3 4 5"],
  },
  {
    what: "stays, and both sites get other votes",
    next: pairs({
      witness,
      node: [1, 2, 3, 4].map((id) => ({
        ...siteNode(id, id < 3 ? "north" : "south"),
        votes: id % 2 === 1 ? 2 : 1,
      })),
    }),
    versions: ["2", "3"],
  },
])("[LC1] [LC14] the witness of several sites $what, by one command at each site", ({ next, versions }) => {
  const previous = tomlOf(pairs({ witness }))
  const { world, owner, epoch } = started(previous)
  expect(applied(world, previous, tomlOf(next), [1, 3])).toEqual(versions)
  const last = Number(versions.join(" ").split(" ").at(-1))
  expect([1, 2, 3, 4].map((id) => world.core(id).config.version)).toEqual([last, last, last, last])
  expect(world.epochOf(owner, "ledger")).toBe(epoch)
  expect(world.violations).toEqual([])
})

test("[LC9] one of two nodes gets another address on their only link, and no service notices", () => {
  const of = (address: string): Plain => ({
    ...oneSite(2),
    version: 1,
    witness,
    node: [
      { ...siteNode(1, "north"), links: ["10.0.0.1"] },
      { ...siteNode(2, "north"), links: [address] },
    ],
    service: [ledger],
  })
  const previous = tomlOf(of("10.0.0.2"))
  const { world, owner, epoch } = started(previous)
  expect(applied(world, previous, tomlOf(of("10.0.0.9")), [1])).toEqual(["2 3 4"])
  expect(world.core(1).config.nodes.map(({ links }) => links)).toEqual([
    [{ host: "10.0.0.1", port: 5405 }],
    [{ host: "10.0.0.9", port: 5405 }],
  ])
  expect(world.core(1).view?.members).toEqual([1, 2])
  expect(world.epochOf(owner, "ledger")).toBe(epoch)
  expect(world.violations).toEqual([])
})

test("[LC1] [LC3] a pair with a tie-breaker gets a third node in two steps, and its service stays", () => {
  const of = (count: number, site: Plain): Plain => ({
    ...oneSite(count),
    version: 1,
    site: [{ name: "north", ...site }],
    service: [ledger],
  })
  const previous = tomlOf(of(2, { tie_breaker: "n1" }))
  const { world, owner, epoch } = started(previous)
  expect(applied(world, previous, tomlOf(of(3, {})), [1])).toEqual(["2 3"])
  expect(world.epochOf(owner, "ledger")).toBe(epoch)
  expect(world.violations).toEqual([])
})
