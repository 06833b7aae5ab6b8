/**
 * The verdict on the witness's overview. It is that of the nodes, in their words. The witness's own
 * observations count only where it has none, or where a site is not reporting. Pure.
 */

import { answers, type Condition } from "../../../protocol/losses.ts"
import { remedyIn } from "../../../protocol/released-texts.ts"
import { command, fixOf, remedy } from "../../../protocol/remedy.ts"
import { upperFirst } from "../../../protocol/wording.ts"
import type { Problem, ServiceRow, Verdict } from "../../portable/dashboard/overview.ts"
import { conditionOfState } from "../../portable/dashboard/overview.ts"
import { agoText, sinceText } from "../../portable/dashboard/words.ts"
import { enumerated, fromAfar, hasIncident, type Sources } from "./sources.ts"
import { holdersText } from "./votes.ts"

type Words = Pick<Verdict, "condition" | "sentence" | "why" | "fix" | "commands" | "problems">

const askNode = remedy`On any node: ${command("quorumbeat status")}`

export function verdictAtWitness(sources: Sources, services: readonly ServiceRow[]): Verdict {
  const { described, sites, leading } = sources
  const { verdict } = described
  const own = observedKind(sources, services)
  const reported = verdict?.state ?? "unknown"
  const isOwn = own === "silent" || sources.isCorosync || (reported === "unknown" && own !== "healthy")
  const isIncomplete = reported === "healthy" && sites.some(({ contact }) => contact !== "reporting")
  const kind = isOwn ? own : isIncomplete ? "degraded" : reported
  const isReported = !isOwn && reported !== "unknown"
  const words = isReported ? reportedWords(sources, kind) : observedWords(sources, kind, services)
  // One site's answers say nothing about the services of another.
  const isWhole = isReported && leading.length === verdict?.nodes.length
  const { age_ms: age, nodes = [] } = verdict ?? {}
  return {
    kind,
    ...words,
    nextFailure: verdict?.next_failure.outcome ?? "unknown",
    answers: isWhole ? worstAnswers(sources) : [],
    rehearsal: isWhole ? leading[0]?.overview.verdict.rehearsal : undefined,
    notes: [
      [
        ...(age === undefined ? [] : [`Reported by ${nodes.join(" and ")} at most ${agoText(0, age)}.`]),
        sources.isCorosync
          ? "Corosync reports its members to the witness, but no services and no forecast."
          : "To start, stop or move a service, open the dashboard on a node.",
      ].join(" "),
    ],
  }
}

function worstAnswers({ leading }: Sources): Verdict["answers"] {
  const all = leading.flatMap(({ overview }) => overview.verdict.answers)
  return [...Map.groupBy(all, ({ about }) => about)].map(([about, same]) => ({
    about,
    answer: answers.find((answer) => same.some((each) => each.answer === answer)) ?? "unknown",
  }))
}

function reportedWords(sources: Sources, kind: Verdict["kind"]): Words {
  const { described, leading } = sources
  const [worst, ...others] = leading.map(({ site, overview: { verdict } }): Words => {
    const named = (text: string): string => fromAfar(text, site, sources)
    const { condition, sentence, why } = verdict
    return {
      condition,
      sentence: named(sentence),
      why: why && named(why),
      ...reportedFix(verdict, named),
      problems: verdict.problems.map((each) => ({
        ...(each.severity && { severity: each.severity }),
        text: named(each.text),
        ...reportedFix(each, named),
      })),
    }
  })
  if (worst === undefined || leading.length < (described.verdict?.nodes.length ?? 0))
    return wordsOfProblems(conditionOfState[kind], [...reportedProblems(sources), ...absences(sources)])
  if (worst.condition === "healthy" && kind !== "healthy")
    return wordsOfProblems(conditionOfState[kind], [...absences(sources), ...worst.problems])
  const more = others.flatMap(({ condition, sentence, why, fix, commands, problems }) =>
    condition === "healthy"
      ? problems
      : [{ text: [sentence, why].join(" ").trim(), fix, commands }, ...problems],
  )
  return {
    ...worst,
    problems: [...new Map([...worst.problems, ...more].map((each) => [each.text, each])).values()],
  }
}

function reportedProblems({ described }: Sources): readonly Problem[] {
  return (described.verdict?.problems ?? []).map((each) => ({ text: each.text, ...reportedFix(each) }))
}

function reportedFix(
  { fix, commands }: Pick<Words, "fix" | "commands">,
  named = (text: string) => text,
): Omit<Problem, "text"> {
  return commands === undefined ? fixOf(fix && remedyIn(named(fix))) : { fix, commands }
}

function absences({ sites }: Sources): readonly Problem[] {
  return sites.flatMap(({ name, contact }) => {
    const text = `site ${name} ${contact === "never-heard" ? "has never reported" : "has no recent report"}`
    return contact === "reporting" ? [] : [{ text, fix: "Check its agents and its path to the witness." }]
  })
}

/** The first problem becomes the sentence. */
function wordsOfProblems(condition: Condition, [first, ...problems]: readonly Problem[]): Words {
  if (first === undefined)
    return { condition, sentence: condition === "healthy" ? "The nodes report no fault." : "", problems }
  // Names keep their case.
  const text = first.text.replace(/^(node|site|service|if|the|no|a) /, upperFirst)
  return { condition, sentence: `${text}.`, fix: first.fix, commands: first.commands, problems }
}

function observedWords(sources: Sources, kind: Verdict["kind"], services: readonly ServiceRow[]): Words {
  const { sites, incidents } = sources
  if (sites.every(({ contact }) => contact === "never-heard"))
    return {
      condition: "never-heard",
      sentence: "The cluster is registered, but no node has reported.",
      problems: [],
      ...remedy`Start its agents and check their path to the witness. On a node: ${command("quorumbeat doctor")}`,
    }
  if (kind === "silent") return silentWords(sources, services)
  if (kind === "unknown") return { condition: "unknown", ...doubtWords(sources), ...askNode, problems: [] }
  const noticed = [...incidents.map(({ title }) => ({ text: title, fix: undefined })), ...absences(sources)]
  if (sources.isCorosync) return corosyncWords(sources, kind, noticed)
  const isBlocked = kind === "service-down" && services.some(({ state }) => state === "blocked")
  const words = wordsOfProblems(isBlocked ? "blocked" : conditionOfState[kind], noticed.slice(0, 1))
  const why = `This is what the witness observes. ${doubtWords(sources).why}`
  return { ...words, why, ...(words.fix === undefined && askNode) }
}

function corosyncWords(sources: Sources, kind: Verdict["kind"], [first]: readonly Problem[]): Words {
  const holders = holdersText(sources)
  const fix = "On a node: corosync-quorumtool -s"
  if (holders !== "") {
    const sentence = `The partition of ${holders} has the witness's vote.`
    const why = "It has no majority of its own, and loses quorum without the witness."
    return { condition: "at-risk", sentence, why, fix, problems: [] }
  }
  if (first === undefined)
    return { condition: conditionOfState[kind], sentence: "Corosync reports no fault.", problems: [] }
  const hasNoQuorum = sources.incidents.some((each) => each.kind === "voice-lost")
  return { ...wordsOfProblems(hasNoQuorum ? "no-quorum" : conditionOfState[kind], [first]), fix }
}

function doubtWords({ sites }: Sources): Pick<Words, "sentence"> & { readonly why: string } {
  const reports = sites.flatMap(({ contact, report }) => (contact === "reporting" && report) || [])
  if (sites.every(({ contact }) => contact !== "reporting"))
    return { sentence: "The nodes' keepalives are overdue.", why: "They do not count as silent yet." }
  return {
    sentence: "The nodes have sent no recent verdict.",
    why: reports.some(({ isOlder }) => isOlder)
      ? "Agents before release 0.3.0 send no verdict and no forecast."
      : "The cluster has just changed, or the site that runs the services does not reach the witness.",
  }
}

function silentWords(sources: Sources, services: readonly ServiceRow[]): Words {
  const { sites, now } = sources
  const silent = sites.filter(({ contact }) => contact === "silent")
  const lost = services.filter(({ state, owner }) => state === "unknown" && owner !== undefined)
  const names = enumerated(lost.map(({ name }) => name))
  const times = silent.flatMap(({ heardAt }) => heardAt ?? [])
  const since = times.length === 0 ? "" : ` for ${sinceText(Math.max(...times), now)}`
  const isAll = !sites.some(({ contact }) => contact === "reporting")
  const where = isAll ? "" : ` of ${enumerated(silent.map(({ name }) => name))}`
  return {
    condition: "no-contact",
    sentence: `The witness cannot tell whether ${lost.length === 0 ? "the cluster is" : `${names} ${lost.length === 1 ? "is" : "are"}`} running.`,
    why: `No node${where} has reached the witness${since}. From here, a power failure and a lost uplink look the same.`,
    ...remedy`Check power and uplinks, then on any node: ${command(sources.isCorosync ? "corosync-quorumtool -s" : "quorumbeat status")}`,
    problems: reportedProblems(sources),
  }
}

/** The absence of incidents is health only while every site is reporting. */
function observedKind(sources: Sources, services: readonly ServiceRow[]): Verdict["kind"] {
  const { described, sites, incidents } = sources
  const silent = sites.filter(({ contact }) => contact === "silent").map(({ name }) => name)
  const reporting = sites.filter(({ contact }) => contact === "reporting")
  if (reporting.length === 0) return silent.length > 0 ? "silent" : "unknown"
  const isLost = (name: string): boolean =>
    services.some((each) => each.name === name && each.state === "unknown")
  if (described.services.some(({ name, site = "" }) => silent.includes(site) && isLost(name))) return "silent"
  const idle = services.filter(({ state }) => state !== "running" && state !== "unknown")
  const hasNoRights = incidents.some(({ kind }) => kind === "voice-lost" || kind === "mandate-lost")
  const isDown =
    idle.some(({ name, state }) => state === "failed" || hasIncident(sources, `service ${name}`)) ||
    (hasNoRights && idle.length > 0 && idle.length === services.length)
  if (isDown) return "service-down"
  return incidents.length === 0 && reporting.length === sites.length ? "healthy" : "degraded"
}
