/**
 * Reads the text fields of events, histories and the audit log. Every release stores and posts them in the
 * same form, and alert rules match on subjects, so these forms cannot change. No other file takes them apart.
 */

/** `service-move web n2`, or `configure: ...`. */
export function recordedCommand(what: string): { kind: string; subject: string; target: string } {
  const [kind = "", subject = "", target = ""] = what.split(/:? /)
  return { kind, subject, target }
}

/** The detail of `service-started` and `takeover` ends with the new owner. */
export function ownerIn(detail: string): string | undefined {
  return detail.split(" ").at(-1)
}

export function linkNumberIn(subject: string): number {
  return Number(/ link (\d+)$/.exec(subject)?.[1])
}

export function receiverIn(subject: string): string {
  return subject.replace(/^receiver /, "")
}

/** Earlier releases stored only the number of a silence's matchers, and its reason. */
export function silenceReasonIn(subject: string): string | undefined {
  return /^\d+ matchers: (.*)$/s.exec(subject)?.[1]
}

/** What an agent adds to its acceptance of a command. `undefined` if the answer is something else. */
export function remarksOfAcceptance(answer: string): readonly string[] | undefined {
  const [first = "", ...remarks] = answer.split("; ")
  return /^[a-z-]+ is ordered$/.test(first) ? remarks : undefined
}

/** The names in a subject such as `main/north`, `voice:north` or `a1-a2 link 1`. */
export function namesIn(subject: string): readonly string[] {
  const [, a, b] = /^([^-]+)-([^-]+) link \d+$/.exec(subject) ?? []
  return a === undefined || b === undefined ? [subject, ...subject.split(/[/: ]/)] : [subject, a, b]
}
