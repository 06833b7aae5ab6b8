/** SPEC A2: which sites are treated as silent if a site also reports which others it hears. */
import { expect, test } from "vitest"
import { registrationOf } from "../../../../../protocol/configuration/registration.ts"
import { incarnation, nodeId, siteId, wallTime } from "../../../../../protocol/units.ts"
import type { Summary } from "../../../../../protocol/witness/summaries.ts"
import {
  checkSilence,
  emptyWatch,
  fingerprintOf,
  noteSummary,
  type Watched,
} from "../../../../../worker/cluster/watch/sites.ts"
import {
  parseConfiguration,
  type WitnessConfiguration,
} from "../../../../../worker/portable/arbiter/configuration.ts"
import { configOf } from "../../../../support/layouts.ts"
import { Router } from "../../alerts/alert-builder.ts"

function registered(): WitnessConfiguration {
  const parsed = parseConfiguration(JSON.stringify(registrationOf(configOf("2x2"))))
  if (parsed.kind === "error") throw new Error(parsed.error.detail)
  return parsed.value
}

const configuration = registered()

function summary(site: string, node: number, hears?: readonly string[]): Summary {
  return {
    cluster: "plant-7",
    node: nodeId(node),
    incarnation: incarnation(1),
    counter: 1,
    challenge: "",
    site: siteId(site),
    configuration: { version: 1, checksum: "" },
    view: undefined,
    state: { voice: "held", tickets: [], nodes: [], services: [], hears: hears?.map(siteId) },
    events: [],
    highest: [],
    claims: [],
  }
}

/** Both sites post at 0. After that only north posts, every 30 s. */
function silentAfter(seconds: number, hears: readonly string[]): Watched {
  let { watch } = noteSummary(emptyWatch, configuration, summary("north", 1), wallTime(0))
  watch = noteSummary(watch, configuration, summary("south", 3), wallTime(0)).watch
  for (let at = 30; at <= seconds; at += 30)
    watch = noteSummary(watch, configuration, summary("north", 1, hears), wallTime(1000 * at)).watch
  return checkSilence(watch, configuration, wallTime(1000 * seconds))
}

const kinds = ({ events }: Watched) => events.map(({ kind, subject }) => `${kind} ${subject}`)

test("[A2] a site that another site hears does not have to post", () => {
  expect(kinds(silentAfter(600, ["south"]))).toEqual([])
})

test("[A2] a site that no other site hears is silent when three heartbeats are missing", () => {
  expect(kinds(silentAfter(60, []))).toEqual([])
  expect(kinds(silentAfter(90, []))).toEqual(["site-silent south"])
})

test("[A2] the page about a silent site names its node if it has only one, under the same key", () => {
  const { watch } = noteSummary(emptyWatch, configuration, summary("south", 3), wallTime(0))
  const [pair, single] = [configuration.nodes, configuration.nodes.slice(0, 3)].map((nodes) => {
    const { events } = checkSilence(watch, { ...configuration, nodes }, wallTime(90_000))
    const router = new Router().take(...events.map((event) => ({ event, cluster: "grid" })))
    router.wait(60)
    return router.sent[0]
  })
  expect(pair?.incidents[0].title).toBe("site south is silent: none of its nodes reaches the witness")
  expect(single?.incidents[0].title).toBe(
    "site south is silent: its only node, n3, does not reach the witness",
  )
  // Routes and silences for that node must not begin to match.
  expect(single?.incidents[0].node).toBeUndefined()
  expect(single?.dedupKey).toBe(pair?.dedupKey)
})

test("[A2] a silent site that another site hears again is back, even without a post", () => {
  const { watch } = silentAfter(90, [])
  const back = noteSummary(watch, configuration, summary("north", 1, ["south"]), wallTime(120_000))
  expect(kinds(back)).toEqual(["site-back south"])
})

test("[A1] of two halves with the same ring sequence, the one with quorum says which nodes are down", () => {
  const half = (node: number, other: number, voice: "held" | "not-held"): Summary => {
    const ring = { sequence: 8, representative: nodeId(node), incarnation: incarnation(0) }
    const plain = summary("north", node)
    const nodes = [
      { node: nodeId(node), state: "alive" },
      { node: nodeId(other), state: "down" },
    ] as const
    return { ...plain, view: { ring, members: [nodeId(node)] }, state: { ...plain.state, voice, nodes } }
  }
  let { watch } = noteSummary(emptyWatch, configuration, half(1, 2, "held"), wallTime(0))
  for (const at of [1_000, 2_000]) {
    const noted = noteSummary(watch, configuration, half(2, 1, "not-held"), wallTime(at))
    expect(kinds(noted)).toEqual([])
    watch = noted.watch
  }
  const changed = noteSummary(watch, configuration, half(2, 1, "held"), wallTime(3_000))
  expect(kinds(changed).map((kind) => kind.split(" ")[0])).toEqual(["node-up", "node-down"])
})

test("[A2] a heartbeat changes nothing that is stored", () => {
  const ring = { sequence: 8, representative: nodeId(1), incarnation: incarnation(1) }
  const sign = { ...summary("north", 1), view: { ring, members: [nodeId(1)] } }
  const first = noteSummary(emptyWatch, configuration, sign, wallTime(0)).watch
  const second = noteSummary(first, configuration, sign, wallTime(30_000)).watch
  expect(fingerprintOf(second)).toBe(fingerprintOf(first))
})

test("[QD9] where every node posts, an alert is raised for a member that does not", () => {
  const post = (node: number): Summary => {
    const ring = { sequence: 8, representative: nodeId(1), incarnation: incarnation(0) }
    const plain = summary("north", node)
    const view = { ring, members: [nodeId(1), nodeId(2)] }
    return { ...plain, view, state: { ...plain.state, posting: "each" } }
  }
  let { watch } = noteSummary(emptyWatch, configuration, post(2), wallTime(0))
  const heard: string[] = []
  for (const [node, at] of [
    [1, 30_000],
    [1, 60_000],
    [1, 90_000],
    [2, 120_000],
    [1, 121_000],
  ] as const) {
    const noted = noteSummary(watch, configuration, post(node), wallTime(at))
    heard.push(...kinds(noted).map((kind) => `${at / 1_000} ${kind}`))
    watch = noted.watch
  }
  expect(heard).toEqual(["90 witness-unreachable n2", "120 witness-reachable n2"])
})

/** A post of a membership of north, which reports the other node as down unless it is a member. */
function membership(members: readonly number[], sequence: number, voice: "held" | "not-held"): Summary {
  const plain = summary("north", members[0] ?? 0)
  const ring = { sequence, representative: plain.node, incarnation: incarnation(0) }
  const nodes = [1, 2].map(
    (id) => ({ node: nodeId(id), state: members.includes(id) ? "alive" : "down" }) as const,
  )
  return { ...plain, view: { ring, members: members.map(nodeId) }, state: { ...plain.state, voice, nodes } }
}

/** The node whose report is shown after each post. Times are in seconds. */
function reporters(...posts: readonly (readonly [number, Summary])[]): readonly (number | undefined)[] {
  let watch = emptyWatch
  return posts.map(([at, post]) => {
    watch = noteSummary(watch, configuration, post, wallTime(1000 * at)).watch
    return Object.values(watch.reports ?? {})[0]?.node
  })
}

test("[A1] the half with quorum reports for a split site, even if the other one has a higher ring sequence", () => {
  const [winner, loser] = [membership([1], 6, "held"), membership([2], 9, "not-held")]
  expect(reporters([0, winner], [2, loser], [30, winner], [59, loser])).toEqual([1, 1, 1, 1])
  expect(reporters([0, loser], [1, winner], [2, loser])).toEqual([2, 1, 1])
})

test("[A1] the half without quorum reports once the other one has lost quorum or has stopped posting", () => {
  const [winner, loser] = [membership([1], 6, "held"), membership([2], 9, "not-held")]
  expect(reporters([0, winner], [46, loser])).toEqual([1, 2])
  expect(reporters([0, winner], [1, membership([1], 6, "not-held")], [2, loser])).toEqual([1, 1, 2])
})

test("[A1] a membership without quorum replaces the one that it came from, whose late post changes nothing", () => {
  const whole = membership([1, 2], 5, "held")
  expect(reporters([0, whole], [1, membership([2], 6, "not-held")], [2, whole])).toEqual([1, 2, 2])
})

test("[A1] of a split pair, the node that the witness refuses does not report", () => {
  const half = (node: number, state: "degraded" | "no-rights"): Summary => {
    const next_failure = { outcome: "unknown" as const, text: "unknown", details: [] }
    return {
      ...membership([node], 6, "held"),
      verdict: { state, problems: [], next_failure, standby_site: [] },
    }
  }
  const [winner, loser] = [half(1, "degraded"), half(2, "no-rights")]
  const shown = reporters(
    [0, loser],
    [1, winner],
    [2, loser],
    [3, winner],
    [4, loser],
    [15, half(2, "degraded")],
  )
  expect(shown).toEqual([2, 1, 1, 1, 1, 2])
})

test("[A1] a half that wins the witness's vote reports at once, although its ring sequence is lower", () => {
  const [dead, survivor] = [membership([2], 9, "held"), membership([1], 6, "held")]
  const { watch } = noteSummary(emptyWatch, configuration, dead, wallTime(0))
  const withVoteOf = ({ view }: Summary) =>
    kinds(noteSummary(watch, configuration, survivor, wallTime(40_000), view && { kind: "view", ...view }))
  expect(withVoteOf(dead)).toEqual([])
  expect(withVoteOf(survivor)).toEqual(["node-up n1", "node-down n2"])
})

test("[A1] a restored node with quorum in an older configuration does not replace the members that report", () => {
  const real = membership([2], 6, "held")
  const restored = { ...membership([1], 700, "held"), configuration: { version: 0, checksum: "" } }
  expect(reporters([0, real], [20, restored], [30, real], [74, restored], [76, restored])).toEqual([
    2, 2, 2, 2, 1,
  ])
})
