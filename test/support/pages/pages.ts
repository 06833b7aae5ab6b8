/** The code blocks of README.md and of the pages in `docs/`, for tests that run them as they are written. */
import { readdirSync, readFileSync } from "node:fs"
import { join } from "node:path"

const root = join(import.meta.dirname, "../../..")

export interface Block {
  readonly page: string
  /** The number of its first line, starting at 1. */
  readonly line: number
  /** The language of the code block: `sh`, `toml`, `js`, ... */
  readonly language: string
  readonly text: string
  /**
   * From a comment in the line before it, which readers do not see: `<!-- run: a1 a2 -->` names the machines of the
   * README's cluster that a test runs it on.
   */
  readonly machines: readonly string[]
}

/** Paths from the root. */
export function pages(): readonly string[] {
  const manual = readdirSync(join(root, "docs"), { recursive: true, encoding: "utf8" }).filter((name) =>
    name.endsWith(".md"),
  )
  return ["README.md", "ARCHITECTURE.md", "CHANGELOG.md", ...manual.map((name) => `docs/${name}`)]
}

export function readPage(page: string): string {
  return readFileSync(join(root, page), "utf8")
}

export function blocksOf(page: string): readonly Block[] {
  const lines = readPage(page).split("\n")
  const fences = lines.flatMap((line, index) => (line.startsWith("```") ? [index] : []))
  return fences.flatMap((fence, index) => {
    const end = fences[index + 1]
    if (index % 2 === 1 || end === undefined) return []
    const [, machines = ""] = /^<!-- run: ([\w ]+) -->$/.exec(lines[fence - 1] ?? "") ?? []
    return {
      page,
      line: fence + 2,
      language: lines[fence]?.slice(3) ?? "",
      text: `${lines.slice(fence + 1, end).join("\n")}\n`,
      machines: machines.split(" ").filter((name) => name !== ""),
    }
  })
}

/** The blocks between a heading and the next one. */
export function blocksBelow(page: string, heading: string): readonly Block[] {
  const lines = readPage(page).split("\n")
  const first = lines.indexOf(heading)
  const end = lines.findIndex((line, index) => index > first && /^#+ /.test(line))
  return blocksOf(page).filter(({ line }) => first >= 0 && first < line && (end < 0 || line < end))
}

/** The one how-to guide that has this heading. */
export function guideWith(heading: string): string {
  const [page, ...others] = pages().filter(
    (each) => each.startsWith("docs/how-to/") && textOf(each).split("\n").includes(heading),
  )
  if (page === undefined || others.length > 0) throw new Error(`expected one guide with "${heading}"`)
  return page
}

/** A page without its blocks. */
export function textOf(page: string): string {
  return readPage(page).replaceAll(/^```[\s\S]*?^```$/gm, "")
}
