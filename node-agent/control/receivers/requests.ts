/** What commands and other nodes ask about a node's direct receivers (SPEC A30). */
import * as v from "valibot"
import type { Receiver } from "../../paging/page.ts"

/** These pass through the core, so neither they nor their answers may contain a readable secret. */
export const receiverQuestions = [
  // Compares two copies. If they differ, the answer has this node's, encrypted for `request`.
  v.object({ kind: v.literal("receivers-copy"), digest: v.string(), request: v.string() }),
  v.object({ kind: v.literal("receivers-list") }),
  // Starts a test. The caller repeats the question with the same `id` until the answer has `attempts`.
  v.object({ kind: v.literal("receivers-test"), name: v.string(), id: v.string() }),
  // Offers the digest of the asking node's pages, and fetches the other's unless it has them (SPEC A31).
  v.object({ kind: v.literal("pages"), digest: v.string(), fetched: v.string() }),
] as const
export type ReceiverQuestion = v.InferOutput<(typeof receiverQuestions)[number]>

/** The body of `POST /v1/receivers`, which stays in the control process. */
export const receiverRequestSchema = v.variant("kind", [
  receiverQuestions[1],
  receiverQuestions[2],
  // The answer has secrets. Whoever can open the socket can also read them in `receivers.json`.
  v.object({ kind: v.literal("settings") }),
  // With `isWhole`, settings that are left out are not kept.
  v.object({
    kind: v.literal("add"),
    settings: v.record(v.string(), v.unknown()),
    isWhole: v.optional(v.boolean()),
  }),
  // With `isKnown`, a receiver that this node has not heard of yet is removed too.
  v.object({ kind: v.literal("remove"), name: v.string(), isKnown: v.boolean() }),
])
export type ReceiverRequest = v.InferOutput<typeof receiverRequestSchema>

export interface CopyAnswer {
  readonly digest: string
  readonly copy?: string
  /** Why the answering node could not take the asking node's copy at its last attempt. */
  readonly fault?: string | undefined
}

export interface ListAnswer {
  readonly digest: string
  /** Names from `alerts add`. */
  readonly added: readonly string[]
  /** Those of them that the witness does not have, because they are mail relays. */
  readonly relays?: readonly string[]
  /** Names from the node's own rules file. */
  readonly written: readonly string[]
  /** It has a receiver whose last notification did not fail. */
  readonly can_page: boolean
}

export interface SettingsAnswer {
  /** Those from `alerts add`, with their secrets. */
  readonly receivers: readonly Receiver[]
}

export interface ChangeAnswer {
  readonly name: string
  readonly change: "added" | "updated" | "removed" | "unchanged"
}

export interface TestAttempt {
  readonly action: string
  readonly outcome: string
  readonly reason: string
  readonly ms: number
}

/** `attempts` is missing while the test runs, and empty if the node has no such receiver. */
export interface TestAnswer {
  readonly attempts?: readonly TestAttempt[] | undefined
}
