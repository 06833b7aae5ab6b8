/** Seeds whose paging drill once failed, and drills that also judge who sends a page. */
import { expect, test } from "vitest"
import { runDrill, runOfflineDrill } from "./drill.ts"

test.each([
  [9, "service-exposed stayed open without its last event"],
  [64, "a node did not resolve link-suspect without its last event"],
  [201, "a site without an uplink was not paged while another site heard it"],
  [1798676770, "the lost uplink of a member never lasted, because the member forgets it every 30 s"],
  [1798692081, "a lost site waited for a restarted agent's list, and then again for its `for` duration"],
  [1798749984, "service-alone returned at the other site, and stayed open without its last event"],
  [1798787561, "frames that a probe had overtaken just before a new ring counted as lost permanently"],
  [1798801314, "a failure count degrades the forecast only after its replica is in sync again"],
  [1798801473, "the witness's return ended an outage whose events and direct pages were lost"],
  [1798884753, "the witness never reopened the incident of a lost uplink that restarts had ended"],
  [1798885048, "frames that had overtaken a link's first probe counted as lost, and kept the link suspect"],
  [1798949279, "a restart withdrew an undelivered page, and the outage ended before it was raised again"],
  [1799554790, "an undelivered page without an event was left to a witness that never saw its problem"],
])("[A23] seed %i: %s", (seed) => {
  const { violations, notifications } = runDrill({ seed })
  expect(violations).toEqual([])
  expect(notifications).toBeGreaterThan(1)
})

test.each(Array.from({ length: 12 }, (_, index) => index + 1))(
  "[A31] [A32] seed %i, which may block a sender or bring the witness back early",
  (seed) => expect(runDrill({ seed, judgesSenders: true }).violations).toEqual([]),
)

test.each([
  [169, "a late event's problem ended just after the witness's return"],
  [204, "the same with a service that was down"],
  [236, "a node took the age of a problem for the time that the witness had known it"],
])("[A24] [A31] seed %i, offline without restarts: %s", (seed) =>
  expect(runOfflineDrill({ seed, keepsAgents: true })).toMatchObject({ wasQueued: true, violations: [] }),
)

test("[A24] a node is off from shortly before the witness's return until just after it", () =>
  expect(runOfflineDrill({ seed: 79, keepsAgents: true, isBrief: true })).toMatchObject({
    wasQueued: true,
    violations: [],
  }))

test.each([1, 3, 5, 6])("[A31] seed %i: a page that was queued while the site was offline arrives", (seed) =>
  expect(runOfflineDrill({ seed })).toMatchObject({ wasQueued: true, violations: [] }),
)
