/**
 * The code of a machine that waits in `quorumbeat join`. A person reads it there and types it on a node of
 * the cluster, where nothing can be copied from one machine to the other. The two machines find each other by
 * one hash of it, and recognize each other by another one.
 */
import { createHash, randomBytes } from "node:crypto"
import { err, ok, type Result } from "../../../protocol/result.ts"

/** Without letters that look like others (Crockford's base 32). */
const letters = "0123456789abcdefghjkmnpqrstvwxyz"
/** 95 bits. Nobody finds the code from a hash. */
const secretLetters = 19
const groupLetters = 4

/** The last letter shows most mistakes in the others. */
export function createCode(): string {
  const secret = [...randomBytes(secretLetters)].map((byte) => letters[byte % letters.length]).join("")
  return (secret + checkOf(secret)).match(new RegExp(`.{${groupLetters}}`, "g"))?.join("-") ?? ""
}

export interface CodeKeys {
  /** What both sides prove to know. */
  readonly secret: Uint8Array
  /** By which the machine looks for the node that invites it. Everybody on the network may see it. */
  readonly search: string
}

/** The error does not contain the code. */
export function readCode(text: string): Result<CodeKeys, string> {
  const code = text.toLowerCase().replaceAll(/[\s-]/g, "").replaceAll("o", "0").replaceAll(/[il]/g, "1")
  const secret = code.slice(0, secretLetters)
  const isWhole = code.length === secretLetters + 1 && [...code].every((letter) => letters.includes(letter))
  if (!isWhole || code.slice(secretLetters) !== checkOf(secret))
    return err(
      `a code has ${secretLetters + 1} letters and digits, and one of them is wrong; \`quorumbeat join\` shows it on the new machine`,
    )
  const keyFor = (purpose: string) => createHash("sha256").update(`quorumbeat ${purpose}\n${secret}`).digest()
  return ok({
    secret: new Uint8Array(keyFor("invitation")),
    search: keyFor("search").toString("hex").slice(0, 32),
  })
}

function checkOf(secret: string): string {
  const [first = 0] = createHash("sha256").update(`quorumbeat check\n${secret}`).digest()
  return letters[first % letters.length] ?? ""
}
