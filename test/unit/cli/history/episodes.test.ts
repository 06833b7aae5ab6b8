/** What happened, from the histories of the nodes, and how the timeline shows it. */
import { describe, expect, it } from "vitest"
import { layoutOf, pastOfNodes } from "../../../../node-agent/cli/history/past.ts"
import { withStatesAt } from "../../../../node-agent/control/history/history.ts"
import { toHtml } from "../../../../worker/portable/dashboard/html.ts"
import { timeline } from "../../../../worker/portable/dashboard/pages/timeline.ts"
import { timelineData, wantedBy } from "../../../../worker/portable/dashboard/timeline/data.ts"
import { episodesIn } from "../../../../worker/portable/dashboard/timeline/episodes.ts"
import { pastOfEvents } from "../../../../worker/portable/dashboard/timeline/from-events.ts"
import type { Past } from "../../../../worker/portable/dashboard/timeline/model.ts"
import { waterfallOf } from "../../../../worker/portable/dashboard/timeline/waterfall.ts"
import { summaryText, titleText } from "../../../../worker/portable/dashboard/timeline/words.ts"
import {
  change,
  command,
  config,
  event,
  failover,
  pastOf,
  runs,
  started,
  whole,
  withoutA1,
} from "./stories.ts"

const told = (past: Past): readonly string[] =>
  episodesIn(past).map((each) => `${titleText(each)}: ${summaryText(each)}`)

const lane = ({ lanes }: Past, name: string): readonly string[] | undefined =>
  lanes.find((each) => each.name === name)?.spans.map(({ from, state, node }) => `${from} ${node ?? state}`)

function pageText(past: Past, seenBy: "node" | "witness" = "node"): string {
  const data = timelineData(past, wantedBy({}, past.until), {
    seenBy,
    sites: layoutOf(config).sites,
    events: [],
    notes: [],
  })
  return toHtml(timeline(data)).replaceAll(/<[^>]*>/g, " ")
}

describe("a failover", () => {
  it("has its time away, its cause and its steps, also at a node that did not take over", () => {
    const past = pastOf({
      a3: [...whole(0), ...withoutA1(100_313), runs(100_800, "a2")],
      a2: failover(1_100),
    })
    expect(told(past)).toEqual(["a1 lost, a2 took over: web away 640 ms"])
    expect(
      episodesIn(past).flatMap((each) => waterfallOf(each)?.steps.map(({ title, to }) => `${title} ${to}`)),
    ).toEqual(["Silence noticed 300", "New membership 312", "Cleared to start 400", "web started 640"])
    expect(lane(past, "a1")).toEqual(["0 up", "100312 down"])
  })

  it.each([
    [1_100, "Within the promised 1.1 s"],
    [500, "Start began within the promised 500 ms"],
    [350, "50 ms over the promised 350 ms"],
  ])("is compared with a promise of %i ms", (promised, verdict) => {
    expect(pageText(pastOf({ a2: failover(promised) }))).toContain(verdict)
  })

  it("begins when any member last heard the node", () => {
    const a3 = [...whole(0), change(100_301, "silence", "a1", ">200"), ...withoutA1(100_313)]
    expect(told(pastOf({ a2: failover(1_100), a3 }))).toEqual(["a1 lost, a2 took over: web away 540 ms"])
  })

  it("has no steps and no time if the successor has not recorded them", () => {
    const past = pastOf({ a3: [...whole(0), ...withoutA1(100_313), runs(100_800, "a2")] })
    expect(told(past)).toEqual(["a1 lost, a2 took over: back 487 ms after the loss was reported"])
    expect(pageText(past)).toContain("The steps are unknown: a2 did not answer")
  })

  it("is an outage while no node runs the service, even if the frozen owner's history says that it does", () => {
    const past = pastOf({ a2: [...whole(0), ...withoutA1(100_000)], a1: whole(0) })
    expect(told(past)).toEqual(["a1 lost, web not running: web away at least 15 min so far"])
  })

  it("has no length at the witness, which names where the steps are", () => {
    const events = [
      { at: 0, id: "1:1-1-1", kind: "node-up", subject: "a1" },
      { at: 100_400, id: "node-down:1:2-100400", kind: "node-down", subject: "a1" },
      { at: 100_900, id: "service-started:web:1-2-100900", kind: "service-started", subject: "web" },
      { at: 100_900, id: "takeover:web:1-2-100900", kind: "takeover", subject: "web", node: "a1" },
    ].map((each) => ({ ...each, severity: "warning", detail: "" }))
    const past = pastOfEvents(
      { layout: layoutOf(config), nameOf: (id) => `a${id}`, events, present: new Map() },
      { from: 0, until: 200_000 },
    )
    expect(told(past)).toEqual(["a1 lost, a2 took over: back 500 ms after the loss was reported"])
    expect(pageText(past, "witness")).toMatch(/quorumbeat dashboard +on a2/)
  })
})

it("a switchover names its operator, and lasts from the stop to the start", () => {
  const steps = [
    { step: "assigned", at_ms: 50_200 },
    { step: "running", at_ms: 50_420 },
  ] as const
  const past = pastOf({
    a1: [
      ...whole(0),
      command(50_000, "service-move web a2"),
      change(50_010, "stop", "web", ">a1", { REASON: "revoked" }),
    ],
    a2: [...whole(0), started(50_420, "a2", { steps })],
  })
  expect(told(past)).toEqual(["web moved to a2: by ada \u00b7 web away about 410 ms"])
})

it("a move whose start fails is no switchover", () => {
  const steps = [
    { step: "assigned", at_ms: 50_400 },
    { step: "running", at_ms: 50_466 },
  ] as const
  const past = pastOf({
    a1: [
      ...whole(0),
      command(50_000, "service-move web a2"),
      change(50_010, "stop", "web", ">a1", { REASON: "revoked" }),
      started(50_466, "a1", { steps }),
    ],
    a2: [...whole(0), event(50_300, "2-1-1", "service-failed", "web")],
  })
  expect(told(past)).toEqual(["Move of web failed, runs on a1: by ada \u00b7 web away 456 ms"])
  expect(pageText(past)).toContain("One outage")
})

it("a restart that no status showed is an outage from when the failure was noticed", () => {
  const steps = [
    { step: "assigned", at_ms: 50_000 },
    { step: "running", at_ms: 50_090 },
  ] as const
  const failure = [
    event(50_000, "1-1-1", "service-failed", "web"),
    change(50_000, "stop", "web", ">a1", { REASON: "restart" }),
  ]
  const past = pastOf({ a1: [...whole(0), ...failure, started(50_090, "a1", { steps })] })
  expect(told(past)).toEqual(["web failed, restarted: web away at least 90 ms"])
})

describe("the time in which no agent ran", () => {
  it("is unknown from its last sign of life, and is no outage", () => {
    const past = pastOf({ a1: [...whole(0), change(60_000, "agent", "", ">stopped"), ...whole(500_000)] })
    expect(lane(past, "web")).toEqual(["0 a1", "60000 unknown", "500000 a1"])
    expect(lane(past, "a2")).toEqual(["0 up", "60000 unknown", "500000 up"])
    expect(pageText(past)).toContain("No known failover")
  })

  it("begins with the last change of an agent that left no such sign", () => {
    const past = pastOf({ a1: [...whole(0), change(9_000, "peer", "a3", "init>alive"), ...whole(500_000)] })
    expect(lane(past, "web")).toEqual(["0 a1", "9000 unknown", "500000 a1"])
  })

  it("is filled in by another node", () => {
    const past = pastOf({
      a3: [...whole(0), change(60_000, "agent", "", ">stopped"), ...whole(500_000)],
      a2: whole(0),
    })
    expect(lane(past, "web")).toEqual(["0 a1"])
  })
})

it("a standby site that hears nothing from the holder does not call its services down", () => {
  const twoSites = {
    ...config,
    sites: [{ name: "north" }, { name: "south" }],
    nodes: [...config.nodes, { id: 4, name: "b1", site: "south" }],
    tickets: [{ name: "main", sites: ["north", "south"] }],
  } as unknown as typeof config
  const b1 = [
    change(0, "view", "south", ">1.4.1", { MEMBERS: "b1" }),
    change(0, "voice", "south", ">held"),
    change(0, "site", "north", ">alive"),
    change(0, "whereabouts", "web", ">elsewhere", { SITE: "north" }),
    change(10_000, "site", "north", "alive>silent"),
    change(10_000, "whereabouts", "web", "elsewhere>nowhere"),
    change(20_000, "site", "north", "silent>alive"),
    change(20_000, "whereabouts", "web", "nowhere>elsewhere", { SITE: "north" }),
  ]
  const past = pastOfNodes([{ name: "b1", entries: b1 }], twoSites, { from: 0, until: 30_000 })
  expect(lane(past, "web")).toEqual(["0 up", "10000 unknown", "20000 up"])
  expect(episodesIn(past).map(titleText)).toEqual(["north silent for 10 s"])
})

it("a quiet range begins with the states from before it", () => {
  const past = pastOf({ a2: withStatesAt(failover(1_100), 900_000) })
  expect([lane(past, "web")?.at(-1), lane(past, "a1")?.at(-1)]).toEqual(["100640 a2", "100312 down"])
})

describe("the loser of a cut", () => {
  const cut = (lag: number) => [
    ...whole(0),
    change(0, "whereabouts", "web", ">here"),
    change(100_000, "view", "north", "1.1.1>2.2.1", { MEMBERS: "a2" }),
    change(100_023, "service", "web", "running>stopped", { OWNER: "a1", EPOCH: "e-a1" }),
    change(100_023, "whereabouts", "web", "here>nowhere"),
    change(100_000 + lag, "voice", "north", "held>not-held"),
  ]
  const healed = [
    change(108_000, "view", "north", "2.2.1>3.1.1", { MEMBERS: "a1 a2 a3" }),
    change(108_030, "voice", "north", "not-held>held"),
    runs(108_030, "a1", "stopped"),
  ]
  const absences = (past: Past) => episodesIn(past).flatMap((each) => each.absences)

  it("proves no outage without quorum", () => {
    expect(absences(pastOf({ a2: cut(23) }))).toEqual([])
    expect(absences(pastOf({ a2: cut(23), a1: whole(0), a3: whole(0) }))).toEqual([])
  })

  it("counts no outage of a service that still has its owner and epoch", () => {
    const past = pastOf({ a2: [...cut(1_500), ...healed], a1: whole(0), a3: whole(0) })
    expect(lane(past, "web")).toEqual(["0 a1"])
  })
})

it("a link that failed has a lane, which shows from when to when", () => {
  const link = (at: number, fromTo: string) => change(at, "link", "a2/1", fromTo)
  const past = pastOf({ a1: [...whole(0), link(0, ">up"), link(10_000, "up>down"), link(30_000, "down>up")] })
  const names = past.lanes.filter(({ kind }) => kind === "link").map(({ name }) => name)
  expect(names.map((name) => lane(past, name))).toEqual([["0 up", "10000 down", "30000 up"]])
})
