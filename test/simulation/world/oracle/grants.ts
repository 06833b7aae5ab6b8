/**
 * No deadline reaches beyond its proof: a grant of the witness is measured from the first transmission of its
 * claim (W2), and a site's vote is bound at one of its nodes at least as long as another site relies on
 * it (M3). All instants are true time.
 */

import type { NodeState } from "../../../../node-agent/core/state.ts"
import { type Host, trueTime } from "../../../../node-agent/simulation/machine.ts"
import type { Instant } from "../../../../protocol/units.ts"
import type { LeaseAnswer } from "../../../../protocol/witness/lease.ts"
import type { Violated } from "./oracle.ts"

/** Documents that an answer may still name. */
const postedMax = 2000

type Granted = LeaseAnswer & { readonly kind: "granted" | "renewed" | "repeated" }

/** A site's vote that a node relies on until `until`. */
interface Counted {
  readonly voter: string
  readonly ticket: string
  readonly epoch: number
  readonly until: number
}

export class Grants {
  readonly #hosts: ReadonlyMap<number, Host>
  readonly #violated: Violated
  /** By `node.life.counter`: when a document was first sent. */
  readonly #posted = new Map<string, number>()
  /** By `voter|ticket|site`, and epoch: until when some node of the voter holds its vote bound. */
  readonly #boundUntil = new Map<string, Map<number, number>>()
  /** By `lease|site`: until when a node of the site may rely on it. */
  readonly #provenUntil = new Map<string, number>()

  constructor(hosts: ReadonlyMap<number, Host>, violated: Violated) {
    this.#hosts = hosts
    this.#violated = violated
  }

  /** A document was sent for the first time. */
  posted(host: Host, counter: number, now: number): void {
    this.#posted.set(`${host.id}.${host.life}.${counter}`, now)
    const [oldest] = this.#posted.keys()
    if (this.#posted.size > postedMax && oldest !== undefined) this.#posted.delete(oldest)
  }

  /**
   * A grant reached the node that claimed it. Until then this node, and those it informs, may rely on
   * the lease.
   */
  granted(host: Host, { name, claim, ttl }: Granted): void {
    const posted = this.#posted.get(`${host.id}.${host.life}.${claim.counter}`)
    if (claim.node !== host.id || posted === undefined) return
    const until = posted + ttl / (1 - host.config.timings.rho)
    const key = `${name}|${host.site}`
    this.#provenUntil.set(key, Math.max(until, this.#provenUntil.get(key) ?? 0))
  }

  /** Everything that a node relies on. */
  check(host: Host, node: NodeState, voice: string, now: number): void {
    this.#checkGrant(host, voice, node.view?.voice.deadline, now)
    for (const { ticket, votes } of node.tickets.values()) {
      for (const [voter, vote] of votes) {
        const until = trueTime(host, vote.until)
        if (until <= now) continue
        if (voter === "@witness") this.#checkGrant(host, `mandate:${ticket}`, vote.until, now)
        else this.#checkBound(host, { voter, ticket, epoch: vote.epoch, until }, now)
      }
    }
  }

  #checkGrant(host: Host, name: string, deadline: Instant | undefined, now: number): void {
    const until = deadline === undefined ? 0 : trueTime(host, deadline)
    if (until <= now) return
    const proven = this.#provenUntil.get(`${name}|${host.site}`) ?? 0
    if (until > proven + 0.001)
      this.#violated(now, "W2", `${name}: node ${host.id} until ${until}, proven until ${proven}`)
  }

  /**
   * One step may deliver a release and the votes that it frees, and the answers are sent after the step
   * (SPEC M11).
   */
  #isGivenUp(site: string, ticket: string, epoch: number): boolean {
    return [...this.#hosts.values()].some(
      (host) =>
        host.site === site &&
        host.disk?.tickets.some((stored) => stored.ticket === ticket && (stored.givenUp ?? 0) >= epoch),
    )
  }

  #checkBound(host: Host, { voter, ticket, epoch, until }: Counted, now: number): void {
    // One step may deliver two votes for the same site, the second at a higher epoch. Then the first is
    // never seen here.
    let bound = 0
    for (const [at, end] of this.#boundUntil.get(`${voter}|${ticket}|${host.site}`) ?? [])
      if (at >= epoch) bound = Math.max(bound, end)
    if (until > bound + 0.001 && !this.#isGivenUp(host.site, ticket, epoch))
      this.#violated(
        now,
        "M3",
        `${ticket}: node ${host.id} counts ${voter} until ${until}, bound until ${bound}`,
      )
  }

  /** The commitments that a node's votes create. */
  noteBindings(host: Host, tickets: NodeState["tickets"]): void {
    for (const { ticket, pledge } of tickets.values()) {
      if (pledge === undefined) continue
      const key = `${host.site}|${ticket}|${pledge.site}`
      const known = this.#boundUntil.get(key) ?? new Map<number, number>()
      known.set(pledge.epoch, Math.max(trueTime(host, pledge.until), known.get(pledge.epoch) ?? 0))
      this.#boundUntil.set(key, known)
    }
  }
}
