/**
 * Prints, below Vitest's own summary, the slowest test files, the tests that were skipped, what the run left out, and last
 * `N passed, N failed[, N skipped]`, for humans and scripts. In continuous integration a skipped test is treated as a
 * failed one. A file or suite that fails outside its tests is treated as one failure, and so does an error outside every file.
 * A run in which no test ran is a failed run.
 */

import type { Reporter, SerializedError, TestModule, Vitest } from "vitest/node"
import { isLongRun } from "../long-run.ts"

const slowestMax = 10
/** Times below this are not reported, in milliseconds. */
const slowMin = 5_000

interface Outcome {
  readonly passed: number
  readonly failed: number
  /** Names of tests, each with its file. */
  readonly skipped: readonly string[]
  /** Slowest first. */
  readonly slow: readonly { readonly file: string; readonly duration: number }[]
}

export class PlainLineReporter implements Reporter {
  /** Only tests with certain names run. The others are skipped on purpose. */
  #isSelection = false
  #outcome: Outcome = { passed: 0, failed: 0, skipped: [], slow: [] }
  readonly #leftOut: readonly string[]

  /** `leftOut`: lines about the files that the run does not include. */
  constructor(leftOut: readonly string[]) {
    this.#leftOut = leftOut
  }

  onInit(vitest: Vitest): void {
    this.#isSelection = vitest.config.testNamePattern !== undefined
    // The exit event comes after all other output, also after what the runtimes print while they stop.
    process.once("exit", () => {
      const outcome = process.env.CI === "true" ? withSkippedAsFailed(this.#outcome) : this.#outcome
      if (outcome.failed > 0 || outcome.passed === 0) process.exitCode ||= 1
      process.stdout.write(`${linesOf(outcome, this.#leftOut).join("\n")}\n`)
    })
  }

  /** Vitest prints errors at the end, which may be an hour away. */
  onTestModuleEnd(module: TestModule): void {
    if (!isLongRun) return
    const errors = [
      ...[module, ...module.children.allSuites()].flatMap((each) => each.errors()),
      ...[...module.children.allTests("failed")].flatMap((each) => each.result().errors ?? []),
    ]
    for (const { stack, message, diff = "" } of errors)
      process.stdout.write(`error in ${module.relativeModuleId}: ${stack ?? message}\n${diff}\n`)
  }

  onTestRunEnd(modules: readonly TestModule[], unhandledErrors: readonly SerializedError[]): void {
    const outcome = outcomeOf(modules, unhandledErrors.length)
    this.#outcome = this.#isSelection ? { ...outcome, skipped: [] } : outcome
  }
}

function outcomeOf(modules: readonly TestModule[], unhandledErrors: number): Outcome {
  let passed = 0
  let failed = unhandledErrors
  const skipped: string[] = []
  for (const module of modules) {
    if (module.errors().length > 0) failed += 1
    for (const suite of module.children.allSuites()) {
      if (suite.errors().length > 0) failed += 1
    }
    for (const test of module.children.allTests()) {
      const { state } = test.result()
      if (state === "passed") passed += 1
      else if (state === "skipped") skipped.push(`${module.relativeModuleId}: ${test.fullName}`)
      else failed += 1 // "failed", or "pending": the run ended before the test did
    }
  }
  const slow = modules
    .map((module) => ({ file: module.relativeModuleId, duration: module.diagnostic().duration }))
    .filter(({ duration }) => duration >= slowMin)
    .sort((a, b) => b.duration - a.duration)
    .slice(0, slowestMax)
  return { passed, failed, skipped, slow }
}

/** As continuous integration sees it, where everything that tests need is installed. */
export function withSkippedAsFailed(outcome: Outcome): Outcome {
  return { ...outcome, failed: outcome.failed + outcome.skipped.length }
}

export function linesOf(
  { passed, failed, skipped, slow }: Outcome,
  leftOut: readonly string[] = [],
): readonly string[] {
  return [
    ...(slow.length === 0 ? [] : ["slowest test files:"]),
    ...slow.map(({ file, duration }) => `${(duration / 1000).toFixed(1).padStart(8)} s  ${file}`),
    ...(skipped.length === 0 ? [] : ["skipped:"]),
    ...skipped.map((name) => `  ${name}`),
    ...leftOut,
    `${passed} passed, ${failed} failed${skipped.length === 0 ? "" : `, ${skipped.length} skipped`}`,
  ]
}
