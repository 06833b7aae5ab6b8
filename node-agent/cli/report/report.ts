/** `quorumbeat report`: what led to an incident, and who was notified. */

import type { WallTime } from "../../../protocol/units.ts"
import { wallTime } from "../../../protocol/units.ts"
import { wallNow } from "../../host/kernel/clock.ts"
import { callWitness } from "../../host/witness/api.ts"
import { CommandFailure, exitStatus } from "../command.ts"
import { command } from "../command-line/parse.ts"
import { gatherHistory } from "../history/gather.ts"
import { mergeHistories } from "../history/merge.ts"
import { findSources, sourceOptions } from "../history/sources.ts"
import { type ReportedIncident, reportText } from "./markdown.ts"

/** The report covers this much time before and after the incident. */
const marginMs = 300_000

export const report = command("report", {
  summary: "write a report about an incident",
  about: `Prints a report about an incident as Markdown: what happened before and during it, which alerts were sent, and why others
were not. INCIDENT is its id, as \`quorumbeat alerts list\` shows it.`,
  words: ["INCIDENT"],
  options: sourceOptions,
  examples: ["report 3f2a >incident.md"],
  exitStatus: "0 success; 1 failed, with the reason; 2 usage error; 3 agent unreachable.",
  async run({ words: [id], values }) {
    const { runtimeDirectory, findWitness } = await findSources(values)
    const api = await findWitness()
    const path = `/alerts/incidents/${encodeURIComponent(id)}`
    const answer = await callWitness(api, { method: "GET", path })
    if (answer.kind === "error") throw new CommandFailure(exitStatus.failed, answer.error)
    const incident = answer.value as ReportedIncident
    const from: WallTime = wallTime(incident.since_ms - marginMs)
    const until = (incident.resolved_at_ms ?? wallNow()) + marginMs
    const { sources, gaps } = await gatherHistory(runtimeDirectory, from, api)
    const timeline = mergeHistories(sources).filter(({ at_ms }) => at_ms <= until)
    process.stdout.write(reportText({ cluster: api.cluster, incident, timeline, gaps }))
    return exitStatus.done
  },
})
