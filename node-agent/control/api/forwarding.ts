/**
 * Carries a command to the agent of another node, in questions (SPEC O9.2).
 *
 * The command is first stored there in parts, under an id that the receiving process draws, and then started
 * by that id. So it runs at most once, however often a question is repeated and whichever process restarts,
 * and the sender knows that a command which it has not started will never run.
 */
import { randomUUID } from "node:crypto"
import { setTimeout as sleep } from "node:timers/promises"
import * as v from "valibot"
import { bounds } from "../../../protocol/configuration/bounds.ts"
import { parseJson } from "../../../protocol/json.ts"
import { type CommandResult, refused } from "../../core/step/effects.ts"
import type { Unreached } from "../../status/verdict/in-charge.ts"

export const forwardingQuestions = [
  v.object({ kind: v.literal("command-part"), id: v.optional(v.string()), at: v.number(), text: v.string() }),
  v.object({ kind: v.literal("command-run"), id: v.string() }),
] as const

export type ForwardingQuestion = v.InferOutput<(typeof forwardingQuestions)[number]>

/** With the refusal `not-here`, `site` is the site that the refusing node takes to be in charge. */
export type Outcome = CommandResult & { readonly site?: string }

/** Without `id`, the command is not stored. `error` is the answer of agents that lack these questions. */
interface Reply {
  readonly id?: string
  readonly outcome?: Outcome | undefined
  readonly error?: string
}

/** In characters of base64. A question has 1,000. */
const partLength = 880
/** In characters of base64: a whole configuration. */
const lengthMax = 2 * bounds.documentCharacters
const storedMax = 64
/** In ms, after the last question. As long as the core repeats one (SPEC LN13.2). */
const keepTime = 15_000
/** In ms. A node that does not take a part in this time is passed over. */
const partTimeout = 4_000
/** In ms. No question waits longer for the outcome, because it blocks the sender's other questions. */
const outcomeWait = 500
/** In ms. Lets another question have its turn. */
const pause = 60

interface Stored {
  text: string
  askedAt: number
  outcome: Promise<Outcome> | undefined
}

/** The receiving end. */
export class ForwardedCommands {
  readonly #stored = new Map<string, Stored>()

  async answer(question: ForwardingQuestion, run: (text: string) => Promise<Outcome>): Promise<Reply> {
    const now = performance.now()
    for (const [id, { askedAt }] of this.#stored) if (now - askedAt > keepTime) this.#stored.delete(id)
    const { id = randomUUID() } = question
    if (question.id === undefined && this.#stored.size < storedMax)
      this.#stored.set(id, { text: "", askedAt: now, outcome: undefined })
    const stored = this.#stored.get(id)
    if (stored === undefined || stored.text.length > lengthMax) return {}
    stored.askedAt = now
    if (question.kind === "command-part") {
      if (question.at === stored.text.length) stored.text += question.text
      return { id }
    }
    stored.outcome ??= run(Buffer.from(stored.text, "base64").toString())
    const outcome = await within(outcomeWait, stored.outcome)
    // The core keeps the answer for repetitions of the question.
    if (outcome !== undefined) this.#stored.delete(id)
    return { id, outcome }
  }
}

export interface Receiver {
  readonly name: string
  /** Sends one question. The result's message is the answer. */
  readonly ask: (text: string) => Promise<CommandResult | undefined>
}

/** The sending end. After `Unreached` the command never runs. `deadline` is a `performance.now()`. */
export async function forward(to: Receiver, command: string, deadline: number): Promise<Outcome | Unreached> {
  const whole = Buffer.from(command).toString("base64")
  let id: string | undefined
  for (let at = 0; id === undefined || at < whole.length; at += partLength) {
    const part = { kind: "command-part", id, at, text: whole.slice(at, at + partLength) } as const
    const reply = await replyTo(to, part, Math.min(performance.now() + partTimeout, deadline))
    if (reply.id === undefined) return reply.error === undefined ? "not-heard" : "older-agent"
    id = reply.id
  }
  for (; ; await sleep(pause)) {
    const reply = await replyTo(to, { kind: "command-run", id }, deadline)
    if (reply.outcome !== undefined) return reply.outcome
    if (reply.id === undefined)
      return refused("timeout", `${to.name} has not confirmed the command; it may still take effect`)
  }
}

async function replyTo({ ask }: Receiver, question: ForwardingQuestion, deadline: number): Promise<Reply> {
  for (; performance.now() < deadline; await sleep(pause)) {
    const result = await within(deadline - performance.now(), ask(JSON.stringify(question)))
    if (result?.kind === "done") return parseJson<Reply>(result.message) ?? {}
    if (result?.reason === "older-agent") return { error: result.message }
  }
  return {}
}

function within<T>(time: number, promise: Promise<T>): Promise<T | undefined> {
  return Promise.race([promise, sleep(Math.max(time, 0), undefined, { ref: false })])
}
