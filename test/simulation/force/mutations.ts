/** The rules of a forced quorum, each removed from the source, with an emergency that needs it. */

import { patch } from "../../support/removed-rules.ts"
import type { Mutation } from "../mutations.ts"
import type { Course } from "./courses.ts"
import type { Emergency } from "./emergency.ts"

function without(
  name: string,
  rule: string,
  [file, find, replace]: readonly [string, string, string],
  emergency: Emergency,
): Mutation {
  return {
    name,
    rule,
    patches: [patch(`node-agent/core/${file}`, find, replace)],
    shown: { by: "emergency", emergency },
  }
}

function missedIn(
  name: string,
  course: Course,
  ...edits: readonly (readonly [file: string, find: string, replace: string])[]
): Mutation {
  const patches = edits.map(([file, find, replace]) => patch(`node-agent/core/${file}`, find, replace))
  return { name, rule: course, patches, shown: { by: "course", course } }
}

const rules = "quorum/force-rules.ts"
const notices = "force/notices.ts"
const database = "loss-accepted"

export const forceMutations: readonly Mutation[] = [
  without(
    "force-no-leap",
    "[FQ3] a force raises the epochs",
    [rules, "? byClock : known + epochLeap", "? known + 1 : known + 1"],
    {
      shape: "pair",
      reach: "all",
      isBehind: true,
    },
  ),
  without(
    "force-leaks",
    "[FQ4] only notices pass until a named node yields",
    ["step/force-changes.ts", "id !== node.self.id", "false"],
    { shape: "two sites", reach: "all", isFalse: true, database },
  ),
  without(
    "force-ticket-kept",
    "[FQ5] a site that yields gives up the ticket",
    [rules, "return config.tickets.some(", "return [].some("],
    { shape: "two sites", reach: "nobody", seed: 3 },
  ),
  without(
    "force-no-cold-wait",
    "[FQ6] a cold start waits for a forced node",
    [rules, "millis(forcedPostInterval + 500)", "millis(0)"],
    { shape: "pair", reach: "witness", isBehind: true, isWitnessLast: true },
  ),
  without(
    "force-no-hellos",
    "[FQ6] a cold majority waits for the notice of a forced node",
    [rules, "coldWait = millis(1_500)", "coldWait = millis(0)"],
    { shape: "three nodes", reach: "all", isPathLast: true },
  ),
  without(
    "force-unknown-to-witness",
    "[FQ6] the witness tells cold nodes of a force",
    ["force/at-witness.ts", "noteForcedBy(node, anchor)", ""],
    { shape: "pair", reach: "witness", isBehind: true },
  ),
  without(
    "force-never-refuted",
    "[FQ7] a node that ran all along continues",
    [notices, "if (!ranAllAlong)", "if (true)"],
    { shape: "three nodes", reach: "all", isFalse: true },
  ),
  without(
    "force-always-refuted",
    "[FQ7] a node that was off yields",
    [notices, "runningSince < since", "true"],
    { shape: "three nodes", reach: "nobody" },
  ),
  without(
    "force-not-undone",
    "[FQ8] a start undoes the force",
    ["force/undo.ts", "return { ...rest, tickets, pledges, inSync, undoneHistories, doubts }", "return rest"],
    { shape: "pair", reach: "all", isFalse: true, database },
  ),
  without(
    "force-loser-held",
    "[FQ8] the writes of an undone force are set aside",
    ["service/replicas/marks.ts", "isUndone ? undefined : own", "own"],
    { shape: "pair", reach: "nodes", isFalse: true, isBehind: true, database },
  ),
  without(
    "force-ends-early",
    "[FQ9] a force lasts until the votes are back",
    ["force/end.ts", "if (!hasVotedTickets(step)) return", ""],
    { shape: "two sites", reach: "all" },
  ),
  without(
    "force-promotes",
    "[FQ10] a force promotes no replica",
    ["service/replicas/candidates.ts", "if (needsAcceptedLoss(node, situation))", "if (false)"],
    { shape: "pair", reach: "all", isBehind: true, database: "waits" },
  ),
  missedIn("force-vouches-for-ever", "[FQ2] a node that has returned no longer counts as off", [
    "quorum/force-rules.ts",
    "force.off.includes(id) && ",
    "",
  ]),
  missedIn("force-constant-leap", "[FQ3] a force is above one that its node has missed", [
    "quorum/force-rules.ts",
    "byClock > known &&",
    "false &&",
  ]),
  missedIn("force-sets-trusted", "[FQ10] votes that end a second force do not replace the accepted loss", [
    "force/notices.ts",
    "lost !== undefined && isReplaced",
    "false",
  ]),
  missedIn("force-writes-untold", "[FQ10] a reinstalled anchor does not vouch that nothing was written", [
    "force/notices.ts",
    "written.includes(name)",
    "false",
  ]),
  missedIn("force-hearsay-ignored", "[FQ10] a majority that hears of a lost anchor doubts its sets", [
    "force/doubts.ts",
    "doubtOnce(step, force)",
    "",
  ]),
  missedIn("force-outlives-its-end", "[FQ9] an anchor that has stored the end is not forced again", [
    "recovery/forced.ts",
    'outcome === "completed"',
    "false",
  ]),
  missedIn("force-relayed-for-ever", "[FQ14] another site does not keep a dead force alive", [
    "force/lost-anchor.ts",
    "anchorSilenceMax = 20_000",
    "anchorSilenceMax = 1e9",
  ]),
  missedIn("force-no-abstention", "[FQ14] survivors that lose the anchor abstain, also after a reboot", [
    "recovery/install.ts",
    "!abstainers.includes(id)",
    'obeyed !== "yields"',
  ]),
  missedIn(
    "force-ticket-retaken",
    "[FQ14] another site that loses the anchor leaves it the ticket",
    ["step/force-changes.ts", "force.anchor === self.id ? undefined", "force.site !== self.site ? undefined"],
    [notices, "if (!isStored && !forced.force.off.includes(to)) return", ""],
  ),
  missedIn(
    "force-refuted-by-survivor",
    "[FQ7] nor does a node that only joins the survivor after the anchor was cut off",
    ["step/force-changes.ts", "Math.max(node.runningSince, at)", "node.runningSince"],
  ),
  missedIn("force-unannounced", "[FQ15] a force waits for the survivors to learn of it", [
    "recovery/forced.ts",
    "forced.uninformed.length > 0",
    "false",
  ]),
  missedIn("force-beside-stranger", "[FQ17] no force stands beside a node that the anchor does not know", [
    "force/notices.ts",
    "strangerHeard(node, now)",
    "undefined",
  ]),
  missedIn(
    "force-site-trusted",
    "[FQ14] another site gives no vote to named nodes that return without the anchor",
    ["ticket/vote-requests.ts", "withholdsVote(node, state.ticket)", "false"],
  ),
  missedIn("force-stranger-ignored", "[FQ18] they wait for it although its id has a successor", [
    "recovery/forced.ts",
    "hearsStranger === true",
    "false",
  ]),
  missedIn("force-stranger-late", "[FQ18] a whole site waits for the first hello of a removed node", [
    "recovery/forced.ts",
    "!mayHaveRemoved",
    "true",
  ]),
  missedIn("force-stranger-quiet", "[FQ18] a whole site waits for the first hello of a removed node", [
    "ring/peers.ts",
    " && node.forced === undefined",
    "",
  ]),
  missedIn("force-stranger-trusted", "[FQ18] its writes are given up only by an accepted loss", [
    "force/removed-anchor.ts",
    "!peers.has(id) || elapsed(firstHeard, now) >= secondHelloFrom",
    "false",
  ]),
  missedIn("force-doubt-kept", "[FQ10] an anchor without quorum tells other sites of its lapsed writes", [
    "force/overlap.ts",
    "  sendDoubts(step, peer)",
    "",
  ]),
  missedIn("force-doubt-too-low", "[FQ10] a doubt is above a history that the doubter has missed", [
    "force/doubts.ts",
    "Math.floor(at / 1_000)",
    "0",
  ]),
  missedIn("force-lapse-told-early", "[FQ8] a lapse is reported only when the forced leases have ended", [
    "force/lost-anchor.ts",
    'node.membership.kind === "booting"',
    "false",
  ]),
  missedIn("force-other-file-ignored", "[FQ5] a site with another configuration yields its own tickets too", [
    rules,
    '!config.checksum.startsWith(force.checksum ?? "")',
    "false",
  ]),
  missedIn("force-release-trusted", "[FQ8] a release from before a lapsed force spares no fencing", [
    "force/lapsed-epochs.ts",
    "!sites.includes(site)",
    "true",
  ]),
  missedIn("force-news-ignored", "[FQ8] neither does it for nodes that only hear of the lapse", [
    "force/overlap.ts",
    "  exceedForcedEpochs(step, site, news.until)",
    "",
  ]),
  missedIn(
    "force-forgotten-vouched",
    "[FQ10] an anchor that has quorum after a reinstallation does not vouch either",
    ["force/lost-anchor.ts", "isForgotten || ", ""],
  ),
  missedIn("force-doubt-unstored", "[FQ10] a doubt outlasts a power failure right after the lapse", [
    "force/undo.ts",
    "step.node.durable.state.doubts ?? []",
    "[]",
  ]),
  missedIn("force-shrunk-set-trusted", "[FQ8] a set that shrank under the force is doubted after a lapse", [
    "force/undo.ts",
    "isSetSince(set, before.force))",
    "false)",
  ]),
  missedIn(
    "force-promise-broken",
    "[FQ15] a node keeps its promise to the first of two simultaneous forces",
    [notices, "promised !== anchor", "false"],
  ),
  missedIn("force-waits-beside-named", "[FQ15] a force that still waits lapses when a named node returns", [
    "node.ts",
    "notePeerStart(step, from)",
    "",
  ]),
  missedIn(
    "force-any-holder-awaited",
    "[FQ5] the holder of an unrelated ticket keeps no node from yielding",
    [notices, "!isContested(state.ticket) || ", ""],
  ),
  missedIn("force-superseded-early", "[FQ14] a peer that acts while the force still waits frees no vote", [
    "force/lost-anchor.ts",
    ">= decidedAfter",
    ">= 0",
  ]),
  missedIn(
    "force-beside-awaited",
    "[FQ1] a node that abstains has to name the anchor, even if its site is heard again",
    ["force/command.ts", "?? awaitedForce(node) ?? {}", "?? {}"],
  ),
  missedIn("force-ends-in-doubt", "[FQ9] the witness does not end a force while a set is in doubt", [
    "force/end.ts",
    "if (wouldMisleadWitness(node, now)) return",
    "",
  ]),
  missedIn(
    "force-ends-without-ticket",
    "[FQ9] nor does it if the forced site lacks the data, and has left the ticket",
    ["force/end.ts", "return !hasVoters(node, state, false)", "return false"],
  ),
  missedIn(
    "force-old-consent",
    "[RS17] a consent from before the force does not give up the force's writes",
    ["ticket/set-reports.ts", "?.highest.history ?? 0) > history", "?.highest.history ?? 0) < 0"],
  ),
  missedIn("force-forgets-owner", "[FQ20] a newer configuration waits until a lost owner is fenced", [
    "configuration/preconditions.ts",
    "if (view === undefined || !isForced(node)) return false",
    "if (view === undefined || node.self.id > 0) return false",
  ]),
  missedIn("force-ends-with-owner", "[FQ9] a force stays while a lost ticket may still have an owner", [
    "force/end.ts",
    "!mayBeInUse(node, state)",
    "true",
  ]),
  missedIn(
    "force-news-unstored",
    "[FQ13] after a lapse, a node is shown as alive only once it has stored the doubts",
    ["force/overlap.ts", "if (!storeDoubts(step, message.doubted ?? [])) return", ""],
  ),
  missedIn("force-later-history", "[FQ13] a later history of the returning nodes is doubted too", [
    "force/doubts.ts",
    "if (doubted.length === 0) return",
    "if (doubted.length >= 0) return",
  ]),
  missedIn("force-notice-unstored", "[FQ14] a node answers the anchor only once it has stored the force", [
    "force/notices.ts",
    "if (!isStored && !forced.force.off.includes(to)) return",
    "",
  ]),
  missedIn(
    "force-ends-without-doubt",
    "[FQ10] a force that ends in doubt leaves the doubt in each voter's record",
    ["force/end.ts", "storeDoubts(step, doubtedHistories(step.node))", ""],
    ["force/lost-anchor.ts", "return isDoubted(node, service) ? [service.name] : []", "return []"],
  ),
  missedIn(
    "force-beside-lease",
    "[FQ15] a force waits for the leases of a survivor that had quorum meanwhile",
    ["force/notices.ts", "awaitRightsOf(step, from,", "void (step, from,"],
  ),
  missedIn(
    "force-replaced-epochs",
    "[FQ8] nor does it after a force that replaced the first one, and lapsed",
    ["force/notices.ts", "exceedForcedEpochs(step, replaced.site, replaced.at)", "void replaced"],
  ),
  missedIn(
    "force-set-revived",
    "[FQ8] an earlier set of the force does not end the doubt when another site brings it back",
    ["force/undo.ts", "return history + 1", "return history"],
  ),
  missedIn(
    "force-doubt-too-early",
    "[FQ10] a doubt is above the histories that the replaced force has begun",
    ["force/doubts.ts", "Math.max(force.at, node.wall)", "force.at"],
  ),
  missedIn(
    "force-ends-unstored",
    "[FQ9] a force stays until a majority has its set, although the votes arrive",
    ["force/end.ts", "if (!areSetsStored(node, state)) return false", ""],
  ),
  missedIn("force-regrown-set", "[FQ8] so is one that grew, and shrank to what it was", [
    "force/undo.ts",
    "isSetSince(set, before.force))",
    "false)",
  ]),
  missedIn(
    "force-outdated-obeyed",
    "[FQ5] a lapsed force that a peer still passes on does not displace its successor",
    [notices, "|| mayBeOutdated(node, force, from)", ""],
  ),
  missedIn("force-lapse-told-once", "[FQ13] a node that has lost its record confirms a lapse again", [
    notices,
    "repeatLapseTo(step, restarted)",
    "",
  ]),
  missedIn(
    "force-mark-ignored",
    "[FQ13] a node that loses its record after the ticket had a holder again is not promoted",
    ["service/replicas/data-checks.ts", "if (!missesMark && reaches(", "if (reaches("],
  ),
  missedIn("force-beyond-reach", "[FQ1] a site does not replace a force whose database it cannot take over", [
    "force/command.ts",
    "serviceBeyondReach(node, anchor)",
    "undefined",
  ]),
  missedIn(
    "force-foreign-epoch-dropped",
    "[FQ3] a forced site passes on an epoch above a lapsed force, even for a ticket that it cannot hold",
    ["force/lapsed-epochs.ts", "sites.length === 1", "!sites.includes(node.self.site)"],
    [
      "recovery/forced.ts",
      "if (holdsTicket(node, state, now)) continue",
      "if (!node.config.tickets.some(({ sites }) => sites.includes(node.self.site))) continue",
    ],
  ),
  missedIn(
    "force-set-before-memo",
    "[FQ9] [RS5] half a site does not end it with a set that the other half could not learn",
    ["coordinator.ts", "plans.length === 0 || memoWritten(step, plans)", "true"],
  ),
  missedIn("force-doubt-dropped", "[FQ10] a doubt passes through a forced site that has no replica", [
    "force/doubts.ts",
    "!mayHoldTicket(node, service, site)",
    "!service.nodes.some((id) => siteOf(node, id) === site)",
  ]),
  missedIn("force-unreadable", "[FQ16] an anchor gives way to nodes that cannot read its notices", [
    "force/notices.ts",
    "couldCompete(node, deaf)",
    "false",
  ]),
]
