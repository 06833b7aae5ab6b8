/** `history` never shows an effect before its cause, whatever the clocks say. */
import { expect, it } from "vitest"
import { alignClocks } from "../../../../node-agent/cli/history/clocks.ts"
import { mergeHistories } from "../../../../node-agent/cli/history/merge.ts"
import { command, event, runs, sourcesOf } from "./stories.ts"

it.each([0, 30, -30, 450, -450, 3_000, -3_000, 600_000, -600_000])(
  "with a clock that is %i ms ahead",
  (ahead) => {
    const { sources, clocks } = alignClocks(
      sourcesOf({
        a1: [command(1_000_000, "service-move web a2"), runs(1_000_020, "a2")],
        a2: [
          event(1_000_005 + ahead, "2-1-1", "service-assigned", "web", "a2"),
          runs(1_000_018 + ahead, "a2"),
        ],
      }),
    )
    const lines = mergeHistories(sources)
    expect(lines.map(({ text }) => text)).toEqual([
      "ada ran the command service-move web a2 (done)",
      "service web was assigned to a2",
      "service web runs on a2 (epoch e-a2)",
    ])
    const times = lines.map(({ at_ms }) => at_ms)
    expect(times).toEqual(times.toSorted((a, b) => a - b))
    expect(clocks).toHaveLength(Math.abs(ahead) > 500 ? 1 : 0)
  },
)

it("corrects a node of another site by the offset of its clock when it answered", () => {
  const { sources, clocks } = alignClocks([
    { name: "a1", entries: [command(60_000, "ticket-move main south")] },
    { name: "b1", entries: [event(41_000, "4-1-1", "mandate-gained", "main/south")], ahead: -20_000 },
  ])
  expect(mergeHistories(sources).map(({ at_ms }) => at_ms)).toEqual([60_000, 61_000])
  expect(clocks).toEqual(["the clock of b1 was up to 20 s behind that of a1; its times are corrected"])
})

it.each([
  { ahead: 0, notes: 0 },
  { ahead: 800, notes: 1 },
])("tells a late entry from a clock that is now $ahead ms ahead", ({ ahead, notes }) => {
  const sources = sourcesOf({ a1: [runs(1_000_000, "a2")], a2: [runs(1_000_800, "a2")] })
  expect(
    alignClocks(sources.map((each) => (each.name === "a2" ? { ...each, ahead } : each))).clocks,
  ).toHaveLength(notes)
})

it("does not give the effects of one move to the next", () => {
  const sources = sourcesOf({
    a1: [command(1_000, "service-move web a2"), command(1_300, "service-move web a2")],
    a2: [event(1_005, "2-1-1", "service-assigned", "web", "a2")],
  })
  expect(mergeHistories(sources).map(({ at_ms }) => at_ms)).toEqual([1_000, 1_005, 1_300])
})

it("lists once what the witness concluded from a node's report", () => {
  const sources = sourcesOf({
    a2: [event(1_900, "2-1-1", "node-down", "a1", "dropped out"), runs(2_000, "a2")],
    witness: [
      event(1_100, "2-1-1", "node-down", "a1", "dropped out"),
      event(1_950, "node-down:1", "node-down", "a1", "reported by site north, ring sequence 2"),
      event(2_400, "service-started:web", "service-started", "web", "on a2"),
      event(2_400, "takeover:web", "takeover", "web", "from a1 to a2"),
    ],
  })
  expect(mergeHistories(sources).map(({ at_ms, text, by }) => `${at_ms} ${text} [${by}]`)).toEqual([
    "1900 node a1 is down (dropped out) [a2,witness]",
    "2000 service web runs on a2 (epoch e-a2) [a2,witness]",
  ])
})

it("lists the same command on two nodes twice", () => {
  const sources = sourcesOf({
    a1: [command(1_000, "service-move web a3"), command(3_000, "service-move web a2")],
    a3: [command(5_000, "service-move web a3")],
  })
  expect(mergeHistories(sources).map(({ at_ms, by }) => `${at_ms} ${by}`)).toEqual([
    "1000 a1",
    "3000 a1",
    "5000 a3",
  ])
})

it.each([
  { late: [0, 750, 0, 0, 800, 0], ahead: 0, notes: 0 },
  { late: [0, 0, 0, 0, 750, 800], ahead: 0, notes: 0 },
  { late: [0, 0, 0, 0, 750, 800], ahead: 780, notes: 1 },
  { late: [800, 750, 790, 770, 0, 0], ahead: 0, notes: 1 },
])("tells stalls from a clock that was set: $late, now $ahead", ({ late, ahead, notes }) => {
  const entries = (delays: readonly number[]) =>
    delays.map((delay, index) => runs(10_000 * (index + 1) + delay, `n${index}`))
  const { clocks } = alignClocks([
    { name: "a1", entries: entries(late.map(() => 0)) },
    { name: "a2", entries: entries(late), ahead },
  ])
  expect(clocks).toHaveLength(notes)
})
