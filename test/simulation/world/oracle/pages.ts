/**
 * The promise of pages from state (SPEC A23). It reads only the nodes' verdicts and what the receiver got, and
 * knows nothing of problems, reports or incidents.
 *
 * A page is owed once a node has been unhealthy for a minute during which no page was open, or once the cluster
 * has been silent for the witness's delay. It stays owed even if the cluster recovers.
 */

import type { StatusAnswer } from "../../../../node-agent/status/report/answer.ts"
import { judge, reasonsOf } from "../../../../node-agent/status/verdict/verdict.ts"
import type { Notification } from "../../../../worker/portable/alerts/notification.ts"
import { describePage, type SimulatedReceiver } from "../../paging/receiver.ts"
import type { World } from "../world.ts"

const unhealthyMs = 60_000
/** For the grace of a node without quorum or the delay of a silent site, `group_wait`, and the retries. */
const deliveryMs = 75_000

interface Paths {
  /** The witness or some node can reach the receiver. */
  readonly canPage: boolean
  /** No agent can reach the witness or the receiver. */
  readonly isSilent: boolean
  /** How long a silence must last to be paged (A2). */
  readonly silentMs: number
}

export class PagesOracle {
  readonly violations: string[] = []
  /** Set by a test while the only trouble is an operator's work. */
  isPlanned = false
  /** Why the cluster was not healthy at the last look. Empty if it was. */
  troubles: readonly string[] = []
  /** By node, or `all`: since when it has been in trouble without an open page. */
  #unpagedSince = new Map<string, number>()
  #owed: { readonly why: string; readonly since: number } | undefined
  #received = 0
  readonly #world: World
  readonly #receiver: SimulatedReceiver
  readonly #answerOf: (node: number) => StatusAnswer

  constructor(world: World, receiver: SimulatedReceiver, answerOf: (node: number) => StatusAnswer) {
    this.#answerOf = answerOf
    this.#world = world
    this.#receiver = receiver
  }

  look({ canPage, isSilent, silentMs }: Paths): void {
    const { now } = this.#world
    const { open, received } = this.#receiver
    const isPaged = [...open.values(), ...received.slice(this.#received)].some(wakesSomebody)
    this.#received = received.length
    const troubles = this.#troubles()
    this.troubles = [...troubles.values()]
    const unpaged = isPaged || this.isPlanned || !canPage ? [] : isSilent ? ["all"] : [...troubles.keys()]
    this.#unpagedSince = new Map(unpaged.map((who) => [who, this.#unpagedSince.get(who) ?? now]))
    if (isPaged || !canPage) this.#owed = undefined
    for (const [who, since] of this.#unpagedSince)
      if (now - since >= (who === "all" ? silentMs : unhealthyMs))
        this.#owed ??= {
          why: `since t=${since.toFixed(0)} ${troubles.get(who) ?? "the cluster is silent"}`,
          since: now,
        }
    if (this.#owed !== undefined && now - this.#owed.since > deliveryMs)
      this.#violated(`no page, although ${this.#owed.why}`)
  }

  /** Call when the cluster has been healthy for longer than any incident takes to clear. */
  requireResolved(): void {
    const open = [...this.#receiver.open.values()].map(describePage)
    if (this.#owed !== undefined) this.#violated(`no page, although ${this.#owed.why}`)
    if (this.troubles.length > 0) this.#violated(`the cluster has not recovered: ${this.troubles.join("; ")}`)
    if (open.length > 0) this.#violated(`not resolved, although all are healthy: ${open.join("; ")}`)
  }

  #troubles(): ReadonlyMap<string, string> {
    const running = [...this.#world.hosts.values()].filter(({ node, frozen }) => node && !frozen)
    if (running.length === 0) return new Map([["all", "no agent runs"]])
    const troubles = new Map<string, string>()
    for (const { id, life } of running) {
      const verdict = judge(this.#answerOf(id))
      if (verdict.kind !== "healthy")
        troubles.set(`${id} ${life}`, `node ${id} says: ${reasonsOf(verdict)[0]}`)
    }
    return troubles
  }

  /** Only the first one is kept, because the others follow from it. */
  #violated(what: string): void {
    if (this.violations.length === 0) this.violations.push(`t=${this.#world.now.toFixed(0)} A23: ${what}`)
  }
}

function wakesSomebody({ action, incidents }: Notification): boolean {
  return action !== "resolve" && incidents.some(({ severity }) => severity !== "info")
}
