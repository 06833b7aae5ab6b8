/** SPEC LC28, VL9, VL10, KR10, N5: each schedule holds, and breaks without its rule. */
import { expect, test } from "vitest"
import { importPatched } from "../../support/patched.ts"
import { patch } from "../../support/removed-rules.ts"
import { schedules } from "./sealing-schedules.ts"

test.each(Object.entries(schedules))("%s", (_, schedule) => {
  expect(schedule()?.violations ?? []).toEqual([])
})

const lockedOut = "[VL9] a node without the key does not act, and leaves the lease to one that has it"

test.each<[schedule: keyof typeof schedules, file: string, find: string, replace: string]>([
  ["[LC28] a clear document is refused", "envelopes", "isRefused: true", "isRefused: true, document: stored"],
  [
    "[VL9] [N5] a clear memo is no command after the upgrade",
    "envelopes",
    "if (acceptsClear && clear",
    "if (clear",
  ],
  [
    "[N5] a node that has switched reads the memo of one that has not",
    "envelopes",
    "signed.length > memoBytesMax",
    "true",
  ],
  ["[N5] an older agent brings clear memos back", "sealing", "[...sealing.older, peer]", "[]"],
  [
    "[VL10] a memo under a dropped key costs no failover",
    "sealing",
    "if (origin.ring <= floor.ring) return false",
    "",
  ],
  [
    "[KR10] a lone node seals its memo again before it drops the key",
    "envelopes",
    " || opened.key !== keys[0]",
    "",
  ],
  [lockedOut, "sealing", "origin.ring <= floor.ring", "true"],
  [lockedOut, "memo", "2 * longestLease(node)", "0"],
])("a mutation breaks: %s (%s, %s)", async (name, file, find, replace) => {
  const mutation = patch(`node-agent/core/quorum/${file}.ts`, find, replace)
  const mutated = await importPatched("test/simulation/quorum/sealing-schedules.ts", [mutation])
  expect((mutated as { schedules: typeof schedules }).schedules[name]).toThrow(/^expected that/)
})
