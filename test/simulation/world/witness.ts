/**
 * The simulated witness with its faults: restarts that lose waiting posts, an object that was moved, rolled back
 * or replaced, an outdated twin that still answers, and a clock that steps, on which nothing may depend.
 */

import { draw, type Random } from "../../../node-agent/core/step/random.ts"
import {
  asRegistered,
  emptyState,
  objectWith,
  SimulatedWitness,
  type StoredObject,
  type StoredState,
  type Waiting,
} from "../../../node-agent/simulation/witness.ts"
import { assert } from "../../../protocol/assert.ts"
import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { millis } from "../../../protocol/units.ts"
import { sealedLists } from "../../../protocol/witness/envelope.ts"
import type { LeaseName, LeaseTag, RefusalReason } from "../../../protocol/witness/lease.ts"
import type { Reply, Summary } from "../../../protocol/witness/summaries.ts"
import {
  documentAge,
  isNoted,
  isRolledBack,
  submissionOf,
} from "../../../worker/portable/arbiter/admission.ts"
import { arbitrate } from "../../../worker/portable/arbiter/arbiter.ts"
import { arbiterRules, type WitnessConfiguration } from "../../../worker/portable/arbiter/configuration.ts"
import {
  type CopyWatch,
  copiedNodes,
  noCopies,
  quietTime,
  screen,
} from "../../../worker/portable/arbiter/copies.ts"
import { timedForce } from "../../../worker/portable/arbiter/force-age.ts"
import { configurationInReply, registered } from "../../../worker/portable/arbiter/registration.ts"
import {
  advanceRestore,
  heldKeepalive,
  newRestore,
  type Restore,
} from "../../../worker/portable/arbiter/restore.ts"
import { withList } from "../../../worker/portable/arbiter/sealed-lists.ts"
import { type ArbiterState, leaseSummaries } from "../../../worker/portable/arbiter/state.ts"

export class WorldWitness extends SimulatedWitness {
  shedding: Reply["shedding"]
  /** Offset of the object's own clock, because the object moves between machines. */
  clockOffset = 0
  /**
   * An outdated instance that does not know it was replaced. Its state is frozen, and some of the
   * posts goes to it.
   */
  twin: { readonly state: ArbiterState; readonly share: number } | undefined
  /**
   * State of duplicate-node detection (SPEC CP3). `undefined` disables it, so that a node which starts alone
   * is not delayed.
   */
  copies: CopyWatch | undefined
  /** By site: the members in the last valid post of a view, and when it arrived. */
  readonly lastViews = new Map<string, { readonly members: readonly number[]; readonly at: number }>()
  /** Number of grants and renewals. */
  granted = 0
  /** The cluster has moved on from these objects, which no longer serve it (SPEC W18). */
  readonly #sealed = new Set<StoredObject>()
  /** The initial state of the next object, while the cluster moves. */
  #handover: ArbiterState | undefined
  /** By site: the object that the Worker near the site has cached, until that object rejects the cluster. */
  readonly #asked = new Map<string, StoredObject>()
  /**
   * The highest tags that this object reported; for tickets also those of the objects that it replaced.
   */
  readonly #highestTags = new Map<string, LeaseTag>()
  /** State was lost, and no operator has accepted that yet. */
  #hasLost = false
  #objects = 0
  #restore: Restore | undefined
  /** Every configuration that was ever registered, by version. */
  readonly #configurations = new Map<number, WitnessConfiguration>()

  constructor(config: ClusterConfig, schedule: (delay: number, run: () => void) => void, now: () => number) {
    super(config, schedule, now)
    this.#configurations.set(config.version, this.registration)
  }

  get state(): StoredState {
    return this.current.state
  }

  set state(state: StoredState) {
    this.current.state = state
  }

  /** `quorumbeat witness register`, by an operator, who first repeats a move that was interrupted. */
  register(config: ClusterConfig): void {
    this.endMove()
    this.state = { ...this.state, rules: arbiterRules(this.#noted(config)) }
  }

  #noted(config: ClusterConfig): WitnessConfiguration {
    const noted = asRegistered(config)
    this.#configurations.set(config.version, noted)
    return noted
  }

  lookForCopies(): void {
    this.copies ??= noCopies
  }

  /** Reading of the object's own clock. No decision may use it. */
  clock(): number {
    return this.now() + this.clockOffset
  }

  /**
   * `quorumbeat witness move`, until it is interrupted: the object is sealed, and no other one answers yet.
   */
  beginMove(): void {
    if (this.#handover !== undefined) return
    this.restart()
    this.#handover = this.state
    this.#sealed.add(this.current)
  }

  /** Completes that command, or repeats it. */
  endMove(): void {
    if (this.#handover === undefined) return
    this.current = objectWith(this.#handover)
    this.#handover = undefined
  }

  /** The Worker near a site restarts and looks up where the object is. */
  restartWorker(site: string): void {
    this.#asked.delete(site)
  }

  /** `undefined` while the cluster moves. */
  #objectFor(site: string): StoredObject | undefined {
    const asked = this.#asked.get(site) ?? this.current
    const object = this.#sealed.has(asked) ? this.current : asked
    this.#asked.set(site, object)
    return this.#sealed.has(object) ? undefined : object
  }

  /** A restart keeps what was stored. Posts that waited for rivals are never answered. */
  restart(): void {
    this.current.waiting = []
  }

  /** Restores a backup: the same object, rolled back to `state`. */
  rollBack(state: ArbiterState): void {
    this.restart()
    this.state = state
    this.#hasLost = true
    this.forgot()
  }

  /** Restores a witness that notices it (SPEC W23). Unlike after `rollBack`, no claim is dropped. */
  restore(state: ArbiterState): void {
    this.restart()
    this.#restore = newRestore(String(this.now()))
    this.state = { ...state, isHeld: true }
    this.forgot()
  }

  /**
   * Every lease that was lost has expired, and an operator knows of the loss. From here on the object
   * is trusted.
   */
  accept(): void {
    this.#highestTags.clear()
    this.#hasLost = false
    this.state = { ...this.state, rules: arbiterRules(this.#newest()) }
  }

  /**
   * The object was deleted and recreated from the newest file: a new incarnation without leases.
   */
  replace(): void {
    this.restart()
    this.#objects += 1
    this.state = emptyState(this.#newest(), this.#objects)
    this.#hasLost = true
    this.forgot()
  }

  /** Called when stored state was lost. */
  forgot: () => void = () => undefined

  /** `random` decides which instance gets the post while there are two. */
  override receive(summary: Summary, answer: (reply: Reply) => void, random?: Random): void {
    if (this.#isBeyondDetection(summary)) return
    const { twin } = this
    if (twin !== undefined && random !== undefined && draw(random) < twin.share)
      return this.#askTwin(twin.state, { summary, answer })
    const object = this.#objectFor(summary.site)
    if (object !== undefined) this.submit(object, { summary, answer })
  }

  /**
   * A rollback is undetectable if the claimant never knew the lost state, and a recreated object is if the
   * site never contacted the earlier one. SPEC W6 does not promise to detect those cases, so such a claim is
   * dropped.
   */
  #isBeyondDetection({ challenge, highest, claims, configuration }: Summary): boolean {
    if (!this.#hasLost) return false
    // A registration was lost. A site that never heard of that configuration uses an older one.
    if (configuration.version < this.#newest().version && this.state.rules.version < this.#newest().version)
      return true
    // A claim that names another object gets no grant. Its sender learns from the answer that this is
    // another object.
    const knows = challenge !== this.state.witness || highest.some((seen) => isRolledBack(this.state, seen))
    return !knows && claims.some(({ name }) => this.#hasForgotten(name))
  }

  #hasForgotten(name: LeaseName): boolean {
    const highest = this.#highestTags.get(this.#tagKey(name))
    return highest !== undefined && isRolledBack(this.state, { name, ...highest })
  }

  /**
   * Within a site, each view that is quorate without the witness knows its predecessor (V6). Any other view
   * distrusts a new object.
   */
  #tagKey(name: LeaseName): string {
    return name.startsWith("voice:") ? `${this.state.witness} ${name}` : name
  }

  #configuration({ rules }: ArbiterState): WitnessConfiguration {
    const configuration = this.#configurations.get(rules.version)
    assert(configuration !== undefined, "what rules was registered")
    return configuration
  }

  /** Registers the views' configuration changes before any claim is decided. */
  #register(object: StoredObject, { summary }: Waiting): void {
    const { state } = object
    const isOlder = documentAge(state, submissionOf(summary).id) === "older"
    if (summary.challenge !== state.witness || isOlder) return
    const next = registered(this.#configuration(state), state.leases, summary)
    if (next === undefined) return
    this.#configurations.set(next.version, next)
    object.state = { ...state, rules: arbiterRules(next) }
  }

  #newest(): WitnessConfiguration {
    const newest = this.#configurations.get(Math.max(...this.#configurations.keys()))
    assert(newest !== undefined, "the first one is registered")
    return newest
  }

  protected override decide(object: StoredObject, waiting: readonly Waiting[]): void {
    const submissions = waiting.map((each) => {
      const barred = this.#screen(object, each.summary)
      if (barred === undefined) this.#register(object, each)
      return { ...submissionOf(each.summary), barred }
    })
    const arbitration = arbitrate(object.state, submissions)
    const { answers, inadmissible } = arbitration
    const summaries = waiting.map(({ summary }) => summary)
    const [marks, orders] = sealedLists.map((name) =>
      withList(object.state[name], summaries, arbitration, this.clock(), name),
    )
    const force = timedForce(object.state, arbitration.state.forced, this.now())
    const state = { ...arbitration.state, ...force, ...(marks && { marks }), ...(orders && { orders }) }
    this.#restore = advanceRestore(this.#restore, arbitration, summaries, this.clock())
    object.state = state.isHeld && this.#restore?.hold === undefined ? { ...state, isHeld: false } : state
    for (const lease of leaseSummaries(state)) {
      if (!this.#hasForgotten(lease.name)) this.#highestTags.set(this.#tagKey(lease.name), lease)
    }
    for (const [index, { summary, answer }] of waiting.entries()) {
      const mine = answers[index] ?? []
      this.granted += mine.filter(({ kind }) => kind === "granted" || kind === "renewed").length
      if (summary.view !== undefined && isNoted(inadmissible[index]))
        this.lastViews.set(summary.site, { members: summary.view.members, at: this.now() })
      const barred = inadmissible[index] === "node-runs-elsewhere" ? ({ barred: true } as const) : {}
      answer({ ...this.replyTo(summary, state, mine), ...barred })
    }
  }

  #screen(object: StoredObject, summary: Summary): RefusalReason | undefined {
    if (this.copies === undefined) return undefined
    const now = this.clock()
    const at = { now, deadMan: 3 * this.quiet, siteHeardAt: now }
    const { state, watch, barred } = screen(object.state, this.copies, summary, at)
    object.state = state
    this.copies = watch
    return barred
  }

  protected override replyTo(summary: Summary, state: StoredState, answers: Reply["answers"]): Reply {
    return {
      ...super.replyTo(summary, state, answers),
      quiet: millis(quietTime(this.copies ?? noCopies, summary.site, this.clock(), this.quiet)),
      ...(this.copies && { copies: copiedNodes(this.copies) }),
      ...(this.#restore?.hold && { restored: this.#restore.id, quiet: heldKeepalive }),

      ...(this.shedding && { shedding: this.shedding }),
      configuration: configurationInReply(this.#configuration(state), summary),
    }
  }

  /**
   * Writes of the outdated instance fail and are never answered. A refusal is assumed to be harmless
   * (SPEC W2).
   */
  #askTwin(stale: ArbiterState, { summary, answer }: Waiting): void {
    const { answers } = arbitrate(stale, [submissionOf(summary)])
    const mine = answers[0] ?? []
    if (mine.every(({ kind }) => kind === "refused")) answer(this.replyTo(summary, stale, mine))
  }
}
