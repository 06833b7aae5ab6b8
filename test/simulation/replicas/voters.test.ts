/** Voters that lose their state or change (SPEC RS26, RS29): each rule is removed, and a schedule then fails. */
import { expect, test } from "vitest"
import { patch } from "../../support/removed-rules.ts"
import { caught } from "./catch.ts"
import type { voterSchedules } from "./voter-schedules.ts"

const ticket = "node-agent/core/ticket"
const replicas = "node-agent/core/service/replicas"

const mutations: readonly [string, keyof typeof voterSchedules, ReturnType<typeof patch>[]][] = [
  [
    "[RS26] a memo without the service gives no word",
    "blank-witness",
    [
      patch(
        `${ticket}/ticket-memo.ts`,
        "for (const set of setsIn(lease)) {",
        'for (const set of [...(node.ordered.inSync ?? []).map((each) => ({ ...each, number: "0" })), ...setsIn(lease)]) {',
      ),
    ],
  ],
  [
    "[RS26] an accepted loss replaces the confirmations",
    "blank-witness",
    [patch(`${ticket}/set-reports.ts`, "isLossAccepted(node, service) || ", "")],
  ],
  [
    "[RS26] a witness that was set back empties its memos",
    "witness-set-back",
    [
      patch(
        "worker/portable/arbiter/admission.ts",
        "current = withoutInSyncSets(current)",
        "current = { ...current }",
      ),
    ],
  ],
  [
    "[RS26] a confirmation from a site without a set is ignored",
    "forgetful-site",
    [patch(`${ticket}/announcements.ts`, "counts: isAtVoters(node, set),", "counts: true,")],
  ],
  [
    "[RS26] a site without a set stores one only from a holder that is certain",
    "forgetful-site",
    [patch(`${ticket}/set-reports.ts`, "?.wasCertain === true)", "?.set !== undefined)")],
  ],
  [
    "[RS26] a site drops its sets when a majority of its nodes forgot",
    "forgetful-majority",
    [patch("node-agent/core/recovery/install.ts", "  dropDoubtfulSets(step, view)\n", "")],
  ],
  [
    "[RS26] a site doubts a set that it had forgotten",
    "relearnt-set",
    [patch(`${replicas}/next-set.ts`, "[asLearnt(node, service, newest)]", "[newest]")],
  ],
  [
    "[RS26] under a relearnt set, only the furthest nodes stay in sync",
    "relearnt-set",
    [
      patch(
        `${replicas}/candidates.ts`,
        'nodes) ? undefined : { code: "not-in-sync" }',
        "nodes) ? undefined : undefined",
      ),
    ],
  ],
  [
    "[RS26] another site keeps no replica that a forgetful site may have dropped",
    "relearnt-set-elsewhere",
    [patch(`${replicas}/next-set.ts`, "!mayHaveLeftUnseen(node, valid, id)", "true")],
  ],
  [
    "[RS26] a certain holder makes a forgetful site count again",
    "counts-again",
    [
      patch(
        `${ticket}/set-reports.ts`,
        "?.wasCertain === true)",
        "?.wasCertain === true && !node.pinLost && node.witness.believeFrom === undefined)",
      ),
    ],
  ],
  [
    "[RS25] sites that all have no set disregard the memo",
    "all-forget",
    [
      patch(
        `${ticket}/in-sync-sites.ts`,
        ".every(hasSaidSo) ? undefined : written",
        ".every(hasSaidSo) ? written : written",
      ),
    ],
  ],
  [
    "[RS24] the first assignment of an epoch names the other nodes of other sites as leaving",
    "accepted-unheard",
    [
      patch(
        "node-agent/core/service/replicas/next-set.ts",
        "? awaitedIn(set) : service.nodes",
        "? awaitedIn(set) : awaitedIn(set)",
      ),
    ],
  ],
  [
    "[RS25] a set of another lineage in the memo is disregarded",
    "earlier-lineage",
    [patch(`${ticket}/set-voters.ts`, "reported.lineage === written.lineage", "true")],
  ],
  [
    "[RS29] after a set without voters, the other sites are asked",
    "older-holder-lost",
    [patch(`${ticket}/set-reports.ts`, "return mayKnowMore && through < previousEpoch", "return false")],
  ],
  [
    "[RS29] a claim of an older agent empties the memo",
    "older-site",
    [patch("worker/portable/arbiter/arbiter.ts", "claim.words !== true", "claim.words === null")],
  ],
  [
    "[RS29] a set names no voters while one of them is older",
    "older-site",
    [
      patch(
        "node-agent/core/service/replicas/join-and-leave.ts",
        "waitsForOtherSite || !hasOlderVoter(node, service)",
        "true",
      ),
    ],
  ],
]

test.each(mutations)("without `%s`, %s fails", async (rule, schedule, patches) => {
  const what = (await caught({ name: rule, rule, patches, shown: { by: "schedule", schedule } }))?.what
  expect(what).toBeDefined()
})
