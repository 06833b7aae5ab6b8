/**
 * Tells the user of a command what it is waiting for. A short wait prints nothing. Progress goes to standard
 * error, and only to a terminal, so scripts and the agent's processes never see it.
 */
import { printable } from "../../../../protocol/printable.ts"

/** In ms: until a wait is first mentioned, until it is mentioned again, and between two looks. */
const quietTime = 2_000
const repeatInterval = 10_000
const lookInterval = 500

interface Wait {
  readonly what: string
  readonly since: number
  mentionedAt?: number
}

const waits = new Set<Wait>()
let isShown = false

/** Turns progress on for this process, if a person is watching. */
export function showProgress(): void {
  isShown = process.stderr.isTTY === true
}

/**
 * Runs `work`, which must not ask the user anything. `what` completes "waiting for". Of several waits the
 * oldest is shown, because an outer wait says more than the requests that it makes.
 */
export async function waitingFor<T>(what: string, work: () => T | Promise<T>): Promise<T> {
  if (!isShown) return work()
  const wait: Wait = { what, since: performance.now() }
  waits.add(wait)
  const timer = setInterval(() => mention(wait), lookInterval).unref()
  try {
    return await work()
  } finally {
    clearInterval(timer)
    waits.delete(wait)
  }
}

function mention(wait: Wait): void {
  const now = performance.now()
  const { what, since, mentionedAt } = wait
  const due = mentionedAt === undefined ? since + quietTime : mentionedAt + repeatInterval
  if (now < due || [...waits][0] !== wait) return
  wait.mentionedAt = now
  const seconds = Math.round((now - since) / 1_000)
  const text = mentionedAt === undefined ? `waiting for ${what}` : `still waiting for ${what} (${seconds} s)`
  process.stderr.write(`${printable(text)}\n`)
}
