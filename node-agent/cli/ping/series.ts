/** Pings one node through the local agent, and finds the largest frame that gets through. */
import { setTimeout as sleep } from "node:timers/promises"
import { datagramBytesMax, pingBytesMin } from "../../../protocol/frames/frame.ts"
import type { NodeId } from "../../../protocol/units.ts"
import type { Echo } from "../../core/step/effects.ts"
import { failure } from "../../host/output.ts"
import { askCore } from "../agent-client.ts"
import type { Sample } from "./figures.ts"

export interface Series {
  readonly runtimeDirectory: string
  readonly node: NodeId
  readonly count: number
  /** In ms. */
  readonly interval: number
  readonly size: number
}

/** Maximum number of extra pings after the series. Their answers show which of its last pings arrived. */
const closingMax = 3

/** Tries for each length, because a single frame may be lost by chance. */
const triesPerLength = 2

/** The longest frame that passes is found within this many bytes. */
const precision = 8

/** The samples of each link. Empty if the agent refuses, and `refusal` says why. */
export interface SeriesResult {
  readonly links: readonly (readonly Sample[])[]
  readonly refusal: string | undefined
}

export async function runSeries(series: Series): Promise<SeriesResult> {
  const { count, interval } = series
  const links: Sample[][] = []
  for (let sent = 0; sent < count + closingMax; sent++) {
    const isClosing = sent >= count
    if (isClosing && links.every((samples) => samples.at(-1)?.echo !== undefined)) break
    const began = performance.now()
    const outcome = await pingOnce(series)
    if (outcome.refusal !== undefined) return { links: sent === 0 ? [] : links, refusal: outcome.refusal }
    for (const [index, echo] of outcome.echoes.entries()) {
      const samples = links[index] ?? []
      links[index] = samples
      // A closing ping that was lost is not counted.
      if (!isClosing || echo !== undefined) samples.push({ id: outcome.id, echo })
    }
    if (sent < count - 1) await sleep(Math.max(interval - (performance.now() - began), 0))
  }
  return { links, refusal: undefined }
}

type Outcome =
  | { readonly id: number; readonly echoes: readonly (Echo | undefined)[]; readonly refusal: undefined }
  | { readonly refusal: string }

export async function pingOnce({
  runtimeDirectory,
  node,
  size,
}: Omit<Series, "count" | "interval">): Promise<Outcome> {
  const result = await askCore(runtimeDirectory, { kind: "ping", node, size })
  if (result.kind === "refused") return { refusal: result.message }
  if (result.ping === undefined) throw failure("the agent is older than this command: restart it")
  const { id, links } = result.ping
  return { id, echoes: links.map((echo) => echo ?? undefined), refusal: undefined }
}

/** The longest frame in bytes that a link answers. Undefined if it answers none. */
export async function longestFrame(series: Series, link: number): Promise<number | undefined> {
  const passes = async (size: number): Promise<boolean> => {
    for (let attempt = 0; attempt < triesPerLength; attempt++) {
      const outcome = await pingOnce({ ...series, size })
      if (outcome.refusal === undefined && outcome.echoes[link] !== undefined) return true
    }
    return false
  }
  if (!(await passes(pingBytesMin))) return undefined
  let passed = pingBytesMin
  let lost = datagramBytesMax + 1
  while (lost - passed > precision) {
    const size = (passed + lost) >> 1
    if (await passes(size)) passed = size
    else lost = size
  }
  return passed
}
