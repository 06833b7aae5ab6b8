/** [A6.6] What the witness concludes about link incidents from a node's post after a live change. */
import * as v from "valibot"
import { expect, test } from "vitest"
import { withLinks } from "../../../node-agent/control/witness/with-verdict.ts"
import { judge } from "../../../node-agent/status/verdict/verdict.ts"
import { registrationOf } from "../../../protocol/configuration/registration.ts"
import { wallTime } from "../../../protocol/units.ts"
import { reportedVerdictSchema } from "../../../protocol/witness/reported-verdict.ts"
import type { Summary } from "../../../protocol/witness/summaries.ts"
import { conditionStateOf } from "../../../worker/cluster/watch/evidence.ts"
import type { Watch } from "../../../worker/cluster/watch/sites.ts"
import type { Condition } from "../../../worker/portable/alerts/evidence.ts"
import { parseConfiguration } from "../../../worker/portable/arbiter/configuration.ts"
import type { Plain } from "../../support/config-builder.ts"
import { apply, changeableWorld, cluster } from "../../support/configurations.ts"
import { answerWith, statusAt } from "../world/status.ts"
import type { World } from "../world/world.ts"

function on(networks: readonly number[], version: number): Plain {
  const plain = cluster(3, version)
  const links = (id: unknown) => networks.map((network) => `10.0.${network}.${id}:${5405 + network}`)
  return {
    ...plain,
    node: (plain.node as readonly Plain[]).map((node) => ({ ...node, links: links(node.id) })),
  }
}

let lastPost: Summary | undefined

/** The network `cut` of three fails between n1 and n2. */
function started(cut: number): World {
  const world = changeableWorld(on([0, 1, 2], 1), 5)
  const answer = world.witness.receive.bind(world.witness)
  world.witness.receive = (summary, ...rest) => {
    lastPost = summary
    answer(summary, ...rest)
  }
  world.start()
  world.run(10_000)
  for (const way of ["1>2", "2>1"]) world.cuts.add(`${way}/${cut}`)
  world.run(5_000)
  return world
}

function removeSecond(world: World): void {
  expect(apply(world, 1, on([0, 2], 2))).toContain("version 2 is active")
}

/** Of the incident "link is down", if n1 posts `age` ms after it began. */
function standing(world: World, link: string, age = 60_000) {
  const { config, self } = world.core(1)
  const status = statusAt(world, 1)
  const answer = answerWith(status)
  const { state, next_failure } = judge(answer)
  const posted = {
    ...lastPost,
    verdict: { state, next_failure, problems: [], standby_site: [] },
  } as unknown as Summary
  const verdict = v.parse(reportedVerdictSchema, withLinks(posted, answer, config).verdict)
  const parsed = parseConfiguration(JSON.stringify({ ...registrationOf(config), preferred_nodes: [] }))
  if (parsed.kind === "error") throw new Error(parsed.error.detail)
  const watch = {
    nodes: {},
    reports: { [self.site]: { node: self.id, at: age, verdict } },
  } as unknown as Watch
  const [node, peer] = link.split(/[- ]/)
  const labels = { site: self.site, node, peer } as unknown as Condition["labels"]
  const condition = { kind: "link-down", subject: `link ${link}`, labels, beginnings: [wallTime(0)] }
  return conditionStateOf(condition, watch, parsed.value)
}

test("the incident of a removed link ends, also if another link takes its number", () => {
  const world = started(1)
  expect(world.log.filter(({ event }) => event === "link-down")).toHaveLength(1)
  expect(standing(world, "n1-n2 link 2")).toBe("unknown")
  removeSecond(world)
  world.cuts.clear()
  world.run(5_000)
  expect(standing(world, "n1-n2 link 2")).toBe("ended")
  expect(standing(world, "n1-n2 link 3")).toBe("removed")
  expect(standing(world, "n2-n3 link 3")).toBe("removed")
  expect(standing(world, "n1-n2 link 3", 1_000), "the report may be older than the link").toBe("unknown")
})

test("the incident of a renumbered link lasts until the link works", () => {
  const world = started(2)
  removeSecond(world)
  for (const way of ["1>2/1", "2>1/1"]) world.cuts.add(way)
  world.run(5_000)
  expect(standing(world, "n1-n2 link 3")).toBe("unknown")
  world.cuts.clear()
  world.run(20_000)
  expect(standing(world, "n1-n2 link 3")).toBe("removed")
})
