/** SPEC QD9: what the witness reports about the members and the quorum of a site, also if its object sleeps. */
import { expect, test } from "vitest"
import { registeredSettings } from "../../../../../node-agent/qnetd/vote/state.ts"
import { registrationOf } from "../../../../../protocol/configuration/registration.ts"
import { incarnation, nodeId, siteId, wallTime } from "../../../../../protocol/units.ts"
import type { Summary } from "../../../../../protocol/witness/summaries.ts"
import { emptyWatch, fingerprintOf, noteSummary } from "../../../../../worker/cluster/watch/sites.ts"
import { parseConfiguration } from "../../../../../worker/portable/arbiter/configuration.ts"
import { configOf } from "../../../../support/layouts.ts"

/** Without `members`, the node's corosync-qdevice is not connected. */
function post(node: number, members?: readonly number[], voice: "held" | "not-held" = "held"): Summary {
  const sequence = members?.length === 2 ? 12 : 8
  const ring = { sequence, representative: nodeId(members?.[0] ?? node), incarnation: incarnation(0) }
  return {
    ...{ cluster: "pve", node: nodeId(node), incarnation: incarnation(1), counter: 1, challenge: "" },
    ...{ site: siteId("north"), configuration: { version: 1, checksum: "" } },
    view: members && { ring, members: members.map(nodeId) },
    state: { voice: members ? voice : "not-held", tickets: [], nodes: [], services: [], posting: "each" },
    ...{ events: [], highest: [], claims: [] },
  }
}

type Posts = readonly (readonly [seconds: number, Summary])[]

/** `sleeps`: the object forgets whatever it did not have to store. */
function replay(posts: Posts, object: "sleeps" | "stays awake" = "sleeps") {
  const parsed = parseConfiguration(
    JSON.stringify({ ...registrationOf(configOf("2x2")), ...registeredSettings }),
  )
  if (parsed.kind === "error") throw new Error(parsed.error.detail)
  let [watch, writes] = [emptyWatch, 0]
  const events: string[] = []
  for (const [at, summary] of posts.toSorted(([a], [b]) => a - b)) {
    const noted = noteSummary(watch, parsed.value, summary, wallTime(1_000 * at))
    events.push(...noted.events.map(({ kind, subject }) => `${at} ${kind} ${subject}`))
    const isStored = noted.events.length > 0 || fingerprintOf(noted.watch) !== fingerprintOf(watch)
    if (isStored) writes += 1
    if (isStored || object === "stays awake") watch = noted.watch
  }
  return { events, writes }
}

const every = (seconds: number, from: number, to: number, summary: Summary): Posts =>
  Array.from({ length: Math.floor((to - from) / seconds) + 1 }, (_, index) => [
    from + index * seconds,
    summary,
  ])

const both = [1, 2]

test("[QD9] a healthy pair raises nothing, and a keepalive is not always stored", () => {
  const posts = [...every(100, 0, 9_900, post(1, both)), ...every(100, 50, 9_950, post(2, both))]
  expect(replay(posts).events).toEqual([])
  expect(replay(every(100, 0, 9_900, post(1, [1]))).writes).toBe(50)
})

test("[QD9] a member that has never reached the witness is reported", () => {
  expect(replay([...every(100, 0, 900, post(1, both)), [650, post(2, both)]]).events).toEqual([
    "300 witness-unreachable n2",
    "650 witness-reachable n2",
  ])
})

test("[QD9] after the witness was away, the node that posts second is not reported", () => {
  const posts: Posts = [0, 3_000].flatMap(
    (at): Posts => [
      [at, post(1, both)],
      [at + 50, post(2, both)],
    ],
  )
  expect(replay(posts).events).toEqual([])
})

test("[QD9] a member without corosync-qdevice is reported as that", () => {
  const posts = [...every(100, 0, 900, post(1, both)), ...every(100, 10, 610, post(2))]
  expect(replay([...posts, [650, post(2, both)]]).events).toEqual([
    "100 qdevice-lost n2",
    "650 qdevice-back n2",
  ])
})

test("a node that shuts down does not report that the cluster has lost quorum", () => {
  const posts: Posts = [[0, post(1, both)], [0, post(2, both)], ...every(30, 30, 60, post(2))]
  expect(replay(posts, "stays awake").events).toEqual([])
})

test("the half of an agents' pair that the witness refuses has no quorum, although it posts `held`", () => {
  const agent = (node: number, state?: "degraded" | "no-rights"): Summary => {
    const plain = post(node, [node])
    const next_failure = { outcome: "unknown" as const, text: "unknown", details: [] }
    const verdict = state && { state, problems: [], next_failure, standby_site: [] }
    return { ...plain, state: { ...plain.state, posting: undefined }, verdict }
  }
  const posts: Posts = [
    ...every(10, 0, 100, agent(1, "degraded")),
    ...every(2, 1, 199, agent(2, "no-rights")),
    [150, agent(2)],
    [200, agent(2, "degraded")],
  ]
  expect(replay(posts, "stays awake").events).toEqual(["123 voice-lost north", "200 voice-gained north"])
})
