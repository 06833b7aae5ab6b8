/**
 * Keeps the pass with which this node's posts bypass the witness's registry (SPEC W28). The node does not
 * interpret it. A wrong or missing pass only makes the witness ask its registry.
 */
import { join } from "node:path"
import { passHeader } from "../../../protocol/witness/place.ts"
import { replaceFile } from "../../host/files/replace.ts"
import { readOptional } from "../../host/kernel/optional-files.ts"

/** Anything else might be illegal in a header, and would then fail every post. */
const passPattern = /^[\w.-]{1,1024}$/
/** Of this many unanswered posts, one has no pass, because the cluster may have left the failing object. */
const omittedEvery = 4

export class PassKeeper {
  readonly #file: string | undefined
  #pass: string | undefined
  #stored: string | undefined
  #isWriting = false
  #unanswered = 0

  constructor(stateDirectory: string | undefined) {
    this.#file = stateDirectory === undefined ? undefined : join(stateDirectory, "witness-pass")
    this.#stored = this.#file === undefined ? undefined : readPass(this.#file)
    this.#pass = this.#stored
  }

  /** The headers for the next post. */
  next(): Readonly<Record<string, string>> {
    this.#unanswered += 1
    return this.#pass === undefined || this.#unanswered % omittedEvery === 0
      ? {}
      : { [passHeader]: this.#pass }
  }

  /** Takes the headers of an answer whose reply was verified. */
  answered({ [passHeader]: pass = "" }: Readonly<Record<string, string>>): void {
    this.#unanswered = 0
    if (!passPattern.test(pass)) return
    this.#pass = pass
    void this.#store(pass)
  }

  async #store(pass: string): Promise<void> {
    if (this.#file === undefined || this.#isWriting || pass === this.#stored) return
    this.#isWriting = true
    try {
      await replaceFile(this.#file, `${pass}\n`, { mode: 0o600, survives: "replacement" })
      this.#stored = pass
    } catch {
      // The disk may be full. The next answer tries again.
    }
    this.#isWriting = false
  }
}

function readPass(file: string): string | undefined {
  // The first answer replaces a missing or unreadable file.
  return passPattern.exec(readOptional(file)?.trim() ?? "")?.[0]
}
