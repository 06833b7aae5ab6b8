/** How `alerts dry-run` uses the witness's answers. */
import { describe, expect, test } from "vitest"
import { dryRun, type EventAnswer, type Past } from "../../../node-agent/paging/dry-run.ts"

const now = Date.UTC(2040, 0, 8)
const minute = 60_000
const rules = `[[receiver]]
name = "pager"
kind = "webhook"
url = "https://pager.example.com/hook"
secret = "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="
`

function reported(id: string, kind: string, subject: string, at: number): EventAnswer {
  return { id, kind, subject, severity: "critical", detail: "", at_ms: at, recorded_at_ms: at, site: "north" }
}

const past: Past = {
  cluster: "grid",
  // Ordered by id, as in the witness's answers, and not by time.
  events: [
    reported("a", "service-started", "pump", now - 5 * minute),
    reported("b", "service-failed", "pump", now - 20 * minute),
    reported("c", "service-failed", "valve", now - 3 * minute),
  ],
  silences: [],
  now,
}

function run(text: string, changes: Partial<Past> = {}): readonly string[] {
  const found = dryRun(text, { ...past, ...changes })
  if (found.kind === "error") return [found.error]
  return found.value.notifications.map(({ receiver, action, at, incidents }) => {
    return `${(at - now) / minute} ${receiver} ${action}: ${incidents.map(({ title }) => title).join(", ")}`
  })
}

describe("a dry run", () => {
  test("lists the notifications that would have been sent, in the order of time", () => {
    expect(run(`group_wait = "1m"\n${rules}`)).toEqual([
      "-19 pager trigger: service pump has failed",
      "-4.5 pager resolve: service pump has failed",
      "-2 pager trigger: service valve has failed",
    ])
  })

  test("respects past silences", () => {
    const silence = {
      id: "s1",
      kind: "silence",
      match: ['subject="service pump"'],
      author: "ann",
      reason: "work",
      starts_at_ms: now - 60 * minute,
      ends_at_ms: now - minute,
    } as const
    expect(run(`group_wait = "1m"\n${rules}`, { silences: [silence] })).toEqual([
      "-2 pager trigger: service valve has failed",
    ])
  })

  test("reports an error in the rules with its position", () => {
    expect(run('group_wait = "soon"\n')[0]).toMatch(/^1:1: group_wait/)
  })
})
