/**
 * Discovery messages on the local network (`quorumbeat discover`): a broadcast question, and answers to its
 * sender. Nothing is authenticated at this stage, so an answer is only a hint, and contains only what its
 * machine is allowed to disclose.
 */
import { randomBytes } from "node:crypto"
import * as v from "valibot"
import { parseJsonAs } from "../../../../protocol/json.ts"
import { nameSchema } from "../../../../protocol/witness/schemas.ts"

/** Link-local IPv6 multicast, outside the groups that IANA assigns (RFC 4291, section 2.7). */
export const discoveryGroup = "ff12::7162"

/**
 * Size of a question, which is padded with spaces. No answer is longer, so a question with a spoofed sender
 * cannot be used for amplification.
 */
const questionBytes = 450

/** How much an agent discloses about itself. */
export type Discoverable = "none" | "version" | "names"

const idSchema = v.pipe(v.string(), v.regex(/^[0-9a-f]{32}$/))

const questionSchema = v.object({
  quorumbeat: v.literal("question"),
  id: idSchema,
  /** Asks only for the node that invites the machine with this code (`host/joining/code.ts`). */
  code: v.optional(idSchema),
})

const contentEntries = {
  /** `joining`: waiting for an invitation. `inviting`: sent only in answer to a question with its code. */
  is: v.picklist(["agent", "joining", "inviting"]),
  node: v.optional(nameSchema),
  cluster: v.optional(nameSchema),
  /** The TCP address of an inviting node. */
  host: v.optional(v.pipe(v.string(), v.maxLength(60))),
  port: v.optional(v.pipe(v.number(), v.integer(), v.minValue(1), v.maxValue(65_535))),
}

const answerSchema = v.object({
  quorumbeat: v.literal("answer"),
  /** The id of the question. */
  id: idSchema,
  /** Random, and the same in all answers of one machine, which may have several addresses. */
  machine: idSchema,
  version: v.pipe(v.string(), v.maxLength(40)),
  ...contentEntries,
})

export type Question = Omit<v.InferOutput<typeof questionSchema>, "quorumbeat">
export type Answer = Omit<v.InferOutput<typeof answerSchema>, "quorumbeat">
export type Content = Omit<Answer, "id" | "machine" | "version">

export function randomId(): string {
  return randomBytes(16).toString("hex")
}

export function writeQuestion(question: Question): Buffer {
  return Buffer.from(JSON.stringify({ quorumbeat: "question", ...question }).padEnd(questionBytes))
}

/** Returns `undefined` if the bytes are not a question. */
export function readQuestion(bytes: Uint8Array): Question | undefined {
  return bytes.length === questionBytes
    ? parseJsonAs(questionSchema, Buffer.from(bytes).toString())
    : undefined
}

/** Returns `undefined` if the answer would be longer than a question. */
export function writeAnswer(answer: Answer): Buffer | undefined {
  const bytes = Buffer.from(JSON.stringify({ quorumbeat: "answer", ...answer }))
  return bytes.length <= questionBytes ? bytes : undefined
}

export function readAnswer(bytes: Uint8Array): Answer | undefined {
  return bytes.length <= questionBytes ? parseJsonAs(answerSchema, Buffer.from(bytes).toString()) : undefined
}
