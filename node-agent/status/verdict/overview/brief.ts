/** The verdict of `judge` as the dashboards word it. It needs only the status, and decides nothing anew. */

import type { Condition, Loss } from "../../../../protocol/losses.ts"
import type { Whereabouts } from "../../../../protocol/verdict.ts"
import { onThisNode, type Viewpoint } from "../../../../protocol/verdict.ts"
import type { Problem, Verdict as Shown } from "../../../../worker/portable/dashboard/overview.ts"
import { conditionOfState } from "../../../../worker/portable/dashboard/overview.ts"
import type { StatusAnswer } from "../../report/answer.ts"
import type { NodeStatus } from "../../report/status.ts"
import { joinedProblems } from "../problems/joined.ts"
import { dataCaveat } from "../services/local-data.ts"
import { doubtsIn } from "../threats.ts"
import type { Verdict } from "../verdict.ts"
import { lostTickets, standbyLines } from "../whereabouts.ts"
import { answersOf, lossesOf, standbyAnswers, worstAnswer } from "./losses.ts"
import { doing, named } from "./words.ts"

export interface Brief extends Omit<Shown, "notes"> {
  readonly losses: readonly Loss[]
}

interface Facts {
  readonly from: Viewpoint
  readonly answer: StatusAnswer
  readonly status: NodeStatus
  readonly verdict: Verdict
  readonly losses: readonly Loss[]
  readonly problems: readonly Problem[]
}

interface Lead {
  readonly sentence: string
  /** The problems that the band tells. The sentence tells the first one if `isTold` is set. */
  readonly about: readonly (Problem | undefined)[]
  readonly isTold?: boolean
  /** The second line if there is no problem for it. */
  readonly otherwise?: string | undefined
}

export function briefOf(answer: StatusAnswer, verdict: Verdict, from: Viewpoint = onThisNode): Brief {
  const { status } = answer
  const losses = lossesOf(answer, verdict)
  const problems = problemsOf(answer, verdict, from)
  const condition = clusterCondition(status, verdict)
  const lead = leadOf(condition, { answer, status, verdict, losses, problems, from })
  const about = lead.about.filter((each) => each !== undefined)
  const why = about.slice(lead.isTold === true ? 1 : 0).map(({ text }) => text)
  const sentence = (text: string): string => `${capitalised(text, status)}${text.endsWith(".") ? "" : "."}`
  const fix = about.find((each) => each.fix !== undefined)
  return {
    kind: verdict.state,
    condition,
    losses,
    nextFailure: verdict.next_failure.outcome,
    sentence: sentence(lead.sentence),
    why: (why.length > 0 ? why : [lead.otherwise ?? []].flat()).map(sentence).join(" ") || undefined,
    fix: fix?.fix,
    commands: fix?.commands,
    problems: problems
      .filter((each) => !about.includes(each) || (each.fix !== undefined && each.fix !== fix?.fix))
      .map((each) => ({ ...each, text: capitalised(each.text, status) })),
    answers: answersOf(answer, verdict, losses),
    rehearsal: rehearsalOf(answer),
  }
}

/** Names and files keep their spelling. */
function capitalised(text: string, { node, peers, sites, services, clones = [] }: NodeStatus): string {
  const [word = ""] = text.split(/[ ,:]/, 1)
  const isName = [node, ...peers, ...sites, ...services, ...clones].some(({ name }) => name === word)
  return isName || word.includes(".") ? text : text.charAt(0).toUpperCase() + text.slice(1)
}

/** The most severe first. */
function problemsOf(answer: StatusAnswer, verdict: Verdict, from: Viewpoint): readonly Problem[] {
  const { status } = answer
  const { not_running, threats, site_loss, faults, limits, kind } = verdict
  const rated = (severity: NonNullable<Problem["severity"]>, all: readonly (Problem | string)[]) =>
    all.map(
      (each): Problem => ({
        ...(typeof each === "string"
          ? { text: each, fix: undefined }
          : { text: each.text, fix: each.fix, commands: each.commands }),
        severity,
      }),
    )
  const standbys = standbyAnswers(answer, verdict)
  const unready = (wanted: string) =>
    standbyLines(
      standbys.filter((each) => each.answer === wanted),
      "not ready",
    ).map((line) => `${from.site} is ${line}`)
  const all = [
    ...rated("outage", joinedProblems(not_running)),
    ...rated("threat", [...threats, ...site_loss, ...unready("no")]),
    ...rated("fault", joinedProblems(faults)),
    ...rated("doubt", [
      ...(kind === "no-rights" || kind === "hangs" ? [] : doubtsIn(status, from)),
      ...unready("unknown"),
    ]),
    ...rated("limit", [...limits, ...unready("not-covered")]),
  ]
  return all.filter(({ text }, index) => all.findIndex((each) => each.text === text) === index)
}

function clusterCondition(status: NodeStatus, verdict: Verdict): Condition {
  const { state, threats, site_loss, next_failure } = verdict
  switch (state) {
    case "service-down": {
      const idle = idleIn(status, verdict)
      return idle.length > 0 && idle.every((each) => each.state === "blocked") ? "blocked" : "down"
    }
    case "degraded":
      return threats.length > 0 || (site_loss.length > 0 && next_failure.outcome === "not-survived")
        ? "at-risk"
        : "degraded"
    default:
      return conditionOfState[state]
  }
}

/** The services that should run and do not, or that are stuck. */
function idleIn({ services }: NodeStatus, verdict: Verdict): NodeStatus["services"] {
  const nowhere = namesWhere(verdict, "nowhere")
  const unmanaged = namesWhere(verdict, "maintenance")
  return services.filter(
    ({ name, state, expected }) =>
      nowhere.includes(name) ||
      (expected && unmanaged.includes(name)) ||
      ["blocked", "failed"].includes(state),
  )
}

function namesWhere({ services }: Verdict, ...places: readonly Whereabouts["runs"][]): readonly string[] {
  return services.filter(({ runs }) => places.includes(runs)).map(({ name }) => name)
}

/** A fault of up to this many characters fits into the sentence. */
const shortMax = 44

function leadOf(condition: Condition, facts: Facts): Lead {
  const { status, verdict, problems } = facts
  const first = (severity: Problem["severity"]) => problems.find((each) => each.severity === severity)
  const fault = first("fault")
  const { text: running, isAll } = runningWords(facts)
  switch (condition) {
    case "no-contact":
      return { sentence: `The agent on ${status.node.name} is not responding`, about: [fault] }
    case "no-quorum": {
      const away = namesWhere(verdict, "elsewhere")
      const elsewhere = away.length === 0 ? "" : `; ${doing(away, "run")} at another site`
      const sentence = `Nothing may run on ${status.node.name}${elsewhere}`
      if (status.start_hold !== undefined || status.membership !== "operational")
        return { sentence, about: [fault] }
      // The first fault is the lack of quorum itself.
      const [lack] = verdict.faults
      const otherwise = "It reaches too few voters to rule out that services run elsewhere"
      return { sentence, about: [problems.find(({ text }) => text === lack?.text)], isTold: true, otherwise }
    }
    case "blocked":
      return blockedLead(facts, first("outage"))
    case "down":
      return { sentence: downWords(facts), about: [first("outage")] }
    case "at-risk":
      return { sentence: `${running}, but ${riskWords(facts)}`, about: [fault, first("threat")] }
    case "degraded": {
      const cause = fault ?? first("threat")
      if (!isAll || cause === undefined) return { sentence: running, about: [cause] }
      return cause.text.length > shortMax || cause.text.includes(",")
        ? { sentence: `${running}, but something needs attention`, about: [cause] }
        : { sentence: `${cause.text}, but ${running}`, about: [cause, first("limit")], isTold: true }
    }
    default: {
      const about = [first("threat") ?? first("doubt") ?? first("limit")]
      return { sentence: `${running}${healthyWords(facts)}`, about, otherwise: promiseOf(facts) }
    }
  }
}

/** What would happen next, if nothing is wrong. */
function promiseOf({ answer, verdict }: Facts): string | undefined {
  const { text, outcome, because, data = [] } = verdict.next_failure
  if (outcome === "survived") return [because, data[0]?.text].filter(Boolean).join("; ") || undefined
  if (namesWhere(verdict, "here").length > 0)
    return because === undefined ? text : `the effect of the next failure is unknown: ${because}`
  const ready = standbyAnswers(answer, verdict).filter((each) => each.answer === "yes")
  const starts = [...Map.groupBy(ready, ({ node }) => node ?? "a replica")].map(
    ([node, same]) => `${node} would start ${named(same.map(({ service }) => service))}`,
  )
  return starts.join("; ") || undefined
}

function runningWords({ verdict, status }: Facts): { readonly text: string; readonly isAll: boolean } {
  const { services } = verdict
  const unknown = namesWhere(verdict, "unknown")
  const running = namesWhere(verdict, "here", "elsewhere")
  const instances = (status.clones ?? []).flatMap((each) => each.instances)
  const some = (text: string) => ({ text, isAll: false })
  if (services.length + instances.length === 0)
    return some(
      verdict.kind === "healthy"
        ? "the cluster watches its machines, and has no services"
        : "something needs attention",
    )
  if (unknown.length > 0) return some(`it is not known here whether ${doing(unknown, "run")}`)
  if (running.length < services.length) {
    const idle = doing(namesWhere(verdict, "stopped", "maintenance", "nowhere"), "are", "is")
    return some(`${idle} stopped${running.length === 0 ? "" : ". The rest runs"}`)
  }
  if (instances.some(({ expected, state, reason }) => expected && (state !== "running" || reason !== "")))
    return some("a clone does not run on all its nodes")
  const sites = [...new Set(services.map(({ site }) => site))]
  const place = sites.length === 1 && sites[0] !== undefined ? ` at ${sites[0]}` : ""
  return { text: `everything runs${place}`, isAll: true }
}

function healthyWords({ answer, status, verdict, losses, from }: Facts): string {
  if (namesWhere(verdict, "here").length === 0) {
    const standbys = standbyAnswers(answer, verdict)
    if (standbys.length === 0 || namesWhere(verdict, "elsewhere").length === 0) return ""
    const ready = standbys.filter((each) => each.answer === "yes").map(({ service }) => service)
    const worst = worstAnswer(standbys.map((each) => each.answer))
    if (worst === "yes") return `. ${capitalised(from.site, status)} is ready to take over`
    if (worst === "partly") return `. ${capitalised(from.site, status)} can take over ${named(ready)}`
    return worst === "unknown" ? "" : ", but has no standby here"
  }
  const subject = namesWhere(verdict, "elsewhere").length === 0 ? "" : `${from.site} `
  if (verdict.next_failure.outcome === "survived")
    return `, and ${subject}would survive the next failure${dataCaveat(answer)}`
  const nodes = losses.filter(({ kind }) => kind === "node").map((each) => each.answer)
  return worstAnswer(nodes) === "yes"
    ? `, and ${subject}would survive the loss of any node${dataCaveat(answer)}`
    : ""
}

function riskWords({ losses }: Facts): string {
  const fatal = losses.filter(({ answer }) => answer === "no")
  if (fatal.some(({ kind }) => kind === "witness")) return "only on the witness\u2019s vote"
  const names = fatal.flatMap(({ kind, name }) => ((kind === "node" || kind === "site") && name) || [])
  return names.length === 0 || names.length > 2
    ? "would not survive the next failure"
    : `would not survive the loss of ${names.join(" or ")}`
}

function blockedLead({ status: { services } }: Facts, outage: Problem | undefined): Lead {
  const blocked = services.filter(({ state }) => state === "blocked")
  const names = blocked.map(({ name }) => name)
  if (blocked.some(({ reason_code }) => reason_code !== "needs-confirmation"))
    return { sentence: `${named(names)} cannot start safely yet`, about: [outage] }
  const nodes = [...new Set(blocked.flatMap(({ reason_nodes = [] }) => reason_nodes))]
  const off = `${named(nodes, "nodes")} ${nodes.length === 1 ? "is" : "are"} off`
  return {
    sentence: `${doing(names, "wait")} for you to confirm that ${off}`,
    about: [outage],
    isTold: true,
    otherwise: "Without proof that the old owner has stopped, a start could run a service twice",
  }
}

function downWords({ status, verdict }: Facts): string {
  const all = idleIn(status, verdict)
  const idle = all.map(({ name }) => name)
  const running = namesWhere(verdict, "here", "elsewhere").filter((name) => !idle.includes(name))
  const rest = running.length === 0 ? "" : `; ${doing(running, "still run")}`
  if (all.length === 0) return "a service is not known to run"
  if (all.every(({ state, reason_code }) => state === "starting" || reason_code === "starting"))
    return `${doing(idle, "are", "is")} starting${rest}`
  if (all.every(({ state }) => state === "failed")) return `${doing(idle, "have", "has")} failed${rest}`
  const isTotal = idle.length > 1 && idle.length === verdict.services.length
  if (lostTickets(status).length > 0)
    return isTotal ? "no service is known to run" : `${doing(idle, "are", "is")} not known to run${rest}`
  return isTotal ? "no service runs" : `${doing(idle, "run")} nowhere${rest}`
}

/** The service that has gone longest without running on its successor counts. */
function rehearsalOf({ successor_runs: runs = [] }: StatusAnswer): Shown["rehearsal"] {
  if (runs.some(({ outcome }) => outcome === "never")) return "never"
  const times = runs.flatMap((run) => (run.outcome === "ran" ? run.at_ms : []))
  return times.length === 0 || times.length < runs.length ? undefined : Math.min(...times)
}
