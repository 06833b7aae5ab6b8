/** Splits a byte stream into lines of JSON. An unfinished line has a maximum length. */
import { StringDecoder } from "node:string_decoder"

/** The longest line is the state of a node while one very large configuration replaces another. */
export const lineCharactersMax = 1 << 21

/**
 * Calls `line` with each parsed line. Throws `UnreadableStream` if a line is too long or not JSON. The other
 * side runs the same program, so it is broken then, and the caller must close the connection.
 */
export class LineReader<T> {
  readonly #line: (value: T) => void
  readonly #decoder = new StringDecoder("utf8")
  #rest = ""

  constructor(line: (value: T) => void) {
    this.#line = line
  }

  push(chunk: Buffer): void {
    const [first = "", ...others] = this.#decoder.write(chunk).split("\n")
    // The pending text is joined only once, when its line is complete.
    this.#rest += first
    for (const next of others) {
      const complete = this.#rest
      this.#rest = next
      this.#line(parse(complete))
    }
    if (this.#rest.length > lineCharactersMax) throw new UnreadableStream("line too long")
  }
}

export class UnreadableStream extends Error {
  override readonly name = "UnreadableStream"
}

function parse<T>(text: string): T {
  try {
    return JSON.parse(text)
  } catch {
    throw new UnreadableStream("not a line of JSON")
  }
}
