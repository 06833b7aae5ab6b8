/** The catalogue of events. `RECORD=1` writes its table into docs/reference/alerts.md. */
import { expect, it } from "vitest"
import { problems } from "../../../node-agent/status/verdict/problems/catalogue.ts"
import { type CatalogueEntry, catalogue, entryOfKind } from "../../../protocol/events/catalogue.ts"
import { eventSentence } from "../../../protocol/events/display.ts"
import { wallTime } from "../../../protocol/units.ts"
import { newEvent } from "../../../worker/portable/alerts/new-event.ts"
import { expectGenerated, tableOf } from "../../support/pages/generated.ts"

// docs.test.ts checks the commands and links of the page, and with them those of each advice.
it("docs/reference/alerts.md has the table of incidents", () => {
  const rows = Object.entries(catalogue).flatMap(([kind, entry]) => rowsOf(kind, entry))
  const table = tableOf(["Kind", "Severity", "Meaning", "After", "What to do"], rows)
  expectGenerated("docs/reference/alerts.md", "incidents", table)
})

const delayText = (ms: number): string => (ms < 3_600_000 ? `${ms / 1_000} s` : `${ms / 3_600_000} h`)

function rowsOf(kind: string, entry: CatalogueEntry): readonly (readonly string[])[] {
  if (entry.effect !== "opens" && entry.effect !== "happens") return []
  const { severity, noun, title, advice, manual } = entry
  const after = entry.effect === "happens" ? "one-off" : delayText(entry.forMs)
  const more = manual === undefined ? "" : ` [Details](../${manual})`
  return [[`\`${kind}\``, severity, `${noun} ${title}`, after, `${advice}${more}`]]
}

it("every condition ends by an event or with its problem, and only conditions are ended", () => {
  const entries = Object.entries(catalogue)
  const ended = entries.flatMap(([, entry]) => (entry.effect === "ends" ? entry.ends : []))
  const conditions = entries.flatMap(([kind, { effect }]) => (effect === "opens" ? [kind] : []))
  const listed = Object.values(problems)
    .flatMap(({ paging }) => paging.kinds)
    .filter((kind) => catalogue[kind].effect === "opens")
  expect(new Set([...ended, ...listed, "site-degraded"])).toEqual(new Set(conditions))
})

it("an end has the noun of its condition, because incidents are found by noun and subject", () => {
  const wrong = Object.entries(catalogue).filter(
    ([, entry]) => entry.effect === "ends" && entry.ends.some((kind) => catalogue[kind].noun !== entry.noun),
  )
  expect(wrong).toEqual([])
})

it("an event gets its severity from the catalogue, and a misspelt kind does not compile", () => {
  const event = { subject: "a2", at: wallTime(0), detail: "" }
  expect(newEvent("node-down", 7, event)).toEqual({
    ...event,
    id: "node-down:7",
    kind: "node-down",
    severity: "critical",
  })
  // @ts-expect-error
  expect(() => newEvent("node-dwon", 7, event)).toThrow()
})

it.each(["disk-melted", "constructor"])("the kind %s of a newer agent is accepted and shown", (kind) => {
  expect(entryOfKind(kind, "info")).toMatchObject({ effect: "noted" })
  expect(entryOfKind(kind, "critical")).toMatchObject({
    effect: "happens",
    severity: "critical",
    noun: "cluster",
  })
  const event = { kind, subject: "a2", detail: "sda" }
  expect(eventSentence(event)).toBe(`${kind} a2 (sda)`)
})

it("an event about a link names the link once", () => {
  const event = { kind: "link-down", subject: "a1-a2 link 1", detail: "" }
  expect(eventSentence(event)).toBe("a1-a2 link 1 is down")
})
