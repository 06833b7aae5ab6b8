import { expect, it } from "vitest"
import { failingSometimes, hasPage } from "../../chaos/checks/paging.ts"
import type { Message } from "../../support/receivers/pages.ts"

/** `ACTION KIND TIME`, separated by commas. */
function messages(text: string): readonly Message[] {
  return text.split(", ").map((message) => {
    const [action, kind = "", at] = message.split(" ")
    const content = { kind, headline: "", detail: "", incidents: [{ kind, subject: "a1" }] }
    return { ...content, type: `incident.${action}`, dedup_key: kind, at: Number(at) }
  })
}

it.each([
  ["opened node-down 1", true],
  ["opened node-down 1, resolved link-down 2", true],
  ["opened node-down 1, resolved node-down 2, opened node-down 3", true],
  ["opened node-late 11", true],
  ["opened node-late 1", false],
  ["opened node-down 11, resolved node-down 12", false],
])("after %s, a round that began at 10 has a page: %s", (text, expected) => {
  expect(hasPage(messages(text), 10)).toBe(expected)
})

it("the webhook refuses every third notification once", () => {
  expect([..."aabcdde"].filter(failingSometimes())).toEqual(["a", "d"])
})
