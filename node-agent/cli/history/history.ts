/** `quorumbeat history`: the history of the cluster as readable text. */

import { oneLine } from "../../../protocol/printable.ts"
import { exitStatus, print } from "../../host/output.ts"
import { timeText } from "../../status/verdict/words.ts"
import { command } from "../command-line/parse.ts"
import { readPastTime } from "../time.ts"
import { gatherHistory } from "./gather.ts"
import { mergeHistories } from "./merge.ts"
import { findSources, sourceOptions } from "./sources.ts"

export const history = command("history", {
  summary: "show what happened in the cluster",
  about: `Shows what happened in the cluster, in chronological order. Queries the agents of all nodes through the ring. Each agent
  keeps its history for weeks. The names in brackets show who recorded an entry. The times of a node whose clock differs are corrected.

Also queries the witness if its credential is saved or given. On a computer that is not a node, queries only the witness.`,
  options: {
    since: {
      value: "TIME",
      default: "24h",
      about: "start this long ago (30m, 12h, 7d) or at a time (2026-12-01T08:00:00Z)",
    },
    service: { value: "NAME", about: "show only entries about this service, and new memberships" },
    ...sourceOptions,
  },
  json: "lines",
  examples: ["history --since 2h --service web"],
  exitStatus:
    "0 success; 2 usage error; 3 agent unreachable. Nodes that do not answer are listed on standard error.",
  async run({ values, show, isJson }) {
    const since = readPastTime("--since", values.since)
    const { runtimeDirectory, hasWitness, findWitness } = await findSources(values)
    const witness = hasWitness ? await findWitness() : undefined
    const { sources, gaps, clocks } = await gatherHistory(runtimeDirectory, since, witness)
    const { service } = values
    const all = mergeHistories(sources, service)
    const lines = all.some(({ subject }) => service === undefined || subject === service) ? all : []
    if (lines.length === 0 && !isJson)
      print(`nothing happened${service === undefined ? "" : ` to ${service}`} since ${timeText(since)}`)
    for (const each of lines)
      show(each, () => `${timeText(each.at_ms)}  ${oneLine(each.text)}  [${each.by.join(" ")}]`)
    for (const gap of gaps) process.stderr.write(`incomplete: ${oneLine(gap)}\n`)
    for (const note of clocks) process.stderr.write(`note: ${oneLine(note)}\n`)
    return exitStatus.done
  },
})
