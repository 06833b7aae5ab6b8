/** Parts of the manual that come from the code. `RECORD=1` writes them, and any other run compares them. */
import { writeFileSync } from "node:fs"
import { join } from "node:path"
import { expect } from "vitest"
import { readPage } from "./pages.ts"

/** The part lies between the lines `<!-- NAME: any remark -->` and `<!-- end of NAME -->`. */
export function expectGenerated(page: string, name: string, text: string): void {
  const part = new RegExp(`(?<=<!-- ${name}: [^\\n]* -->\\n).*?(?=<!-- end of ${name} -->)`, "s")
  if (process.env.RECORD === "1") {
    const recorded = readPage(page).replace(part, () => text)
    writeFileSync(join(import.meta.dirname, "../../..", page), recorded)
  }
  expect(part.exec(readPage(page))?.[0], `${page} is out of date; run this test with RECORD=1`).toBe(text)
}

export type Row = readonly string[]

export function tableOf(heads: Row, rows: readonly Row[]): string {
  return [heads, heads.map(() => "---"), ...rows]
    .map((cells) => `| ${cells.map((cell) => cell.replaceAll("|", "\\|")).join(" | ")} |\n`)
    .join("")
}

export function code(text: string): string {
  return `\`${text}\``
}
