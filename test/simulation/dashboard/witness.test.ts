/** The witness's overview shows what a node's does, from the posts of simulated agents. */
import { expect, test } from "vitest"
import { overviewOf } from "../../../node-agent/status/verdict/overview/overview.ts"
import { reportedOverview } from "../../../node-agent/status/verdict/overview/reported.ts"
import { overviewBytesMax } from "../../../protocol/witness/reported-overview.ts"
import { expectSameAsNode } from "./reporting.ts"
import { type SceneName, seen } from "./scenes.ts"

test.each<SceneName>(["pair", "pair without its spare"])(
  "[A2] %s: the same as on a node, and repeating it is no change",
  (name) => expectSameAsNode(name, 1),
)

test("30 nodes with 32 replicated services keep their verdict, owners and losses", () => {
  const { answer, config } = seen("32 services")
  const small = overviewOf(answer, config, 0)
  const nodes = Array.from({ length: 15 }, (_, index) =>
    small.nodes.map((node) => ({ ...node, name: `${node.name}-rack-${index}.example.com` })),
  ).flat()
  const replicas = nodes.map(({ name }) => ({ node: name, role: "following", inSync: true }))
  const sent = reportedOverview({
    ...small,
    nodes,
    services: small.services.map((each) => ({ ...each, replicas })),
  })
  expect(JSON.stringify(sent).length).toBeLessThanOrEqual(overviewBytesMax)
  expect(sent?.services.filter(({ owner, successors }) => owner && successors)).toHaveLength(32)
  expect(sent?.nodes.filter(({ ifLost }) => ifLost)).toHaveLength(30)
})
