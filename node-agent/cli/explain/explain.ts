/** `quorumbeat explain`: what a short reason in the status, the log or an alert means, and what to do. */

import { nearest } from "../../../protocol/configuration/errors.ts"
import { defaultPaths } from "../../../protocol/default-paths.ts"
import { catalogue } from "../../../protocol/events/catalogue.ts"
import { CommandFailure, exitStatus, failure, print } from "../../host/output.ts"
import { wordOf } from "../../status/verdict/advice/advice.ts"
import { dropped, type Explanation, nothing, unable } from "../../status/verdict/advice/reasons.ts"
import { claims, refusals, witness } from "../../status/verdict/advice/witness-reasons.ts"
import { problems } from "../../status/verdict/problems/catalogue.ts"
import { agentOption, Forbidden, fetchStatus } from "../agent-client.ts"
import { command } from "../command-line/parse.ts"
import { readPastTime } from "../time.ts"
import { changes } from "./changes.ts"
import { messages } from "./messages.ts"
import { ruleExplanation, rules } from "./rules.ts"
import { cloneLines, explainService } from "./service.ts"
import { memberships, phases, placements, roles } from "./states.ts"
import { terms, verdicts } from "./terms.ts"

/** Where a reason is shown. One word can have several meanings. */
interface Chapter {
  readonly about: string
  readonly reasons: Readonly<Record<string, Meaning>>
}

/** A term needs no advice. */
type Meaning = Pick<Explanation, "means"> & Partial<Explanation>

const chapters: readonly Chapter[] = [
  { about: "verdict of the status", reasons: verdicts },
  { about: "term of the status", reasons: explainedTerms() },
  { about: "state of a service", reasons: phases },
  { about: "why a service is moved or left alone", reasons: placements },
  { about: "role of a node in a service with replicas", reasons: roles },
  { about: "state of a node's membership", reasons: memberships },
  { about: "why a node cannot run a service", reasons: unable },
  { about: "why the witness's vote is missing", reasons: witness },
  { about: "why the witness refuses a node (refused:...)", reasons: refusals },
  { about: "why the witness refuses a claim", reasons: claims },
  { about: "why a configuration change is refused", reasons: changes },
  { about: "why datagrams were dropped", reasons: dropped },
  { about: "events and alerts", reasons: explainedEvents() },
  { about: "code of a problem in the status", reasons: explainedProblems() },
  {
    about: "messages of Corosync, Pacemaker and DRBD",
    reasons: Object.fromEntries(messages.map((each) => [each.message, each])),
  },
]

const elsewhere = "message of Corosync, Pacemaker or DRBD"

function explainedTerms(): Readonly<Record<string, Meaning>> {
  return Object.fromEntries(
    Object.entries(terms).flatMap(([spellings, means]) =>
      spellings.split(", ").map((spelling) => [wordOf(spelling), { means }]),
    ),
  )
}

function explainedEvents(): Readonly<Record<string, Explanation>> {
  return Object.fromEntries(
    Object.entries(catalogue).map(([kind, { noun, title, advice = nothing }]) => [
      kind,
      { means: `A ${noun} ${title}.`, advice },
    ]),
  )
}

/** A problem that has the name of an event is explained with that event. */
function explainedProblems(): Readonly<Record<string, Meaning>> {
  const others = Object.entries(problems).filter(([code]) => !Object.hasOwn(catalogue, code))
  return Object.fromEntries(others.map(([code, { means }]) => [code, { means }]))
}

export const explain = command("explain", {
  summary: "explain why a service runs where it runs, or what a term or reason means",
  about: `SERVICE: explains why the service runs where it runs, or why it does not, and how it got there: which node went silent,
  the new membership, what the cluster had to wait for, and what would have made it faster. It replays the agent's flight
  record to find out.
  REASON: explains a term or short reason shown by \`quorumbeat status\`, the log or an alert, and what to do about it. Also
explains rules such as LC1, and messages of Corosync and Pacemaker, such as "Token has not been received". Without REASON it lists all of them.`,
  words: ["[SERVICE|REASON]..."],
  options: {
    at: {
      value: "TIME",
      about: "explain the last failover before this time, for example 2026-12-01T03:12:00Z or 2h",
    },
    "state-dir": {
      value: "DIR",
      default: defaultPaths.state,
      about: "state directory of the agent, with the flight records of failovers",
    },
    ...agentOption,
  },
  examples: ["explain web", "explain gate", "explain refused:unknown-cluster"],
  exitStatus:
    "0 success; 1 no such service or reason; 2 usage error; 3 agent unreachable, or this user may not query it.",
  async run({ words, values }) {
    const lines = words.length === 1 ? await serviceLines(words[0] ?? "", values) : undefined
    if (lines !== undefined) print(lines.join("\n"))
    else if (words.length === 0) print([...chapters.map(listed), listedRules()].join("\n\n"))
    else print(explanationOf(words.flatMap((each) => each.split(" "))).join("\n\n"))
    return exitStatus.done
  },
})

/** Explains a service, or else a reason. Undefined if the agent does not answer and the name is a reason. */
async function serviceLines(
  name: string,
  values: { readonly "runtime-dir": string; readonly "state-dir": string; readonly at?: string | undefined },
): Promise<readonly string[] | undefined> {
  const runtimeDirectory = values["runtime-dir"]
  const answer = await fetchStatus(runtimeDirectory).catch((cause: unknown) => {
    if (!(cause instanceof CommandFailure) || values.at !== undefined) throw cause
    if (meaningsOf(name.split(" ")).length > 0) return undefined
    const near = nearestReason(wordOf(name))
    throw new CommandFailure(
      cause instanceof Forbidden ? cause.status : exitStatus.failed,
      `cannot tell whether ${JSON.stringify(name)} is a service: ${cause.message}\n` +
        `It is not a known term or reason; ${near === undefined ? "`quorumbeat explain` lists them" : `did you mean ${near}?`}`,
    )
  })
  const service = answer?.status.services.find((each) => each.name === name)
  if (answer === undefined) return undefined
  const clone = answer.status.clones?.find((each) => each.name === name)
  if (clone !== undefined) return cloneLines(clone)
  if (service === undefined) {
    const { node, peers, services, clones = [] } = answer.status
    const names = { nodes: [node, ...peers], services: [...services, ...clones] }
    return [explanationOf(name.split(" "), names).join("\n\n")]
  }
  const where = { runtimeDirectory, stateDirectory: values["state-dir"] }
  return explainService(
    answer.status,
    service,
    where,
    values.at === undefined ? undefined : readPastTime("--at", values.at),
  )
}

function listed({ about, reasons }: Chapter): string {
  const lines = Object.entries(reasons).map(([reason, text]) => `  ${reason}: ${sentencesOf(text).join(" ")}`)
  return [`${about}:`, ...lines].join("\n")
}

function listedRules(): string {
  const reasons = Object.fromEntries(Object.entries(rules).map(([id, means]) => [id, { means }]))
  return listed({ about: "rules that messages cite", reasons })
}

function sentencesOf({ means, advice }: Meaning): readonly string[] {
  return advice === undefined ? [means] : [means, advice]
}

type Names = Readonly<Record<"nodes" | "services", readonly { readonly name: string }[]>>

/** Every meaning of a reason as the status writes it, for example `dropped forged`. */
export function explanationOf(words: readonly string[], cluster?: Names): readonly string[] {
  const meanings = meaningsOf(words)
  if (meanings.length > 0) return meanings
  const reason = reasonIn(words)
  const typed = words.join(" ")
  if (cluster?.nodes.some(({ name }) => name === typed))
    throw failure(`${typed} is a node, not a service or reason; see \`quorumbeat status --all\``)
  const near = nearestReason(
    reason,
    cluster?.services.map(({ name }) => name),
  )
  const hint =
    near === undefined
      ? "`quorumbeat status` lists the services, and `quorumbeat explain` the reasons"
      : `did you mean ${near}?`
  throw failure(`there is no service or reason ${JSON.stringify(reason)}; ${hint}`)
}

/** All the words if they are known together, otherwise the last one. */
function reasonIn(words: readonly string[]): string {
  const all = wordOf(words.join("-"))
  return chapters.some(({ reasons }) => Object.hasOwn(reasons, all)) ? all : wordOf(words.at(-1) ?? "")
}

function meaningsOf(words: readonly string[]): readonly string[] {
  const reason = reasonIn(words)
  const found = chapters.flatMap(({ about, reasons }) => {
    const text = Object.hasOwn(reasons, reason) ? reasons[reason] : undefined
    return text === undefined ? [] : [[`${reason} (${about})`, ...sentencesOf(text)].join("\n")]
  })
  const rule = ruleExplanation(words.at(-1) ?? "")
  const quoted = messages.filter(({ pattern }) => pattern.test(words.join(" ")))
  return [
    ...found,
    ...(rule === undefined ? [] : [rule]),
    ...quoted.map(({ message, means, advice }) => `${message} (${elsewhere})\n${means}\n${advice}`),
  ]
}

/** A word of two letters is near to every other one. A service wins a tie. */
function nearestReason(word: string, services: readonly string[] = []): string | undefined {
  const known = [...services, ...chapters.flatMap(({ reasons }) => Object.keys(reasons))]
  return word.length > 2 ? nearest(word, known) : undefined
}
