/**
 * The one file that takes the project's own texts apart. It reads only forms that can no longer change: the
 * sentences and answers of earlier releases, and the text fields of stored events, histories and audit logs.
 */
import type { Remedy } from "./remedy.ts"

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

/** Agents before 0.4.0 accept a command without `remarks`. `undefined` if the answer is no acceptance. */
export function remarksOfAcceptance(answer: string): readonly string[] | undefined {
  const [first = "", ...remarks] = answer.split("; ")
  return /^[a-z-]+ is ordered$/.test(first) ? remarks : undefined
}

/** The names in a subject such as `main/north`, `voice:north` or `a1-a2 link 1`. */
export function namesIn(subject: string): readonly string[] {
  const [, a, b] = /^([^-]+)-([^-]+) link \d+$/.exec(subject) ?? []
  return a === undefined || b === undefined ? [subject, ...subject.split(/[/: ]/)] : [subject, a, b]
}

/** Whether an error of the agent's socket says that the agent is too old for the command. */
export function isUnknownCommand(error: string): boolean {
  return error === "not a command"
}

/** Whether the error of `askNode` says that the agent is too old for the question. */
export function isUnknownQuestion(error: string): boolean {
  return /this agent does not (know the question|support this query)$/.test(error)
}

/** Agents before 0.4.0 refuse to leave without a code. */
export function codeOfAnswer(error: string): string | undefined {
  if (error === "this agent does not support this query") return "older-agent"
  return error === "it is not in standby, or still runs a service" ? "not-idle" : undefined
}

export function codeInReason(
  reason: string,
):
  | { readonly reason_code: "needs-confirmation" | "conflicting-data"; readonly reason_nodes?: string[] }
  | undefined {
  const [, unfenced] = /^no proof that (.+) stopped: quorumbeat fence confirm$/.exec(reason) ?? []
  if (unfenced !== undefined) return { reason_code: "needs-confirmation", reason_nodes: unfenced.split(", ") }
  return reason.includes("is not the only node with data") ? { reason_code: "conflicting-data" } : undefined
}

export function standbyInReason(reason = ""): readonly string[] | null {
  return reason.match(/\S+(?= is in standby)/g)
}

/** Agents of 0.3.0 word their overview for readers on the node. */
export function withNames(text: string, site: string, node: string): string {
  return text
    .replace(/\b([Tt])his site\b/g, (_, first) => `${first === "T" ? "Site" : "site"} ${site}`)
    .replace(/\b[Tt]his node\b/g, () => node)
    .replace(/\b(runs?|stops?|stopped|running) here\b/g, (_, verb) => `${verb} at ${site}`)
}

/** A command ends at punctuation, or at a word with which its sentence goes on. */
const commands =
  /(?:quorumbeat|systemctl|journalctl)(?: (?!(?:and|at|here|if|or|to) |there\b)(?:[^\s,;().`]|\.(?=\S))+)+/g

/** For the formats of 0.3.0 that have a remedy without its commands: verdicts, and the notes of replicas. */
export function remedyIn(fix: string): Remedy {
  return { fix, commands: fix.match(commands) ?? undefined }
}

/** Writes each `LINE:COLUMN:` of the witness's answer as `FILE:LINE:COLUMN:`, on a line of its own. */
export function withFileName(message: string, path: string): string {
  return message.replace(/^([^:\n]+:) (?=\d+:\d+: )/, "$1\n").replace(/^(?=\d+:\d+: )/gm, () => `${path}:`)
}

/** The witness's refusal of a silence, without the words that only a client of its API understands. */
export function withoutApiTerms(message: string): string {
  return message.replace(/^the body does not have the expected form: (?:(?:ends_at_ms|match\.\d+): )?/, "")
}
