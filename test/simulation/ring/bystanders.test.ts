/** SPEC T21: the death of a node that runs nothing restarts no service, with the timings that commands write. */

import { expect, test } from "vitest"
import { withTimingsForServices } from "../../../node-agent/cli/config/text/timings-text.ts"
import { TomlEditor } from "../../../node-agent/cli/config/text/toml-editor.ts"
import type { File } from "../../../node-agent/cli/joining/node-steps.ts"
import { documentOf, readDocument } from "../../../node-agent/host/files/configuration-document.ts"
import { statusOf } from "../../../node-agent/status/report/status.ts"
import type { ClusterConfig, ProfileName } from "../../../protocol/configuration/cluster.ts"
import { answerBeforeRestart } from "../../../protocol/proof-sheet/durations.ts"
import { renewalGap, ringAt } from "../../../protocol/proof-sheet/next-ring.ts"
import { fileOf, initialised, invited, withServices, withSettings } from "../../support/invited.ts"
import { isLongRun } from "../../support/long-run.ts"
import { World } from "../world/world.ts"
import { Site } from "./bystanders.ts"

/** Node 1, the representative and coordinator, may run no service. */
function withIdleFirst({ text, active }: File): ClusterConfig {
  const others = active.nodes.slice(1).map(({ name }) => name)
  const edit = (file: TomlEditor, _: unknown, index: number) => file.set(["service", index, "nodes"], others)
  return fileOf(active.services.reduce(edit, new TomlEditor(text)).text).active
}

/** The representative dies while it holds the token, which is the worst case. A long run adds others. */
function expectNoRestart(site: Site, config: ClusterConfig): void {
  const bound = renewalGap(config.timings, ringAt(config, "north"))
  const { idle } = site
  const [middle = 1, last = 1] = [idle[idle.length >> 1], idle.at(-1)]
  const more = [
    [1, 0.01],
    [middle, 0.1],
    [middle, 0.7],
    [last, 0.4],
  ] as const
  for (const [victim, phase] of [[1, 0.99] as const, ...(isLongRun ? more : [])]) {
    if (!site.idle.includes(victim)) continue
    const { stops, reported, renewed } = site.dies(victim, phase)
    const what = `n${victim} at ${phase}`
    expect(stops, what).toBe(0)
    expect(reported, what).toBeGreaterThan(0)
    expect(reported, what).toBeLessThanOrEqual(bound.reported)
    expect(renewed, what).toBeLessThanOrEqual(bound.renewed)
  }
}

type Case = readonly [profile: ProfileName, nodes: number, services: number]

const sizes = (profile: ProfileName, largest: number): readonly Case[] =>
  Array.from({ length: largest - 2 }, (_, index) => [profile, index + 3, 1])

const cases: readonly Case[] = isLongRun
  ? [
      ...(["industrial", "energy", "relaxed"] as const).flatMap((profile) => sizes(profile, 30)),
      ...sizes("fast", 5),
      ...[3, 8, 16, 30].flatMap((nodes) =>
        [2, 8, 32].map((services): Case => ["industrial", nodes, services]),
      ),
      ["energy", 30, 32],
      ["relaxed", 30, 32],
      ["fast", 5, 32],
    ]
  : [
      ["industrial", 8, 1],
      ["industrial", 9, 8],
      ["energy", 12, 1],
      ["fast", 4, 1],
    ]

test.each(cases)(
  "[T21] %s, %i nodes, %i services: no restart, and the gap keeps its bound",
  (profile, nodes, services) => {
    const config = withIdleFirst(withServices(invited(initialised(profile), nodes), services))
    expectNoRestart(new Site(config), config)
  },
)

test.each(isLongRun ? [3, 8, 12, 20, 30] : [6])(
  "[T21] %i nodes, with a witness and a second site",
  (nodes) => {
    const { text, active } = invited(invited(initialised("industrial", "witness"), nodes), 1, "south")
    const extended = new TomlEditor(text).set(["ticket", 0, "sites"], ["north", "south"]).text
    const config = withIdleFirst(fileOf(withTimingsForServices(extended, active)))
    expectNoRestart(new Site(config), config)
  },
)

test("[T21] with the lease of the profile, twelve nodes restart a service, and the status says so", () => {
  const site = new Site(
    withIdleFirst(withSettings(invited(initialised("industrial"), 12), { lease_ms: 400 })),
  )
  const [member] = site.members
  const status = member && statusOf(member.node, member.node.steppedAt)
  expect(status?.configuration.lease_warning).toContain("Set lease_ms = 450 in [timings]")
  expect(status?.forecast?.find(({ name }) => name === "n1")?.services[0]?.reason).toContain("may restart")
  expect(site.dies(1, 0.99).stops).toBe(1)
})

test.each(["industrial", "energy"] as const)(
  "[S6] %s, two nodes: the service stays if the witness answers in time",
  (profile) => {
    const config = withIdleFirst(invited(initialised(profile, "witness"), 2))
    const stopsWith = (answer: number) =>
      new Site(config, { witnessDelay: answer / 2, jitter: 0 }).dies(1, 0.99).stops
    expect(stopsWith(answerBeforeRestart(config, ringAt(config, "north")))).toBe(0)
    expect(stopsWith(600)).toBe(1)
  },
)

test.each<readonly [ProfileName, number]>(
  isLongRun
    ? [
        ["industrial", 9],
        ["industrial", 30],
        ["energy", 16],
        ["energy", 28],
      ]
    : [["industrial", 9]],
)("[T21] [LC5] %s: the version that adds node %i restarts no service", (profile, nodes) => {
  const before = invited(initialised(profile, "witness"), nodes - 1)
  const after = invited(before, nodes)
  const world = new World(before.active, {
    lanDelay: 0.1,
    readConfiguration: (document) => readDocument(document)?.config,
  })
  world.start()
  world.run(3_000)
  world.processors.cost = { step: 0.45 }
  const logged = world.log.length
  world.command(1, { kind: "configure", document: documentOf(after.text, undefined) })
  world.run(3_000)
  expect(world.core(nodes - 1).config.checksum).toBe(after.active.checksum)
  expect(world.log.slice(logged).filter(({ event }) => event === "service-stopping")).toEqual([])
  expect(world.active("s1")).toHaveLength(1)
  expect(world.violations).toEqual([])
})
