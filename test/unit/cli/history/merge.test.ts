/** The histories of several nodes as one list of sentences. */
import { describe, expect, it } from "vitest"
import { mergeHistories } from "../../../../node-agent/cli/history/merge.ts"
import type { HistoryEntry } from "../../../../node-agent/control/history/history.ts"
import type { Transition } from "../../../../node-agent/control/transitions.ts"
import { wallTime } from "../../../../protocol/units.ts"

const change = (at: number, what: Transition["what"], from: string, to: string, more = {}): HistoryEntry => ({
  at_ms: wallTime(at),
  kind: "change",
  change: { what, subject: what === "view" ? "north" : "web", from, to, more },
})
const event = (at: number, id: string, kind: string, subject: string, detail = ""): HistoryEntry => ({
  at_ms: wallTime(at),
  kind: "event",
  event: { id, kind, subject, severity: "critical", detail },
})

describe("the history of a cluster", () => {
  it("lists an event seen by several nodes once, with their names, and is in order", () => {
    const view = { MEMBERS: "a1 a3" }
    const runs = { OWNER: "a3", EPOCH: "0.0.2.1" }
    const reported = mergeHistories([
      {
        name: "a1",
        entries: [
          event(1_000, "1-1-1", "node-down", "a2", "left the ring"),
          change(1_010, "view", "1.1.1", "2.1.1", view),
          change(1_500, "service", "starting", "running", runs),
        ],
      },
      { name: "a3", entries: [change(1_900, "view", "1.1.1", "2.1.1", view)] },
      { name: "witness", entries: [event(1_000, "1-1-1", "node-down", "a2", "left the ring")] },
    ])
    expect(reported.map(({ text, by }) => `${text} [${by}]`)).toEqual([
      "node a2 is down (left the ring) [a1,witness]",
      "the members of site north are a1 a3 (ring 2.1.1) [a1,a3]",
      "service web runs on a3 (epoch 0.0.2.1) [a1]",
    ])
  })

  it.each([
    ["service-in-sync", "service-waits"],
    ["service-waits", "service-in-sync"],
  ])("lists another node's %s again if %s came in between", (kind, opposite) => {
    const reported = mergeHistories([
      { name: "a1", entries: [event(1_000, "1-1-1", kind, "db")] },
      { name: "a2", entries: [event(2_000, "2-1-1", opposite, "db"), event(3_000, "2-1-2", kind, "db")] },
    ])
    expect(reported.map(({ at_ms, by }) => `${at_ms} ${by}`)).toEqual(["1000 a1", "2000 a2", "3000 a2"])
  })

  it("leaves out what a node reports after each start, unless something was wrong", () => {
    const entries = [
      event(1_000, "1-1-1", "lease-file-failed", "a1"),
      event(3_000, "1-2-1", "configuration-agreed", "a1"),
      event(3_000, "1-2-2", "clock-adjusted-in-bounds", "a1"),
      event(3_000, "1-2-3", "lease-file-written", "a1"),
      event(3_000, "1-2-4", "state-file-written", "a1"),
      event(3_200, "1-2-9", "saved-firewall-clean", "a1"),
    ]
    const reported = mergeHistories([
      { name: "a1", entries },
      { name: "witness", entries },
    ])
    expect(reported.map(({ text }) => text)).toEqual([
      "node a1 cannot write lease files and cannot start services",
      "node a1 can write lease files again",
    ])
  })

  it("has a change again that happened again", () => {
    const runs = { OWNER: "a1", EPOCH: "1" }
    const entries = [0, 60_000].map((at) => change(at, "service", "starting", "running", runs))
    expect(mergeHistories([{ name: "a1", entries }])).toHaveLength(2)
  })

  it("names the kind of an event of a later version", () => {
    const [reported] = mergeHistories([
      { name: "a1", entries: [event(1, "1-1-1", "moon-full", "a1", "at last")] },
    ])
    expect(reported?.text).toBe("moon-full a1 (at last)")
  })
})
