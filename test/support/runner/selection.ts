/** Which test files a run includes. */
import { globSync } from "node:fs"
import { resolve } from "node:path"
import { parseCLI } from "vitest/node"
import { isSlow } from "./slow.ts"

/** `npm test` runs the short part, and `npm run test:slow` the slow one. No file is in both. */
export type Part = "short" | "slow" | "all"

export interface Selection {
  readonly part: Part
  /** Files named `*.long.test.ts` are left to `.ci/long`, unless the command names one. */
  readonly hasLongFiles: boolean
}

/** `words` are the arguments of Vitest. Whoever chooses tests by them, or sets LONG=1, chooses from all files. */
export function selectionOf(words: readonly string[], { TESTS, LONG }: NodeJS.ProcessEnv): Selection {
  const hasLongFiles = LONG === "1" || words.some(isLong)
  if (TESTS === "short" || TESTS === "slow" || TESTS === "all") return { part: TESTS, hasLongFiles }
  const { filter, options } = parseCLI(["vitest", ...words], { allowUnknownOptions: true })
  const choices = [filter[0], options.testNamePattern, options.project, options.changed, options.related]
  const isChosen = choices.some((choice) => choice !== undefined)
  return { part: isChosen || hasLongFiles ? "all" : "short", hasLongFiles }
}

/** The files that the run leaves out, as paths from the root. */
export function leftOutBy({ part, hasLongFiles }: Selection): readonly string[] {
  return testFiles().filter((file) => {
    if (isLong(file)) return !hasLongFiles || part === "short"
    return part !== "all" && part !== (isSlow(file) ? "slow" : "short")
  })
}

/** What the short run says at its end. */
export function linesAbout(leftOut: readonly string[]): readonly string[] {
  const slow = leftOut.filter((file) => !isLong(file))
  const countIn = (folder: string) => slow.filter((file) => file.startsWith(`test/${folder}/`)).length
  const counts = ["simulation", "e2e", "unit", "worker"].map((folder) => `${countIn(folder)} ${folder}`)
  return [
    "left out:",
    `  ${slow.length} slow files (${counts.join(", ")}): \`npm run test:slow\`, as root after \`npm run test:install\``,
    `  ${leftOut.length - slow.length} long files, chaos and virtual machines: \`.ci/long\``,
  ]
}

export function testFiles(): readonly string[] {
  return globSync("test/**/*.test.ts", { cwd: resolve(import.meta.dirname, "../../..") })
}

const isLong = (file: string): boolean => file.endsWith(".long.test.ts")
