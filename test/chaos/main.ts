/** `npm run chaos`: real clusters suffer random faults and commands, and are judged by what their users see. */

import { now } from "../support/cluster/waiting.ts"
import { createWorkplace, removeWorkplace } from "../support/cluster/workplace.ts"
import { missingFor } from "../support/needs.ts"
import { drawCourse } from "./course.ts"
import { enduranceCourse } from "./endurance.ts"
import { fixedCourses } from "./fixed-courses.ts"
import { launch } from "./launch.ts"
import { type Options, readOptions, usage } from "./options.ts"
import type { Outcome } from "./outcome.ts"
import { proveAll } from "./reverted/proof.ts"

const interruption = new AbortController()

async function main(): Promise<number> {
  let options: Options
  try {
    options = readOptions(process.argv.slice(2))
  } catch (cause) {
    return refuse((cause as Error).message)
  }
  if (options.wantsHelp) {
    say(usage)
    return 0
  }
  const missing = missingFor("chaos")
  if (missing.length > 0) return refuse(`needs ${missing.join(", ")}`)
  for (const signal of ["SIGINT", "SIGTERM", "SIGHUP"]) process.on(signal, () => interruption.abort())
  const workplace = await createWorkplace("chaos-build")
  try {
    const { program } = workplace
    if (options.reverted === undefined) return await runAll(options, program)
    return (await proveAll(options.reverted, { program, signal: interruption.signal, say })) ? 0 : 1
  } finally {
    removeWorkplace(workplace)
  }
}

async function runAll(options: Options, program: string): Promise<number> {
  const { seed: first, seeds, minutes, course: fixed, endurance, wishes, shaping } = options
  const end = now() + minutes * 60_000
  const { signal } = interruption
  const outcomes: Outcome[] = []
  for (let seed = first; seed < first + seeds && now() < end && !signal.aborted; seed++) {
    const drawn = endurance === undefined ? drawCourse(seed, wishes) : enduranceCourse(seed, endurance)
    const course = { profile: wishes.profile, ...(fixedCourses[fixed ?? ""] ?? drawn) }
    const title = fixed === undefined ? `seed ${seed}` : `course ${fixed}`
    if (course.rounds.length === 0) return refuse(`${title}: no step fits the layout ${course.layout}`)
    say(`${title}: ${course.layout} with ${course.services.join(", ")}`)
    const { outcome, logs } = await launch(course, program, signal)
    if (signal.aborted) break
    outcomes.push(outcome)
    if (logs !== undefined) {
      say(`logs:   ${logs}`)
      say(
        `repeat: npm run chaos -- ${[...(fixed === undefined ? [`--seed=${seed}`] : []), ...shaping].join(" ")}`,
      )
    }
    say("")
  }
  const count = (outcome: Outcome): number => outcomes.filter((each) => each === outcome).length
  const passed = `${count("passed")} passed, ${count("no-promise")} passed without testing a promise`
  say(`${passed}, ${count("finding")} with a finding, ${count("broken")} could not be run`)
  if (signal.aborted) return 130
  return count("finding") > 0 ? 1 : count("broken") > 0 ? 2 : count("passed") === 0 ? 3 : 0
}

function refuse(reason: string): number {
  process.stderr.write(`${reason}\n`)
  return 2
}

function say(line: string): void {
  process.stdout.write(`${line}\n`)
}

process.exit(await main())
