/** `quorumbeat rehearse`: tests failover targets with real switchovers. */

import { reasonOf } from "../../../protocol/result.ts"
import { lockRehearsal } from "../../control/api/rehearsal.ts"
import type { NodeReport } from "../../control/history/answers.ts"
import { waitingFor } from "../../host/kernel/waiting/progress.ts"
import { CommandFailure, exitStatus, failure, print, usageFailure } from "../../host/output.ts"
import { type Survey, type Trip, tripsOf } from "../../status/preview/rehearsal.ts"
import type { StatusAnswer } from "../../status/report/answer.ts"
import { dataLines } from "../../status/verdict/services/local-data.ts"
import { duration } from "../../status/verdict/words.ts"
import {
  agentOption,
  fetchConfiguration,
  fetchFreshStatus,
  fetchStatus,
  OlderAgent,
  type OtherAgent,
  withAgent,
} from "../agent-client.ts"
import { noteChange } from "../command-line/outcome.ts"
import { command } from "../command-line/parse.ts"
import { uninterrupted } from "../interruption.ts"
import { askNode } from "../questions.ts"
import { agentAt, agentFor } from "../site-agent.ts"
import { askerAt } from "./client/ask.ts"
import { finalOutlook } from "./forecast.ts"
import type { ReadMark } from "./mirror-mark.ts"
import type { Switchover } from "./observer.ts"
import { refusalsOf, whyNotHere } from "./refusals.ts"
import { RoundTrip, type TripOptions } from "./round-trip.ts"

/** The output of `--json`. */
interface Report {
  outcome: "planned" | "refused" | "passed" | "failed" | "interrupted"
  readonly trips: readonly Trip[]
  readonly switchovers: Switchover[]
  /** Only for mirrored directories. */
  marks?: readonly ReadMark[]
  /** Why the rehearsal did not begin, or why it stopped. */
  readonly problems: string[]
  readonly not_restored: string[]
  /** Only if it has passed. */
  not_tested?: readonly string[]
}

/** The ways in which a failover can fail after any rehearsal. */
const neverTested = [
  "the program's data, which is not compared between the nodes",
  "the content of answers beyond a greeting or the front page; a health check can test that",
  "whether the service needs something on its old node that it did not use during the rehearsal",
  "clients outside the nodes' own network: how the target itself routes and filters them, and the routers and firewalls on their way",
  "the server's own access rules, which may admit the nodes but refuse real clients",
]

/** In ms. Time that the nodes have after the last trip to become healthy and to try the witness. */
const forecastPatience = 45_000

const gapMeaning = `A gap runs from the last status in which the service ran on the old node until it is reachable on the new one.
Another node tries its ports and names as a client. Real clients also need time to reconnect.`

export const rehearse = command("rehearse", {
  summary: "test failover: switch services over to each node and site that could take them, and back",
  about: `Shows the switchovers that would test SERVICE, or all services that run at this site (on a standby site: at the active
one). With --yes it carries them out and prints each gap. Each switchover interrupts the service.

The cluster must be healthy and not in maintenance. The rehearsal stops at the first problem. It restores the placement and
your preferences, also when it is interrupted.`,
  words: ["[SERVICE]"],
  options: {
    yes: { about: "carry out the switchovers" },
    hold: {
      value: "SECONDS",
      range: [0, 3_600],
      default: "5",
      about: "time for which the service has to keep running on each target",
    },
    ...agentOption,
  },
  changes: true,
  examples: ["rehearse", "rehearse web --yes"],
  notes: gapMeaning,
  exitStatus: `0 the rehearsal passed, or could begin; 1 it was refused or found a problem; 2 usage error; 3 agent unreachable;
128 plus the number of the signal if it was interrupted.`,
  async run({ words: [name], values, show, isJson }) {
    const { "runtime-dir": runtimeDirectory, yes } = values
    const say = (line: string): void => (isJson ? undefined : print(line))
    // The field came with rehearsals. Older agents of other nodes show up in the survey.
    if ((await fetchStatus(runtimeDirectory)).successor_runs === undefined) throw new OlderAgent()
    // The lock comes before the survey, so that of two rehearsals at least one sees the other.
    const release = yes ? await lock(runtimeDirectory) : () => undefined
    try {
      const agent = await agentOfRehearsal(runtimeDirectory, name)
      const survey = await surveyOf(runtimeDirectory, agent, release !== undefined)
      const surveyAgain = () => withAgent(undefined, () => surveyOf(runtimeDirectory, agent, true))
      const report = planned(survey, name)
      for (const trip of report.trips) for (const line of planLines(trip)) say(line)
      const status =
        yes && report.outcome === "planned"
          ? await uninterrupted((signal) =>
              withAgent(agent, () =>
                carryOut(survey, surveyAgain, report, say, {
                  runtimeDirectory,
                  hold: values.hold * 1_000,
                  signal,
                }),
              ),
            )
          : exitStatus[report.outcome === "planned" ? "done" : "failed"]
      noteChange(yes && report.outcome !== "refused")
      const moved = report.trips.flatMap(({ service, moves_along }) => [service, ...moves_along])
      const warnings = dataLines(survey.own, moved).map(({ text }) => `warning: ${text}`)
      show({ ...report, ...(warnings.length > 0 && { warnings }) }, () => [
        ...closingLines(report),
        ...warnings,
      ])
      return status
    } finally {
      release?.()
    }
  },
})

function lock(runtimeDirectory: string): ReturnType<typeof lockRehearsal> {
  return lockRehearsal(runtimeDirectory).catch((cause) => {
    throw failure(`${runtimeDirectory}: cannot take the lock: ${reasonOf(cause)}`)
  })
}

async function agentOfRehearsal(runtimeDirectory: string, name?: string): Promise<OtherAgent | undefined> {
  if (name !== undefined) return agentFor(runtimeDirectory, name)
  const { services } = (await fetchStatus(runtimeDirectory)).status
  if (services.some(({ state }) => state === "running")) return undefined
  return agentAt(runtimeDirectory, services.find((each) => each.active_site !== undefined)?.active_site)
}

/** `own` is the status of `agent`. */
async function surveyOf(
  runtimeDirectory: string,
  agent: OtherAgent | undefined,
  isOnlyOneHere: boolean,
): Promise<Survey<StatusAnswer>> {
  const config = await fetchConfiguration(runtimeDirectory)
  const own = await fetchStatus(runtimeDirectory)
  const others: StatusAnswer[] = agent === undefined ? [] : [own]
  const obstacles = isOnlyOneHere ? [] : [`another rehearsal is running on ${own.status.node.name}`]
  for (const peer of own.status.peers) {
    const answer = await askNode<NodeReport>(runtimeDirectory, peer, { kind: "status" })
    if (answer.kind === "error") obstacles.push(`no status from ${peer.name}: ${answer.error}`)
    else if (peer.id !== agent?.id) others.push(answer.value)
    if (answer.kind === "ok" && answer.value.is_rehearsing)
      obstacles.push(`another rehearsal is running on ${peer.name}`)
  }
  return { config, own: await withAgent(agent, () => fetchFreshStatus(runtimeDirectory)), others, obstacles }
}

function planned(survey: Survey<StatusAnswer>, name: string | undefined): Report {
  const problems = [...refusalsOf(survey)]
  // In a cluster with problems, those explain best why a service is not running.
  const isKnown = survey.config.services.some((each) => each.name === name)
  const isRunning = survey.own.status.services.some((each) => each.name === name && each.state === "running")
  if (name !== undefined && !isRunning && (problems.length === 0 || !isKnown))
    throw usageFailure(whyNotHere(survey, name))
  const trips = tripsOf(survey, name)
  if (problems.length === 0 && trips.every(({ skipped }) => skipped !== undefined))
    problems.push(`no other node or site can take ${name ?? "a service that runs at this site"}`)
  const outcome = problems.length > 0 ? "refused" : "planned"
  return { outcome, trips, switchovers: [], problems, not_restored: [] }
}

/** Returns the exit status. */
async function carryOut(
  survey: Survey<StatusAnswer>,
  surveyAgain: () => Promise<Survey<StatusAnswer>>,
  report: Report,
  say: (line: string) => void,
  options: Pick<TripOptions, "runtimeDirectory" | "hold" | "signal">,
): Promise<number> {
  const { signal } = options
  signal.addEventListener("abort", () => say("interrupted; restoring the placement"))
  const switched = (switchover: Switchover): void => {
    report.switchovers.push(switchover)
    for (const line of switchoverLines(switchover)) say(line)
  }
  const failed = (problem: string): void => {
    report.problems.push(problem)
    say(`problem: ${problem}`)
  }
  const marked = (mark: ReadMark): void => {
    report.marks = [...(report.marks ?? []), mark]
    say(`${mark.service}: a mark that ${mark.written_on} wrote to the mirror was read on ${mark.read_on}`)
  }
  const ask = await askerAt(options.runtimeDirectory)
  say(`\n${gapMeaning}\n`)
  for (const trip of report.trips.filter(({ skipped }) => skipped === undefined)) {
    report.not_restored.push(
      ...(await new RoundTrip(survey, trip, { ...options, ask, switched, marked, failed }).run()),
    )
    if (signal.aborted || report.problems.length + report.not_restored.length > 0) break
  }
  const isFaultless = (): boolean => report.problems.length + report.not_restored.length === 0
  const outlook =
    isFaultless() && !signal.aborted
      ? await waitingFor("the forecast of each node", () =>
          finalOutlook(surveyAgain, signal, forecastPatience),
        )
      : undefined
  for (const problem of outlook?.problems ?? []) failed(problem)
  const hasPassed = isFaultless()
  report.outcome = signal.aborted ? "interrupted" : hasPassed ? "passed" : "failed"
  if (report.outcome === "passed") report.not_tested = [...(outlook?.untested ?? []), ...neverTested]
  if (signal.reason instanceof CommandFailure) return signal.reason.status
  return hasPassed ? exitStatus.done : exitStatus.failed
}

function planLines({ service, from, kind, to, moves_along, dependents, skipped }: Trip): readonly string[] {
  const target = kind === "site" ? `site ${to}` : to
  if (skipped !== undefined) return [`${service}: skip ${target}: ${skipped}`]
  const cause = kind === "site" ? "same ticket" : "only_with"
  return [
    `${service}: from ${from} to ${target} and back`,
    ...moves_along.map((name) => `  ${name} moves along (${cause})`),
    ...dependents.map((name) => `  ${name} keeps running, but may notice the gap (after)`),
  ]
}

function switchoverLines(switchover: Switchover): readonly string[] {
  const { service, from, to, gap_ms, client, not_tested = [], is_unreachable } = switchover
  const seen = client?.gap_ms === undefined ? "" : `; no answer for ${duration(client.gap_ms)}`
  return [
    `${service}: ${from} -> ${to}, ${is_unreachable ? "started, but failed the check" : `gap at most ${duration(gap_ms)}`}`,
    ...(client === undefined
      ? []
      : [`  a client on ${client.node} reached ${client.reached.join(", ")}${seen}`]),
    ...(client?.answers ?? []).map((text) => `  same answer as before: ${text}`),
    ...not_tested.map((text) => `  not tested: ${text}`),
  ]
}

function closingLines(report: Report): readonly string[] {
  const { outcome, trips, problems, not_restored, not_tested = [] } = report
  if (outcome === "planned")
    return ["", "Nothing has changed. Add --yes to rehearse; each switchover interrupts the service."]
  if (outcome === "refused") return problems.map((problem) => `cannot rehearse: ${problem}`)
  if (not_restored.length > 0) return ["", outcome, ...not_restored.map((each) => `NOT RESTORED: ${each}`)]
  const skipped = trips.filter((trip) => trip.skipped !== undefined).length
  const tested = `: ${trips.length - skipped} of ${trips.length} targets tested, apart from what is marked "not tested"`
  return [
    "",
    ...not_tested.map((text) => `not tested: ${text}`),
    `${outcome}${outcome === "passed" ? tested : ""}; placement and preferences are as before`,
  ]
}
