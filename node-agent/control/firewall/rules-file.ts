/** Finds the gate's tables and the `include` statements in a file for `nft -f`. */
import { createReadStream } from "node:fs"

export interface RulesFile {
  /** `listing`: laid out as `nft list` prints them. `edited`: in some other way. */
  readonly gate: "none" | "listing" | "edited"
  readonly includes: readonly string[]
}

const table = /(^|;)\s*((add|create)\s+)?table\s+(inet|arp)\s+quorumbeat(-starting|-left)?\s*\{/
const listedTable = /^table \w+ [\w-]+ \{\s*$/
const include = /(?:^|[;{])\s*include\s+"([^"]+)"/g

export async function readRulesFile(path: string): Promise<RulesFile> {
  const includes: string[] = []
  let gate: RulesFile["gate"] = "none"
  /** Open braces in a table of the gate. */
  let depth = 0
  for await (const lines of linesOf(path))
    for (const line of lines) {
      if (depth === 0 && !line.includes("quorumbeat") && !line.includes("include")) continue
      const code = line.replace(/("[^"]*")|#.*/g, "$1")
      for (const [, name = ""] of code.matchAll(include)) includes.push(name)
      const bare = code.replace(/"[^"]*"/g, '""')
      if (depth > 0) {
        depth += bare.split("{").length - bare.split("}").length
        if (depth > 0 ? bare.startsWith("}") : bare.trimEnd() !== "}") gate = "edited"
      } else if (table.test(bare)) {
        gate = gate !== "edited" && listedTable.test(bare) ? "listing" : "edited"
        depth = gate === "listing" ? 1 : 0
      }
    }
  return { gate: depth === 0 ? gate : "edited", includes }
}

/** In characters. A longer line lists the elements of a set. Its middle is skipped to save memory. */
const lineMax = 65_536

/** In batches, because a blocklist can have millions of lines. */
async function* linesOf(path: string): AsyncGenerator<readonly string[]> {
  let rest = ""
  for await (const chunk of createReadStream(path, "utf8")) {
    const lines = `${rest}${chunk}`.split("\n")
    rest = (lines.pop() ?? "").slice(0, lineMax)
    yield lines
  }
  yield [rest]
}
