/** What the history keeps beyond events and changes: the steps of a start, and what a configuration changed. */
import { expect, it } from "vitest"
import { commandWords } from "../../../node-agent/control/history/command-words.ts"
import { StartWatch } from "../../../node-agent/control/history/start-watch.ts"
import type { LogLine } from "../../../node-agent/control/messages.ts"
import { documentOf, readDocument } from "../../../node-agent/host/files/configuration-document.ts"
import type { NodeStatus } from "../../../node-agent/status/report/status.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { wallTime } from "../../../protocol/units.ts"
import { cluster, tomlOf } from "../../support/configurations.ts"

function statusOf(members: readonly string[], owner: string, heard_ms: number): NodeStatus {
  return {
    node: { name: "a2", site: "a" },
    ring: { members },
    peers: [{ name: "a1", heard_ms }],
    services: [{ name: "web", state: "running", owner }],
    forecast: [
      { kind: "node", name: owner, services: [{ service: "web", within_ms: owner === "a1" ? 900 : 5 }] },
    ],
  } as unknown as NodeStatus
}

function startAfter(reason: string, heardAgo: number, begins = 1_405, between?: NodeStatus) {
  const line = (at: number, event: string, fields = {}): LogLine => ({
    at: wallTime(at),
    level: "info",
    event,
    fields,
  })
  const all = [
    line(1_300, "gather", { reason }),
    line(1_312, "view-installed", { members: "2", active_in_ms: 88 }),
    line(1_358, "voice-granted"),
    line(begins, "service-starting", { service: "web" }),
    line(1_440, "service-running", { service: "web" }),
  ]
  const watch = new StartWatch()
  const config = { services: [] } as unknown as ClusterConfig
  watch.see({ status: statusOf(["a1", "a2"], "a1", 10), config, at: 900, all: [], fresh: [] })
  if (between) watch.see({ status: between, config, at: 1_310, all: all.slice(0, 1), fresh: [] })
  return watch.see({ status: statusOf(["a2"], "a2", heardAgo), config, at: 1_500, all, fresh: all })[0]
}

it("a failover between two statuses has all its steps, and the promise from before the loss", () => {
  const { loss, steps = [] } = startAfter("successor-silent", 500) ?? {}
  expect(loss).toEqual({ kind: "node", name: "a1", heard_at_ms: 1_000, promised_ms: 900 })
  expect(steps.map(({ step, at_ms }) => `${step} ${at_ms}`)).toEqual([
    ...["noticed 1300", "membership 1312", "vote 1358", "leases 1400", "assigned 1405", "running 1440"],
  ])
})

it("a status from the middle of the membership change does not hide the time of the loss", () => {
  const between = { ...statusOf(["a1", "a2"], "a1", 310), membership: "recovery" } as const
  expect(startAfter("successor-silent", 500, 1_405, between)).toEqual(startAfter("successor-silent", 500))
})

it("[S33] the wait for the leases is a step also if, by rounding, the start begins before its end", () => {
  const { steps = [] } = startAfter("successor-silent", 500, 1_399) ?? {}
  expect(steps.slice(-3).map(({ step, at_ms }) => `${step} ${at_ms}`)).toEqual([
    "leases 1399",
    "assigned 1399",
    "running 1440",
  ])
})

it("a node that is heard again has no known time of loss, and one that departs is not lost", () => {
  expect(startAfter("successor-silent", 20)?.loss).toMatchObject({ name: "a1", heard_at_ms: undefined })
  expect(startAfter("member-departed", 500)?.loss).toBeUndefined()
})

it("`configure` says what it changes", () => {
  const [before = "", document = ""] = [cluster(3, 1), cluster(4, 2)].map((plain) =>
    documentOf(tomlOf(plain)),
  )
  const config = readDocument(before)?.config as ClusterConfig
  expect(commandWords({ kind: "configure", document }, config)).toMatch(/^configure: \+ node \w+4/)
})
