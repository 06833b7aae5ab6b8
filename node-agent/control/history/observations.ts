/**
 * What the history stores for the timeline alone. These are changes with further values of `what`, for which
 * no version prints a sentence. So 0.2.0 reads them, from a file or from a peer, and skips them.
 */

import type { StartSteps } from "../../../protocol/events/start-steps.ts"
import type { NodeStatus } from "../../status/report/status.ts"
import { whereaboutsIn } from "../../status/verdict/whereabouts.ts"
import type { LogLine } from "../messages.ts"
import type { Transition } from "../transitions.ts"
import { lastHeard, StartWatch, type StatusWithLog } from "./start-watch.ts"

/**
 *   whereabouts  of a service, as the verdict has them; `more.SITE` for `elsewhere`
 *   holder       of a ticket; empty if none is known
 *   vote         whether the quorum of this node's site rests on the witness: `witness` or `none`
 *   site         whether another site is `alive` or `silent`
 *   start, stop  of a service on this node, however short the time between them
 *   silence      of a lost node; `to` is the time in ms until the ring broke
 *   agent        `stopped`: the last sign of life of the previous control process
 */
export interface Observation extends Omit<Transition, "what"> {
  readonly what: "whereabouts" | "holder" | "vote" | "site" | "start" | "stop" | "silence" | "agent"
  readonly start?: StartSteps
}

/** `line` has the exact time, if there is one. */
export interface Observed {
  readonly change: Observation
  readonly line?: LogLine | undefined
}

export function observation(what: Observation["what"], subject: string, to: string, more = {}): Observation {
  return { what, subject, from: "", to, more }
}

export class Observer {
  readonly #starts = new StartWatch()
  #states = new Map<string, Observation>()
  #members: readonly string[] = []
  /** When the ring of these members broke. */
  #gather: LogLine | undefined

  see(seen: StatusWithLog): readonly Observed[] {
    const { status, fresh } = seen
    const self = status.node.name
    const stops = fresh
      .filter(({ event }) => event === "service-stopping" || event === "service-restarting")
      .map((line) => {
        const { service, reason = "restart" } = line.fields
        return { line, change: observation("stop", String(service), self, { REASON: String(reason) }) }
      })
    const starts = this.#starts.see(seen).map(({ service, line, ...start }) => ({
      line,
      change: { ...observation("start", service, self), start },
    }))
    return [...this.#silences(seen), ...stops, ...starts, ...this.#changes(status)]
  }

  /** Each member notes it, because only the neighbours of a node hear it with every token. */
  #silences(seen: StatusWithLog): readonly Observed[] {
    const members = seen.status.ring?.members
    this.#gather ??= seen.fresh.find(({ event }) => event === "gather")
    if (members === undefined) return []
    const lost = this.#members.filter((node) => !members.includes(node))
    const line = this.#gather
    this.#members = members
    this.#gather = undefined
    return lost.flatMap((node) => {
      const heard = lastHeard(node, line, seen)
      if (line === undefined || heard === undefined) return []
      return [{ line, change: observation("silence", node, String(line.at - heard)) }]
    })
  }

  #changes(status: NodeStatus): readonly Observed[] {
    const { node, rights, sites } = status
    const isVoting = rights.voice.held && rights.voice.by === "witness"
    const states = [
      observation("vote", node.site, isVoting ? "witness" : "none"),
      ...rights.mandates.map(({ ticket, held, holder = "", holder_heard }) =>
        observation("holder", ticket, held || holder_heard === true ? holder : ""),
      ),
      ...sites.flatMap(({ name, state }) => (state === "own" ? [] : [observation("site", name, state)])),
      ...whereaboutsIn(status).map(({ name, runs, site }) =>
        observation("whereabouts", name, runs, site === undefined ? {} : { SITE: site }),
      ),
    ]
    const known = this.#states
    this.#states = new Map(states.map((each) => [`${each.what} ${each.subject}`, each]))
    return [...this.#states].flatMap(([key, state]) => {
      const { to: from, more } = known.get(key) ?? {}
      const isSame = from === state.to && more?.SITE === state.more.SITE
      return isSame ? [] : [{ change: { ...state, from: from ?? "" } }]
    })
  }
}
