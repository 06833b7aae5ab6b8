/** The past from the witness's events, which tell the order of things but hardly their times. */
import { expect, it } from "vitest"
import { layoutOf } from "../../../../node-agent/cli/history/past.ts"
import { relatedTo } from "../../../../node-agent/cli/report/related.ts"
import { episodesIn } from "../../../../worker/portable/dashboard/timeline/episodes.ts"
import {
  pastOfEvents,
  type WitnessEvent,
} from "../../../../worker/portable/dashboard/timeline/from-events.ts"
import type { Past, State } from "../../../../worker/portable/dashboard/timeline/model.ts"
import { summaryText, titleText } from "../../../../worker/portable/dashboard/timeline/words.ts"
import { config } from "./stories.ts"

const north = layoutOf(config)
const site = north.sites[0]?.name ?? ""
const layout = { ...north, sites: [...north.sites, { name: "far", nodes: ["a4"] }] }

function event(at: number, kind: string, subject: string, more: Partial<WitnessEvent> = {}): WitnessEvent {
  return { at, id: `${kind}:${at}`, kind, subject, severity: "warning", detail: "", site, ...more }
}

const started = (at: number, node: number) =>
  event(at, "service-started", "web", { id: `service-started:web:1-${node}-${at}` })
const failed = (at: number, more: Partial<WitnessEvent> = {}) =>
  event(at, "service-failed", "web", { id: "1:1-1-1", ...more })

function pastOf(events: readonly WitnessEvent[], now?: State): Past {
  const present = new Map(now === undefined ? [] : [["service web", now]])
  const witnessed = { layout, nameOf: (id: number) => `a${id}`, events: [started(0, 1), ...events], present }
  return pastOfEvents(witnessed, { from: 0, until: 500_000 })
}

const told = (past: Past) => episodesIn(past).map((each) => `${titleText(each)}: ${summaryText(each)}`)

it("ends an outage with the post that has the service running, and keeps a later failover apart", () => {
  const restart = failed(50_000, { running: { on: "a1", at_ms: 51_000 } })
  expect(told(pastOf([restart, event(200_000, "node-down", "a1"), started(203_000, 2)]))).toEqual([
    "web failed, restarted: time away not measured",
    "a1 lost, a2 took over: back 3 s after the loss was reported",
  ])
})

it("gives no length to an outage whose end only the present state tells", () => {
  expect(told(pastOf([failed(50_000)], { state: "up", node: "a1", site }))).toEqual([
    "web failed, restarted: time away not measured",
  ])
})

it("claims no bound for a long outage", () => {
  expect(told(pastOf([failed(50_000), started(110_000, 1)]))).toEqual([
    "web failed, restarted: web away about 1 min",
  ])
})

it("calls a failed move failed", () => {
  const move = event(49_000, "operator-command", "service-move", { detail: '{"service":"web","to":2}' })
  const [episode] = episodesIn(pastOf([move, failed(50_000, { running: { on: "a1", at_ms: 51_000 } })]))
  expect(episode && titleText(episode)).toBe("Move of web failed, runs on a1")
})

it("takes the loss of a site for a failover before the site counts as silent", () => {
  const cut = event(50_000, "site-unreachable", site, { site: "far" })
  expect(episodesIn(pastOf([cut, started(70_000, 4)]))).toMatchObject([
    { kind: "failover", cause: { kind: "site", name: site } },
  ])
})

it("leaves a failure after a node's return out of the report of its loss", () => {
  const loss = [event(50_000, "node-down", "a1"), started(51_000, 2), event(100_000, "node-up", "a1")]
  const past = pastOf([...loss, started(120_000, 1), failed(250_000), started(310_000, 1)])
  const incident = { kind: "node-down", subject: "node a1", since_ms: 50_000, resolved_at_ms: 400_000 }
  const { episodes } = relatedTo(incident as never, { past, layout, lines: [] })
  expect(episodes.map(({ begin }) => begin)).toEqual([50_000])
})

it.each([779, 780])("does not believe the loser of a cut that posts first (winner's ring %i)", (ring) => {
  const own = (kind: string, node: number, sequence: number, at = 50_000) =>
    event(at, kind, `a${node}`, { id: `${kind}:${node}:${sequence}-${at}` })
  const vote = event(50_000, "voice-granted", `voice:${site}`)
  const cut = [own("node-down", 1, 779), vote, own("node-up", 1, ring), own("node-down", 2, ring)]
  const events = [...cut, started(50_000, 1)]
  for (const order of [events, events.toReversed()])
    expect(told(pastOf([...order, own("node-up", 2, 781, 58_000)]))).toEqual([
      "a2 down for 8 s: witness voted \u00b7 nothing stopped",
    ])
})

it("calls no service still away that runs now", () => {
  const past = pastOf([event(50_000, "node-down", "a1")], { state: "up", node: "a1", site })
  expect(episodesIn(past)).toMatchObject([{ isOver: true, absences: [{ to: "a1", precision: undefined }] }])
})

it("shows a split brain once", () => {
  const found = [event(50_000, "dual-active", "web"), event(50_050, "dual-active", "web")]
  expect(told(pastOf([...found, event(50_100, "dual-active-ended", "web")]))).toEqual([
    "Split brain: web active on two nodes: check its data",
  ])
})
