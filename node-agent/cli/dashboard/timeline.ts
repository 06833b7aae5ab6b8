/** The timeline of a node's dashboard, from the histories of all nodes that answer. */
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import {
  type TimelineData,
  timelineData,
  type Wanted,
} from "../../../worker/portable/dashboard/timeline/data.ts"
import type { Gathered } from "../history/gather.ts"
import { mergeHistories } from "../history/merge.ts"
import { layoutOf, pastOfNodes } from "../history/past.ts"

/** The histories must begin with the states at the start of the range. */
export function timelineOf(
  { sources, gaps, clocks }: Gathered,
  config: ClusterConfig,
  wanted: Wanted,
): TimelineData {
  const { from, until } = wanted
  const events = mergeHistories(sources)
    .filter(({ at_ms }) => at_ms >= from)
    .map(({ at_ms, text, severity }) => ({ at: at_ms, text, severity }))
  const missing = gaps.length === 0 ? [] : [`Some histories are missing: ${gaps.join("; ")}.`]
  const notes = [...missing, ...clocks.map((note) => `T${note.slice(1)}.`)]
  const { sites } = layoutOf(config)
  return timelineData(pastOfNodes(sources, config, { from, until }), wanted, {
    seenBy: "node",
    sites,
    events,
    notes,
  })
}
