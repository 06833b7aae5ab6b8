/**
 * The trace: one line of JSON for each event with its effects.
 *
 * Extra lines let a checker verify the traces of many nodes together: the machine (`start`), each right as
 * it is written (`right`), the rights in use when they change (`exercise`), and a digest of the replicated
 * state when it changes (`state`).
 */

import { createHash } from "node:crypto"
import {
  type AdjustedInstant,
  type Instant,
  instant,
  type NodeId,
  ringKey,
  type WallTime,
} from "../../protocol/units.ts"
import { quorumUntil } from "../core/quorum/rights.ts"
import { agreedText } from "../core/replicated/settings.ts"
import type { OrderedState } from "../core/replicated/state.ts"
import type { NodeState } from "../core/state.ts"
import type { NodeEffect } from "../core/step/effects.ts"
import type { NodeEvent } from "../core/step/events.ts"
import { needsTicket, ticketUntil } from "../core/ticket/votes.ts"
import { line, stepLine } from "../host/flight/step-line.ts"
import { monotonicNow, nanosecondsOf, type RightsClock } from "../host/kernel/clock.ts"

/** Produces the trace lines of one node, beginning with its start. */
export class Tracer {
  /** The machine's adjusted clock. A flight record only has the clock of its steps. */
  readonly #adjusted: () => Instant | AdjustedInstant
  #exercised: string | undefined
  #ordered: OrderedState | undefined

  constructor(adjusted: () => Instant | AdjustedInstant = monotonicNow) {
    this.#adjusted = adjusted
  }

  /**
   * `{"t_ns","node","start":{"cluster","site","incarnation","boot_id","clock","wall_ms"}}`.
   * Times of nodes with the same boot id and the same clock can be compared exactly.
   */
  startLines(
    { config, self, incarnation }: NodeState,
    bootId: string,
    wall: WallTime,
    clock: Pick<RightsClock, "now" | "source">,
  ): readonly string[] {
    const at = clock.now()
    const machine = { boot_id: bootId, clock: clock.source, wall_ms: wall }
    const start = { cluster: config.name, site: self.site, incarnation, ...machine }
    return [line(self.id, at, { start }), this.#clockLine(self.id, wall, at)]
  }

  /** The lines for one step. `node` is the state after the step. */
  stepLines(
    node: NodeState,
    event: NodeEvent,
    effects: readonly NodeEffect[],
    at: Instant,
  ): readonly string[] {
    const { id } = node.self
    const rights = effects.flatMap((effect) =>
      effect.kind === "write-lease" ? [rightLine(id, effect, at)] : [],
    )
    return [
      stepLine(id, event, effects, at),
      ...(event.kind === "health-sampled" ? [this.#clockLine(id, event.wall, at)] : []),
      ...rights,
      ...this.#exerciseLines(node, at),
      ...this.#stateLines(node, at),
    ]
  }

  /**
   * `{"t_ns","node","clock":{"wall_ms","monotonic_ns"}}`: readings of the machine's other clocks, which run
   * at other rates.
   */
  #clockLine(node: NodeId, wall: WallTime, at: Instant): string {
    const clock = { wall_ms: wall, monotonic_ns: String(nanosecondsOf(this.#adjusted())) }
    return line(node, at, { clock })
  }

  #exerciseLines(node: NodeState, at: Instant): readonly string[] {
    const exercise = exerciseOf(node)
    const text = JSON.stringify(exercise)
    if (text === this.#exercised) return []
    this.#exercised = text
    return [line(node.self.id, at, { exercise })]
  }

  #stateLines({ self, view, ring, ordered }: NodeState, at: Instant): readonly string[] {
    if (view === undefined || ordered === this.#ordered) return []
    this.#ordered = ordered
    // A node that has left its ring adopts the services of another configuration (SPEC LC8). If it is
    // alone, it forms its next ring in the same step.
    if (ring === undefined || ringKey(ring.id) !== ringKey(view.ring)) return []
    const { number } = ordered
    // Traces before 0.4.0 have only the first digest, which includes the settings.
    const [digest, agreed] = [JSON.stringify(ordered), agreedText(ordered)].map((text) =>
      createHash("sha256").update(text).digest("hex").slice(0, 16),
    )
    const state = {
      ring: ringKey(view.ring),
      members: view.members,
      number: `${number.ring}.${number.seq}`,
      digest,
      agreed,
    }
    return [line(self.id, at, { state })]
  }
}

/**
 * `{"t_ns","node","right":{"service","epoch","deadline_ns"}}`. A deadline of "0" means that there is no
 * right.
 */
export function rightLine(
  node: NodeId,
  effect: Extract<NodeEffect, { kind: "write-lease" }>,
  at: Instant,
): string {
  const { service, epoch, deadline } = effect
  return line(node, at, { right: { service, epoch, deadline_ns: until(deadline) } })
}

/**
 * The rights in use if nothing else happens (SPEC VL1): quorum ("voice") from `from_ns` to `until_ns`, and
 * the tickets ("mandates") held with it. Without quorum there are none.
 */
function exerciseOf(node: NodeState): object {
  const voice = quorumUntil(node)
  if (voice === undefined || node.view === undefined) return { ring: null }
  const mandates = [...node.tickets.values()].flatMap((state) => {
    const mandate = needsTicket(node, state.ticket) ? ticketUntil(node, state) : undefined
    return mandate === undefined ? [] : [{ ticket: state.ticket, until_ns: until(earlier(mandate, voice)) }]
  })
  return {
    ring: ringKey(node.view.ring),
    from_ns: until(node.view.activateAt),
    until_ns: until(voice),
    mandates,
  }
}

function earlier(a: Instant, b: Instant): Instant {
  return instant(Math.min(a, b))
}

function until(at: Instant | undefined): string {
  return at === undefined ? "0" : String(nanosecondsOf(at))
}
