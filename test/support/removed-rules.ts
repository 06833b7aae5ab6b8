/**
 * Patches that remove protocol rules, shared by several kinds of check that must catch them. Named after what is
 * broken without the rule.
 */
import type { Patch } from "../../node-agent/build.ts"

export const patch = (file: string, find: string, replace: string): Patch => ({ file, find, replace })

export const removedRules = {
  voiceBackUnnoticed: [
    patch(
      "node-agent/core/quorum/quorum-lease.ts",
      "const isBack = !first && answer.epoch !== view.voice.epoch",
      "const isBack = !first && answer.epoch < 0",
    ),
  ],
  leaseFromReceipt: [
    patch(
      "node-agent/core/ring/token.ts",
      "ring.lease : after(previousSending, leaseLength)",
      "ring.lease : after(now, leaseLength)",
    ),
  ],
  leaseFromRetransmission: [
    patch(
      "node-agent/core/ring/detector.ts",
      "node.ring = { ...ring, outstanding }",
      "node.ring = { ...ring, firstSent: now, outstanding }",
    ),
  ],
  duplicateTokenRenews: [
    patch("node-agent/core/ring/token.ts", "if (token.number <= ring.handled) return undefined", ""),
  ],
  tokenAfterLeaving: [
    patch(
      "node-agent/core/ring/membership.ts",
      "  if (ring === undefined) return\n  node.ring = undefined\n",
      "  if (ring === undefined) return\n",
    ),
  ],
  noWaitForAbsent: [
    patch("node-agent/core/ring/old-leases.ts", "if (hasAbsentMember && lease.end > at) at = lease.end", ""),
  ],
  startsBeforeActivation: [
    patch(
      "node-agent/core/service/activations.ts",
      "mayStart = hasQuorum(node, now)",
      "mayStart = node.view?.wasQuorate === true",
    ),
  ],
  newRightBeforeActivation: [
    patch("node-agent/core/service/activations.ts", "else if (activation.right !== undefined) ", "else "),
  ],
  earlyForgetsOwner: [
    patch("node-agent/core/replicated/apply.ts", "unstopped: unfenced ?? [],", "unstopped: [],"),
  ],
  earlyWithMargin: [
    patch(
      "node-agent/core/service/coordinator/early.ts",
      'if (service.proof.kind !== "gate" || at > view.activateAt) return false',
      "",
    ),
  ],
  handedOverWhole: [
    patch("protocol/handover.ts", "(1 - slowdownMax) * elapsed(raw, deadline)", "elapsed(raw, deadline)"),
  ],
  marginOnOwnClock: [
    patch("protocol/handover.ts", "stretched(duration, rho) / (1 - slowdownMax)", "stretched(duration, rho)"),
  ],
  rebindForStranger: [
    patch(
      "worker/portable/arbiter/lease-rules.ts",
      "if (wasMember && claim.ring.sequence > holder.ring.sequence)",
      "if (claim.ring.sequence > holder.ring.sequence)",
    ),
  ],
  renewalWithoutWrite: [
    patch(
      "worker/portable/arbiter/arbiter.ts",
      "  return { state: { ...state, leases: { ...state.leases, [name]: next } }, answer }",
      '  const written = verdict.kind === "renew" ? state.leases : { ...state.leases, [name]: next }\n  return { state: { ...state, leases: written }, answer }',
    ),
  ],
  grantFromReceipt: [
    patch(
      "node-agent/core/witness.ts",
      "const until = after(sent.at, millis(",
      "const until = after(step.now, millis(",
    ),
  ],
  notWaitedOut: [
    patch(
      "node-agent/core/quorum/watch.ts",
      "if (waited < stretched(watch.lease.ttl, node.config.timings.rho)) return undefined",
      "",
    ),
    patch(
      "worker/portable/arbiter/lease-rules.ts",
      "waited !== undefined && sameTag(waited, entry) && waited.waited >= stretched(entry.ttl, rho)",
      "waited !== undefined",
    ),
  ],
  pledgedTwice: [
    patch(
      "node-agent/core/ticket/site-vote.ts",
      "return state.pledge !== undefined && state.pledge.until > now ? state.pledge : undefined",
      "return undefined",
    ),
  ],
  mandateEpochNotAbove: [
    patch(
      "node-agent/core/ticket/vote-requests.ts",
      'return isRenewal || request.epoch > highest ? undefined : "epoch-too-low"',
      "return undefined",
    ),
    patch(
      "node-agent/core/ticket/ticket-lease.ts",
      "epoch(highestEpoch(node, state) + 1)",
      "epoch(Math.max(1, state.epoch))",
    ),
    patch(
      "worker/portable/arbiter/lease-rules.ts",
      'return claim.epoch > entry.epoch ? { kind: "grant", rule, epoch: claim.epoch } : refuse("epoch-too-low")',
      'return claim.epoch > 0 ? { kind: "grant", rule, epoch: claim.epoch } : refuse("epoch-too-low")',
    ),
  ],
  noProofAtAll: [
    patch(
      "node-agent/core/service/coordinator/placement.ts",
      "if (suspects.length === 0) return",
      "if (suspects.length >= 0) return",
    ),
  ],
  minoritySpeaks: [
    patch(
      "protocol/configuration/votes.ts",
      "if (votes >= layout.majority) return",
      "if (votes >= 1) return",
    ),
  ],
  unprovenData: [
    patch(
      "node-agent/core/service/replicas/marks.ts",
      "if (mark === undefined || set === undefined ||",
      "if (true ||",
    ),
    patch(
      "node-agent/core/service/replicas/marks.ts",
      "return isUndone ? undefined : own",
      "return undefined",
    ),
  ],
  divergedDataDropped: [
    patch("node-agent/core/service/replicas/instance.ts", "keep: verdict.keep", 'keep: "diverged-writes"'),
  ],
  deletesBeforeCopy: [
    patch(
      "node-agent/resources/postgresql/standby/copying.ts",
      'if (kept === "delete-first") await removeOldData',
      "await removeOldData",
    ),
  ],
} satisfies Readonly<Record<string, readonly Patch[]>>
