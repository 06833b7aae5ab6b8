/** Collects the history of a cluster: from this node, the others that answer, and the witness. */

import type { WallTime } from "../../../protocol/units.ts"
import { wallTime } from "../../../protocol/units.ts"
import type { HistoryAnswer, Question } from "../../control/history/answers.ts"
import { type HistoryEntry, withStatesAt } from "../../control/history/history.ts"
import { wallNow } from "../../host/kernel/clock.ts"
import { failure } from "../../host/output.ts"
import { answers } from "../../host/witness/answers.ts"
import { readWitness, type WitnessApi } from "../../host/witness/api.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import { fetchHistory, fetchStatus } from "../agent-client.ts"
import { askNode } from "../questions.ts"
import { alignClocks } from "./clocks.ts"

export interface Source {
  /** Name of the node, or `witness`. */
  readonly name: string
  readonly entries: readonly HistoryEntry[]
  /** By how many ms its clock was at least ahead of this machine's when it answered. */
  readonly ahead?: number | undefined
}

export interface Gathered {
  readonly sources: readonly Source[]
  /** Messages about sources that were unreachable or sent only part of their history. */
  readonly gaps: readonly string[]
  /** Messages about clocks that differ. */
  readonly clocks: readonly string[]
}

/**
 * Nodes of other sites answer too, if they are reachable. Without an agent, the witness must answer. All
 * times are by the clock of the first source. `withStates` adds the last changes before `since`.
 */
export async function gatherHistory(
  runtimeDirectory: string | undefined,
  since: WallTime,
  witness: WitnessApi | undefined,
  withStates = false,
): Promise<Gathered> {
  const [nodes, atWitness] = await Promise.all([
    runtimeDirectory === undefined ? [] : askNodes(runtimeDirectory, since, withStates),
    witness && askWitness(witness, since),
  ])
  if (nodes.length === 0 && atWitness?.hasFailed) throw failure(atWitness.gap ?? "")
  const found = [...nodes, ...(atWitness === undefined ? [] : [atWitness])]
  const elsewhere =
    nodes.length === 0 ? ["only the witness was asked; run the command on a node for more"] : []
  return {
    ...alignClocks(found),
    gaps: [...found.flatMap(({ gap }) => gap ?? []), ...elsewhere],
  }
}

interface Found extends Source {
  /** A sentence that says what is missing. */
  readonly gap: string | undefined
  readonly hasFailed?: true
}

async function askNodes(
  runtimeDirectory: string,
  since: WallTime,
  withStates: boolean,
): Promise<readonly Found[]> {
  const { status } = await fetchStatus(runtimeDirectory)
  const entries = withStatesAt(await fetchHistory(runtimeDirectory, withStates ? wallTime(0) : since), since)
  const question = { kind: "history", since_ms: since, with_states: withStates } as const
  const others = await Promise.all(
    status.peers.map((peer) =>
      // Nothing is known about a node of a site that is cut off.
      peer.state === "down" && peer.site !== status.node.site
        ? { name: peer.name, entries: [], gap: `${peer.name} is unreachable` }
        : askPeer(runtimeDirectory, peer, question),
    ),
  )
  return [{ name: status.node.name, entries, gap: undefined }, ...others]
}

async function askPeer(
  runtimeDirectory: string,
  peer: NodeStatus["peers"][number],
  question: Question,
): Promise<Found> {
  const { name } = peer
  const askedAt = wallNow()
  const answer = await askNode<HistoryAnswer>(runtimeDirectory, peer, question)
  if (answer.kind === "error") return { name, entries: [], gap: answer.error }
  const { entries, is_cut, now_ms: now } = answer.value
  const ahead = now === undefined ? undefined : now - Math.min(Math.max(now, askedAt), wallNow())
  return { name, entries, ahead, gap: is_cut ? `${name} sent only its latest entries` : undefined }
}

/** In ms. The history is often read while the witness is unreachable. */
const witnessTimeout = 10_000

async function askWitness(api: WitnessApi, since: WallTime): Promise<Found> {
  const call = { method: "GET", path: "/events?limit=1000", timeout: witnessTimeout } as const
  const answer = await readWitness(api, call, answers.events)
  if (answer.kind === "error")
    return { name: "witness", entries: [], gap: `the witness: ${answer.error}`, hasFailed: true }
  const { events, next } = answer.value
  const entries = events
    .filter(({ at_ms }) => at_ms >= since)
    .map(({ at_ms, id, kind, subject, severity, detail }): HistoryEntry => {
      const event = { id: id.replace(/^\d+:/, ""), kind, subject, severity, detail }
      return { at_ms: wallTime(at_ms), kind: "event", event }
    })
    .toReversed()
  const isCut = next !== undefined && entries.length === events.length
  return { name: "witness", entries, gap: isCut ? "the witness sent only its latest events" : undefined }
}
