/** The rules of a forced quorum, each removed from the source, with an emergency that needs it. */
import { patch } from "../../support/removed-rules.ts"
import type { Mutation } from "../mutations.ts"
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

const rules = "quorum/force-rules.ts"
const notices = "force/notices.ts"
const database = "loss-accepted"

export const forceMutations: readonly Mutation[] = [
  without("force-no-leap", "[FQ3] a force raises the epochs", [rules, "epochLeap = 1024", "epochLeap = 1"], {
    shape: "pair",
    reach: "all",
    isBehind: true,
  }),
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
    ["force/undo.ts", "return { ...rest, tickets, pledges, inSync, undoneHistories }", "return rest"],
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
]
