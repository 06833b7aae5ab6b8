// The steps with which `quorumbeat node remove` removes a node.

import { describe, expect, test } from "vitest"
import { findSelf } from "../../../../node-agent/cli/config/this-node.ts"
import { removalPlan } from "../../../../node-agent/cli/operator/removal-plan.ts"
import { withChange } from "../../../../node-agent/core/service/plan/hypothesis.ts"
import { documentOf } from "../../../../node-agent/host/files/configuration-document.ts"
import { readConfigText, sha256Hex } from "../../../../node-agent/host/files/toml-file.ts"
import { evacuationObstacle } from "../../../../node-agent/status/preview/moves.ts"
import { type SiteFacts, siteModel } from "../../../../node-agent/status/preview/site-model.ts"
import type { ClusterConfig } from "../../../../protocol/configuration/cluster.ts"
import { siteLayout } from "../../../../protocol/configuration/votes.ts"
import { nodeId } from "../../../../protocol/units.ts"
import { accepted, key } from "../../../support/config-builder.ts"

const witness = `[witness]\nurl = "https://witness.example"\npublic_key = "${key(9)}"\n`
const web = (nodes: string) =>
  `[[service]]\nname = "web"\nnodes = ${nodes}\n[[service.resource]]\nkind = "ip"\nname = "ip"\naddress = "10.0.0.50/24"\n`

/** `more` follows the keys of the site. */
function fileOf(votes: readonly number[], more = "", version = 1) {
  const nodes = votes.map(
    (count, index) =>
      `[[node]]\nid = ${index + 1}\nname = "a${index + 1}"\nsite = "a"\nvotes = ${count}\nlinks = ["10.0.0.${index + 1}"]\npublic_key = "${key(index + 1)}"\n`,
  )
  const text = `cluster = "lab"\nversion = ${version}\n${nodes.join("")}[[site]]\nname = "a"\n${more}\n`
  return { text, active: accepted(readConfigText(text, sha256Hex)) }
}

/** Run on a1. */
function plan(
  file: ReturnType<typeof fileOf>,
  name: string,
  members = file.active.nodes.map(({ id }) => +id),
) {
  return removalPlan(file, findSelf(file.active, name), findSelf(file.active, "a1"), members.map(nodeId))
}

function votesIn({ to }: { readonly to: ClusterConfig }): string {
  const { voters } = siteLayout(to, findSelf(to, "a1").site)
  return voters.map(({ votes }) => votes).join("")
}

describe("[LC3] [V7] the votes before the node leaves, and after", () => {
  test.each([
    ["3 to 2", [1, 1, 1], "", "/ 11 21"],
    ["3 to 2 with a witness", [1, 1, 1], witness, "/ 11"],
    ["2 to 1", [1, 1], 'tie_breaker = "a1"', "/ 1"],
    ["2 to 1 with a witness", [1, 1], witness, "/ 1"],
    ["the tie-breaker of a pair", [1, 1], 'tie_breaker = "a2"', "11 21 / 1"],
    ["a pair without a tie-breaker", [1, 1], "", "21 / 1"],
    ["a node with most votes", [1, 4], witness, "13 12 11 / 1"],
    ["the tie-breaker of four", [1, 1, 1, 1], 'tie_breaker = "a4"', "/ 1111 111"],
  ])("%s", (_, votes, more, expected) => {
    const { before, after } = plan(fileOf(votes, more), `a${votes.length}`)
    expect([...before.map(votesIn), "/", ...after.map(votesIn)].join(" ")).toBe(expected)
  })
})

test("services and fence devices lose the node, and no service stops", () => {
  const fences = `[[fence]]\nname = "pdu"\nagent = "fence_apc"\nnodes = ["a1", "a2", "a3"]\nplugs = { a1 = "1", a2 = "2", a3 = "3" }
[[fence]]\nname = "bmc"\nagent = "fence_ipmilan"\nnodes = ["a3"]\n`
  const { after, next } = plan(fileOf([1, 1, 1], witness + web('["a3", "a1", "a2"]') + fences), "a3")
  expect(next.services).toMatchObject([{ nodes: [1, 2] }])
  expect(next.fences).toMatchObject([{ name: "pdu", nodes: [{ node: 1 }, { node: 2 }] }])
  expect(after.flatMap(({ change }) => change.replacedServices)).toEqual([])
})

test("is refused if a service or the quorum depends on the node", () => {
  expect(() => plan(fileOf([1, 1, 1], web('["a3"]')), "a3")).toThrow("only a3 can run web")
  expect(() => plan(fileOf([1, 1, 1]), "a3", [1, 3])).toThrow("would have no quorum without a3")
})

describe("[LC23] with an unfinished change", () => {
  function unfinished(file: ReturnType<typeof fileOf>, { text }: ReturnType<typeof fileOf>) {
    const { site } = findSelf(file.active, "a1")
    const nextStep = {
      document: documentOf(text, undefined),
      site,
      destroyed: [],
      lastVersion: 2,
      newestKey: undefined,
    }
    return { ...file, active: { ...file.active, nextStep } }
  }

  test("a node that joined and never started is removed, and the first one gets its single vote back", () => {
    const file = unfinished(fileOf([2, 1], witness), fileOf([1, 1], witness, 2))
    expect(plan(file, "a2", [1]).after.map(votesIn)).toEqual(["1"])
  })

  test("an interrupted removal continues", () => {
    const file = unfinished(fileOf([1, 1, 1, 1]), fileOf([1, 1, 1], "", 2))
    expect(plan(file, "a4", [1, 2, 3]).after.map(votesIn)).toEqual(["111"])
  })
})

test("a primary's node is removed only if a node that could take over is in sync", () => {
  const { active } = fileOf([1, 1, 1], web('["a1", "a2", "a3"]'))
  const leaving = findSelf(active, "a3")
  const removal = (...inSync: readonly string[]) => {
    const replicas = active.nodes.map(({ name }) => ({ node: name, in_sync: inSync.includes(name) }))
    const services = [{ name: "web", state: "running", owner: "a3", unable: [], replicas }]
    const model = siteModel(active, leaving.site, { standby: ["a2"], services } as unknown as SiteFacts)
    const tickets = active.tickets.map(({ name }) => name)
    return evacuationObstacle(withChange(model, { kind: "gain-tickets", tickets }), leaving)
  }
  expect(removal("a3")).toContain("no node that could take it is in sync")
  expect(removal("a3", "a2")).toContain("no node that could take it is in sync")
  expect(removal("a3", "a1")).toBeUndefined()
})
