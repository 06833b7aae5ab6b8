import { expect, test } from "vitest"
import { toHtml } from "../../../worker/portable/dashboard/html.ts"
import type { LinkRow, Overview } from "../../../worker/portable/dashboard/overview.ts"
import { heartbeats } from "../../../worker/portable/dashboard/pages/heartbeats.ts"

/** The text of the page of n1, in a site of 30 nodes. `changed` applies to what n1 receives from a node. */
function textOf(changed: Readonly<Record<string, Partial<LinkRow>>>, kind = "healthy"): string {
  const good = { link: 1, state: "up", rttMs: 0.25, jitterMs: 0.02, lossPercent: 0, reason: undefined }
  const links = Array.from({ length: 29 }, (_, index) => `n${index + 2}`).flatMap((peer) => [
    { ...good, from: peer, to: "n1", ...changed[peer] },
    { ...good, from: "n1", to: peer },
  ])
  const data = {
    ...{ from: "n1", links, addresses: [], verdict: { kind }, witness: { detail: "" } },
    sites: [{ name: "north" }, { name: "south" }],
    nodes: [
      { name: "n1", site: "north", toWitness: { state: "up", label: "Reachable" } },
      { name: "s1", site: "south" },
    ],
    paths: [{ between: ["north", "south"], state: "cut", label: "Silent", below: "heard 9 s ago" }],
  } as unknown as Overview
  return toHtml(heartbeats(data, { canOperate: false })).replace(/(<[^>]*>|\s)+/g, " ")
}

test("the worst links come first, and most of the others are folded away", () => {
  const text = textOf({ n30: { state: "down" }, n20: { state: "suspect" }, n25: { lossPercent: 0.5 } })
  expect(text.match(/n\d+(?= link 1)/g)?.slice(0, 4)).toEqual(["n30", "n20", "n25", "n2"])
  expect(text).toContain("Not fully up: 2 of 29 links inside the site, a path between sites.")
  expect(text).toContain("21 more, all up")
})

test("what is not measured has no figure", () => {
  const text = textOf({ n2: { rttMs: undefined, jitterMs: 0 }, n3: { state: "down" } })
  expect(text).toContain("n2 link 1 not measured Up jitter and loss not measured")
  expect(text).toContain("n3 link 1 not measured Down jitter and loss not measured")
  expect(text).toContain("n4 link 1 0.25 ms Up jitter 0.02 ms loss 0 %")
  expect(text).toContain("south Silent heard 9 s ago quorumbeat ping s1")
  expect(text).toContain("site south Not measured n1 Reachable")
})

test("the figures of an agent that hangs are not shown", () => {
  expect(textOf({}, "hangs")).not.toContain("0.25 ms")
})
