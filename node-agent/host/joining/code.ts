/**
 * The code shown by a machine that is waiting in `quorumbeat join`. The operator types it on a cluster node,
 * for cases where copy and paste between the machines is impossible. The two machines find each other by one
 * hash of the code, and authenticate each other by another.
 */
import { createHash, randomBytes } from "node:crypto"
import { err, ok, type Result } from "../../../protocol/result.ts"

/** Crockford's base 32, which omits look-alike letters. */
const letters = "0123456789abcdefghjkmnpqrstvwxyz"
/** 95 bits, so the code cannot be recovered from a hash. */
const secretLetters = 19
const groupLetters = 4

/** The last character is a checksum that catches most typos. */
export function createCode(): string {
  const secret = [...randomBytes(secretLetters)].map((byte) => letters[byte % letters.length]).join("")
  return (secret + checkOf(secret)).match(new RegExp(`.{${groupLetters}}`, "g"))?.join("-") ?? ""
}

export interface CodeKeys {
  /** The secret that both sides prove they know. */
  readonly secret: Uint8Array
  /** Used by the machine to find the inviting node. Anyone on the network may see it. */
  readonly search: string
}

/** The error does not contain the code. */
export function readCode(text: string): Result<CodeKeys, string> {
  const code = text.toLowerCase().replaceAll(/[\s-]/g, "").replaceAll("o", "0").replaceAll(/[il]/g, "1")
  const secret = code.slice(0, secretLetters)
  const isWhole = code.length === secretLetters + 1 && [...code].every((letter) => letters.includes(letter))
  if (!isWhole || code.slice(secretLetters) !== checkOf(secret))
    return err(
      `a code has ${secretLetters + 1} letters and digits, and this one is mistyped; \`quorumbeat join\` shows it on the new machine`,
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
