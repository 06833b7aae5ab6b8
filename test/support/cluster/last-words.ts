/** Prints the agents' state when a test fails. For a run on another machine, this output is the only evidence. */
import { existsSync, readFileSync } from "node:fs"
import { setTimeout as sleep } from "node:timers/promises"
import type { Child } from "./child.ts"

export interface Witnessed {
  readonly name: string
  /** `undefined`: it was never started. */
  readonly child: Child | undefined
  /** Anything but `undefined`: it answers. */
  status(): Promise<unknown>
}

/** The last lines of an agent that has exited or does not answer; for the others, only their complaints. */
const linesMax = 15
const complaintsMax = 6
const lineLengthMax = 400
const answerTimeout = 3_000

export async function lastWords(agents: readonly Witnessed[]): Promise<string> {
  return (await Promise.all(agents.map(wordsOf))).join("\n")
}

async function wordsOf(agent: Witnessed): Promise<string> {
  const { name, child } = agent
  if (child === undefined) return `${name} was never started`
  const answers =
    child.isRunning && (await Promise.race([agent.status(), sleep(answerTimeout)])) !== undefined
  const lines = existsSync(child.logFile) ? readFileSync(child.logFile, "utf8").trimEnd().split("\n") : []
  const reported = answers ? lines.filter(isComplaint).slice(-complaintsMax) : lines.slice(-linesMax)
  const head = `${name} ${child.isRunning && !answers ? "runs and does not answer" : child.fate}`
  return [head, ...reported.map((line) => `  ${line.slice(0, lineLengthMax)}`)].join("\n")
}

/** A line that is not JSON was printed by something that failed. */
function isComplaint(line: string): boolean {
  return !/^\{"level":"(debug|info)"/.test(line)
}
