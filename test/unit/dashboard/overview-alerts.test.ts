/** The overview's panel of open incidents and active silences. */
import { expect, it } from "vitest"
import { toHtml } from "../../../worker/portable/dashboard/html.ts"
import type { Overview } from "../../../worker/portable/dashboard/overview.ts"
import { overview } from "../../../worker/portable/dashboard/pages/overview.ts"

const quiet: Overview = {
  ...{ cluster: "shop", from: "the witness", maintenance: false, witness: undefined },
  ...{ nodes: [], services: [], paths: [], ballots: [], links: [], addresses: [] },
  sites: [{ name: "north", state: "active", heardAt: undefined }],
  verdict: {
    ...{ kind: "healthy", condition: "healthy", sentence: "Everything runs.", nextFailure: "survived" },
    ...{ problems: [], answers: [], notes: [] },
  },
}
const until = Date.UTC(2040, 0, 1, 12)

/** Undefined if the page has no such panel. */
function items(more: Partial<Overview>): readonly string[] | undefined {
  const page = toHtml(overview({ ...quiet, ...more }, { now: until - 60_000, canOperate: false }))
  const [panel] = /aria-label="Open incidents and active silences".*?<\/section>/s.exec(page) ?? []
  return panel?.split("<li>").slice(1)
}

it("is left out if there is nothing to list", () => {
  expect([items({}), items({ incidents: [], silences: [] })]).toEqual([undefined, undefined])
})

it("lists each silence with its end, and keeps its reason as text", () => {
  const silences = [
    { text: "by ada: <b>new</b> switch", until },
    { text: "by bob: move", until: until + 3_600_000 },
  ]
  expect(items({ silences })).toEqual([
    expect.stringMatching(/Silenced.*by ada: &\S+new&\S+ switch, until <time[^>]*2040-01-01T12:00/),
    expect.stringMatching(/Silenced.*by bob: move, until <time[^>]*2040-01-01T13:00/),
  ])
})

it("still lists a silence when incidents are left out for lack of space", () => {
  const incidents = [..."abcde"].map((id) => ({ id, title: id, isCritical: false, isAcknowledged: false }))
  expect(items({ incidents, silences: [{ text: "by ada", until }] })?.slice(2)).toEqual([
    expect.stringContaining("2 more"),
    expect.stringContaining("by ada"),
  ])
})
