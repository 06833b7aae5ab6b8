/** `quorumbeat check`: a plugin for Nagios, Icinga and others that use the same interface. */

import { constants } from "node:fs"
import { printable } from "../../protocol/printable.ts"
import { reasonOf } from "../../protocol/result.ts"
import type { VerdictState } from "../../protocol/verdict.ts"
import { apiSocketPath } from "../control/api/local-api.ts"
import { print } from "../host/output.ts"
import type { ClusterReport } from "../qnetd/host/report.ts"
import type { StatusAnswer } from "../status/report/answer.ts"
import { hasNoServices } from "../status/verdict/next-failure.ts"
import { dataCaveat, dataLines } from "../status/verdict/services/local-data.ts"
import { judge, reasonsOf } from "../status/verdict/verdict.ts"
import { agentOption, fetchStatus } from "./agent-client.ts"
import { command } from "./command-line/parse.ts"
import { isDenied } from "./command-line/system-errors.ts"
import { askService, serviceOption, serviceSocketHere } from "./qnetd/status.ts"
import { judgeVote, type VoteVerdict } from "./qnetd/verdict.ts"

const results = ["OK", "WARNING", "CRITICAL", "UNKNOWN"] as const
type Result = (typeof results)[number]

const resultOf: Readonly<Record<VerdictState | VoteVerdict["state"], Result>> = {
  healthy: "OK",
  degraded: "WARNING",
  "service-down": "CRITICAL",
  "no-rights": "CRITICAL",
  hangs: "CRITICAL",
  unknown: "CRITICAL",
}

export const check = command("check", {
  summary: "report the status to Nagios or Icinga",
  about: `A plugin for Nagios, Icinga, Naemon, Checkmk and Sensu. Prints one line with performance data, then the reasons. Runs as the
agent's user (sudo). On a Corosync node it reports quorum and the third vote.`,
  options: { ...agentOption, ...serviceOption },
  exitStatus: `0 OK; 1 WARNING, the services are running but something is wrong; 2 CRITICAL, a service is down or unusable, the
  node has no quorum, or the agent is unreachable; 3 UNKNOWN, this user has no permission to query the agent.`,
  run: async ({ values }) => report(await findings(values["runtime-dir"], serviceSocketHere(values))),
  onWrongUse: (message) => report({ result: "UNKNOWN", lines: [message] }),
})

function report({ result, lines }: Findings): number {
  print(`QUORUMBEAT ${result} - ${lines[0]}`)
  for (const line of lines.slice(1)) print(line)
  return results.indexOf(result)
}

interface Findings {
  readonly result: Result
  readonly lines: readonly string[]
}

/** Never throws, because Nagios gives every exit status a meaning. */
async function findings(directory: string, qnetdSocket: string | undefined): Promise<Findings> {
  const asked = qnetdSocket === undefined ? "the agent" : "quorumbeat-qnetd"
  if (isDenied(qnetdSocket ?? apiSocketPath(directory), constants.R_OK | constants.W_OK))
    return { result: "UNKNOWN", lines: [`this user has no permission to query ${asked}`] }
  try {
    if (qnetdSocket !== undefined) return voteFindings(await askService(qnetdSocket))
    return findingsIn(await fetchStatus(directory))
  } catch (cause) {
    return { result: "CRITICAL", lines: [printable(reasonOf(cause))] }
  }
}

export function findingsIn(answer: StatusAnswer): Findings {
  const verdict = judge(answer)
  const { peers, services, rights, node } = answer.status
  const alive = 1 + peers.filter(({ state }) => state === "alive").length
  const running = services.filter(({ state }) => state === "running").length
  const nodes = 1 + peers.length
  const elsewhere = verdict.services.filter(({ runs }) => runs === "elsewhere")
  const bySite = [...Map.groupBy(elsewhere, ({ site }) => site)]
  const places = bySite.map(([site, { length }]) => `${length} at site ${site}`).join(", ")
  const { outcome, text, details } = verdict.next_failure
  const summary = [
    `${alive} of ${nodes} nodes`,
    rights.voice.held ? "quorum" : "NO QUORUM",
    ...(hasNoServices(answer.status)
      ? ["no services"]
      : [
          `${running + elsewhere.length} of ${services.length} services running${places && ` (${places})`}`,
          `next failure ${outcome.replace("-", " ")}${outcome === "survived" ? dataCaveat(answer) : ""}`,
        ]),
  ].join(", ")
  const trips = peers.flatMap(({ links }) => links.flatMap(({ rtt_ms }) => rtt_ms ?? []))
  const data = [
    `'nodes'=${alive};${nodes}:;;0;${nodes}`,
    `'services'=${running};;;0;${services.length}`,
    ...(trips.length === 0 ? [] : [`'round_trip'=${secondsOf(Math.max(...trips))}s`]),
    ...(node.health?.lateness_ms === undefined ? [] : [`'lateness'=${secondsOf(node.health.lateness_ms)}s`]),
  ]
  const reasons = [
    ...reasonsOf(verdict),
    ...dataLines(answer).map((line) => line.text),
    ...verdict.standby_site.map((line) => `standby site: ${line}`),
    ...(outcome === "survived" ? [] : [`next failure: ${[text, ...details].join("; ")}`]),
  ]
  return {
    result: verdict.faults.some(({ critical }) => critical) ? "CRITICAL" : resultOf[verdict.state],
    // Nagios reads what follows a `|` as performance data.
    lines: [`${summary} | ${data.join(" ")}`, ...reasons.map((line) => line.replaceAll("|", "/"))],
  }
}

function voteFindings(clusters: readonly ClusterReport[]): Findings {
  const { state, text, faults } = judgeVote(clusters)
  const data = clusters.flatMap(({ cluster, nodes }) =>
    nodes.flatMap(({ members, configured, vote, witness_answered_ms_ago: ago }) => {
      const prefix = clusters.length > 1 ? `${cluster.replace(/[^\w.-]/g, "_")}_` : ""
      const all = configured?.length
      return [
        ...(members === undefined ? [] : [`'${prefix}nodes'=${members.length};${all}:;;0;${all}`]),
        `'${prefix}vote'=${vote === "ack" ? 1 : 0};1:;;0;1`,
        ...(ago === undefined ? [] : [`'${prefix}witness_age'=${secondsOf(ago)}s`]),
      ]
    }),
  )
  const reasons = faults.map((fault) => printable(fault.text).replaceAll("|", "/"))
  return {
    result: resultOf[state],
    lines: [data.length === 0 ? text : `${text} | ${data.join(" ")}`, ...reasons],
  }
}

/** Rounded, to hide floating-point noise. */
function secondsOf(milliseconds: number): number {
  return Number((milliseconds / 1_000).toFixed(6))
}
