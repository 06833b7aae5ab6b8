/** The rules that shorten waits for the witness's vote, and their guards, each removed from the source. */
import { patch } from "../../support/removed-rules.ts"
import type { Mutation } from "../mutations.ts"
import type { ScheduleName } from "../schedules.ts"

const arbiter = "worker/portable/arbiter/arbiter.ts"
const rules = "worker/portable/arbiter/lease-rules.ts"
const brief = "node-agent/core/ticket/brief-votes.ts"
const givingBack = "node-agent/core/ticket/giving-back.ts"

export const withoutGuard = {
  sameSite: [patch(rules, "holder.site === claim.site && isCurrent", "isCurrent")],
  currentTag: [patch(rules, "&& isCurrent && claim.ttl", "&& claim.ttl")],
  fullTtl: [patch(rules, " && claim.ttl >= entry.ttl", "")],
  longerAtHigherEpoch: [
    patch(arbiter, "verdict.rule === 3 ? entry.ttl : restTtl", "verdict.rule === 3 ? restTtl : restTtl"),
  ],
  higherEpoch: [patch(rules, "if (holder.site === claim.site && isCurrent", "if (false && isCurrent")],
  longerAtRenewal: [
    patch(
      arbiter,
      "return raised(entry, id, claim, entry.grant.holder)",
      "return raised({ ...entry, ttl: restTtl }, id, claim, entry.grant.holder)",
    ),
  ],
  grantedTtl: [
    patch(
      "node-agent/core/witness.ts",
      "Math.min(answer.ttl, node.config.timings.voiceTtl)",
      "node.config.timings.voiceTtl",
    ),
  ],
  briefAtFirst: [patch(brief, "{ ...claim, brief }", "claim")],
  fullLater: [patch(brief, "isNeedLasting(node, now) ||", "")],
  planned: [patch(brief, "noteNeed(node, node.config.timings.voiceTtl, now)", "")],
  keptWhenLowered: [patch("node-agent/core/reconfigure.ts", "vote.until - by, ...kept", "vote.until - by")],
  givenBack: [
    patch("node-agent/core/ticket/claims.ts", "(hasExpired || isGivenBack(node, state))", "hasExpired"),
  ],
  wholeSite: [patch(givingBack, "site !== self.site || view.members.includes(id)", "true")],
  newAgents: [patch(givingBack, " || ringVersion(node) < givesVotesBack", "")],
  cutAtReceipt: [patch(givingBack, "vote && vote.until > end ?", "false ?")],
  lateReply: [patch("node-agent/core/witness.ts", "if (isDropped(node,", "if (false && isDropped(node,")],
  token: [patch("node-agent/core/token-entries.ts", "until, from }", "until, from: Infinity }")],
  report: [patch("node-agent/core/recovery/install.ts", "from: leftAt", "from: Infinity")],
  waitAfterDelivery: [patch(givingBack, "after(now, node.leaseStretched)", "now")],
  delivery: [
    patch(
      givingBack,
      'order(step, { kind: "rest",',
      'receiveRest(step, ticket); afterRest(step, node.self.id, { ...lease, ticket }); void ({ kind: "rest",',
    ),
  ],
  sameTag: [patch(givingBack, " && sameTag(rest, watch) && watch.since <= droppedAt", "")],
  liveRemoval: [
    patch("node-agent/core/configuration/spread.ts", "adopting && markIfChanged", "false && markIfChanged"),
  ],
  answering: [patch(givingBack, "if (node.witness.failures > 0) return", "")],
  releaseAtOnce: [
    patch(
      "node-agent/core/recovery/install.ts",
      ' || before?.standing.kind === "needs-witness") postSoon',
      ") postSoon",
    ),
  ],
  membership: [patch("node-agent/core/ticket/site-vote.ts", ", rest: undefined", "")],
  repeatedTag: [patch(givingBack, " && watch.since <= droppedAt", "")],
  words: [patch(givingBack, "voter !== witnessVoter", "true")],
  editedFile: [patch(givingBack, "if (node.durable.state.votesChanged === true) return false", "")],
  markReported: [patch("node-agent/core/recovery/install.ts", "each.votesChanged === true", "false")],
  markLasts: [
    patch(
      "node-agent/core/configuration/removed-voters.ts",
      "node.leaseStretched + longestLease(node)",
      "node.leaseStretched",
    ),
  ],
  longestLease: [patch(brief, "{ ...timings, lease }", "timings")],
  pause: [patch(givingBack, "millis(pause)", "0")],
  noRival: [patch("node-agent/core/ticket/ticket-lease.ts", "heard === undefined || silent", "false")],
  refusedClaim: [patch("node-agent/core/ticket/ticket-lease.ts", "witness.failures === 0 || ", "")],
  claimAtOnce: [
    patch("node-agent/core/ticket/post-schedule.ts", "return nextQuorumClaim(node)", "return nextPost"),
  ],
  noPause: [patch("node-agent/core/quorum/posts.ts", "node.witness.sent.get(post)?.at ?? now", "now")],
} as const

const caught: readonly (readonly [keyof typeof withoutGuard, ScheduleName, string])[] = [
  ["sameSite", "rival-claims", "[W30] only the site that has the vote gets it at once"],
  ["currentTag", "stale-claim", "[W30] the claim carries the entry's tag"],
  ["fullTtl", "shorter-claim", "[W30] the claim asks for no less than the entry has"],
  ["longerAtHigherEpoch", "higher-epoch", "[W30] a brief claim at a higher epoch never shortens the entry"],
  ["higherEpoch", "restart-alone", "[W30] a site does not wait for its own vote"],
  ["longerAtRenewal", "new-coordinator", "[W31] a brief renewal never shortens the entry"],
  ["grantedTtl", "lost-while-brief", "[W31] the holder measures by the TTL in the answer"],
  ["briefAtFirst", "lost-while-brief", "[W31] a new need gets a brief vote"],
  ["fullLater", "outage-when-long-alone", "[W31] a lasting need gets the full TTL"],
  ["planned", "outage-after-shutdown", "[W31] a shutdown is followed by the full TTL"],
  ["keptWhenLowered", "ttl-lowered", "[W31] a brief vote survives a change to a shorter TTL"],
  ["givenBack", "lost-after-wan-outage", "[M14] a vote that is not needed is given back"],
  ["wholeSite", "absent-member", "[M14] only a whole site gives the vote back"],
  ["newAgents", "older-member", "[M14] a site with an older agent keeps the vote"],
  ["cutAtReceipt", "stale-token", "[M14] each member cuts its vote short"],
  ["lateReply", "late-reply", "[M14] a late reply does not bring the vote back"],
  ["token", "stale-token", "[M14] nor does the token"],
  ["report", "report-after-order", "[M14] nor does a report"],
  ["waitAfterDelivery", "stale-token", "[M14] the entry goes idle L' after the delivery"],
  ["delivery", "stale-token", "[M14] the order reaches every member"],
  ["sameTag", "woken-again", "[M14] the order covers no later grant"],
  ["liveRemoval", "removed-node", "[M14] the vote is kept after a live change of the votes"],
  ["answering", "wan-blip", "[M14] the vote is kept while the witness does not answer"],
  ["releaseAtOnce", "lost-after-rejoin", "[W16] a new majority releases the quorum lease at once"],
  ["membership", "order-of-old-ring", "[M14] an order ends with its membership"],
  ["repeatedTag", "tag-repeated", "[M14] a tag that is issued again does not count"],
  ["words", "word-of-witness", "[M14] the witness's words end with its vote"],
  ["editedFile", "removed-by-file", "[M14] the vote is kept after files were edited"],
  ["markReported", "removed-unnoticed", "[M14] members report that the votes have changed"],
  ["markLasts", "removed-and-restarted", "[M14] the vote is kept until a removed node has lost it"],
  ["longestLease", "lease-was-longer", "[W31] a brief vote outlasts the longest L'"],
  ["pause", "second-flap", "[M14] a WAN that flaps does not set the pace"],
  ["noRival", "claim-without-rival", "[M10] a site without a rival does not stand back"],
  ["refusedClaim", "deaf-claimant", "[M10] a site that the witness refuses stands back"],
  ["claimAtOnce", "lease-waited-out", "[W16] a lease is claimed when it has been waited out"],
  ["noPause", "post-timed-out", "[W16] a post that timed out has had its pause"],
]

export const burstMutations: readonly Mutation[] = caught.map(([name, schedule, rule]) => ({
  name: `vote-${name}`,
  rule,
  patches: withoutGuard[name],
  shown: { by: "schedule", schedule },
}))
