/** `quorumbeat report`: what led to an incident, and who was notified. */

import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { wallTime } from "../../../protocol/units.ts"
import { witnessedIn } from "../../../worker/portable/dashboard/timeline/described.ts"
import { pastOfEvents } from "../../../worker/portable/dashboard/timeline/from-events.ts"
import type { Layout, Past } from "../../../worker/portable/dashboard/timeline/model.ts"
import { wallNow } from "../../host/kernel/clock.ts"
import { exitStatus, succeeded } from "../../host/output.ts"
import { answers } from "../../host/witness/answers.ts"
import { readWitness, type WitnessApi } from "../../host/witness/api.ts"
import { fetchConfiguration } from "../agent-client.ts"
import { command } from "../command-line/parse.ts"
import { gatherHistory, type Source } from "../history/gather.ts"
import { mergeHistories } from "../history/merge.ts"
import { layoutOf, pastOfNodes } from "../history/past.ts"
import { findSources, sourceOptions } from "../history/sources.ts"
import { reportText } from "./markdown.ts"
import { leadMaxMs, relatedTo } from "./related.ts"

export const report = command("report", {
  summary: "write a report about an incident",
  about: `Prints a report about an incident as Markdown: how long each service was down and why, the related entries of the history,
which alerts were sent, and why others were not. INCIDENT is its id, as \`quorumbeat alerts list\` shows it.`,
  words: ["INCIDENT"],
  options: sourceOptions,
  examples: ["report 3f2a >incident.md"],
  exitStatus: "0 success; 1 failed, with the reason; 2 usage error; 3 agent unreachable.",
  async run({ words: [id], values }) {
    const { runtimeDirectory, findWitness } = await findSources(values)
    const api = await findWitness()
    const path = `/alerts/incidents/${encodeURIComponent(id)}`
    const incident = succeeded(await readWitness(api, { method: "GET", path }, answers.story))
    const from = wallTime(incident.since_ms - leadMaxMs)
    const { sources, gaps, clocks } = await gatherHistory(runtimeDirectory, from, api, true)
    const range = { from, until: wallNow() }
    const known =
      runtimeDirectory === undefined
        ? await knownToWitness(api, range)
        : knownToNodes(sources, await fetchConfiguration(runtimeDirectory), range)
    const lines = mergeHistories(sources).filter(({ at_ms }) => at_ms >= from)
    const related = relatedTo(incident, { ...known, lines })
    process.stdout.write(
      reportText({ cluster: api.cluster, incident, ...related, gaps: [...gaps, ...clocks] }),
    )
    return exitStatus.done
  },
})

type Range = Pick<Past, "from" | "until">

interface ClusterHistory {
  readonly past: Past
  readonly layout: Layout
}

function knownToNodes(sources: readonly Source[], config: ClusterConfig, range: Range): ClusterHistory {
  return { past: pastOfNodes(sources, config, range), layout: layoutOf(config) }
}

async function knownToWitness(api: WitnessApi, range: Range): Promise<ClusterHistory> {
  const answer = succeeded(await readWitness(api, { method: "GET", path: "" }, answers.cluster))
  const witnessed = witnessedIn(answer)
  return { past: pastOfEvents(witnessed, range), layout: witnessed.layout }
}
