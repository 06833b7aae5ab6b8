/**
 * Runs the vote state machine for one node of a Corosync cluster: posts to the witness, runs the timer and
 * announces the vote. `vote/` decides, and this class only executes its effects.
 */
import { attempt } from "../../../protocol/result.ts"
import { elapsed, incarnation, type Millis, nodeId } from "../../../protocol/units.ts"
import type { Log } from "../../control/log-writer.ts"
import type { ControlEvent } from "../../control/messages.ts"
import { WitnessClient } from "../../control/witness/witness-client.ts"
import type { RightsClock } from "../../host/kernel/clock.ts"
import type { CorosyncRing } from "../protocol/options.ts"
import type { Device } from "../session/session.ts"
import type { Post } from "../vote/posts.ts"
import { nextDeadline, startVote, step, type VoteEvent, type VoteState } from "../vote/vote.ts"
import { readAgreement, storeAgreement } from "./agreement.ts"
import { CertificateAlert } from "./certificate-alert.ts"
import type { CorosyncConfiguration } from "./corosync-conf.ts"
import { effectiveSettings, effectiveUnheard, type Sources } from "./effective-settings.ts"
import { type Enrolment, nodeKeyOf } from "./enrolment.ts"
import { raiseIncarnation } from "./incarnation.ts"
import { machineId } from "./machine-id.ts"
import { nameAtWitness, registrationFor, rho, site } from "./registration.ts"

export interface VoterOptions {
  readonly enrolment: Enrolment
  readonly node: number
  /** How long Corosync may count a vote after this service or corosync-qdevice has stopped. */
  readonly unheard: Millis
  readonly stateDirectory: string
  readonly authorityFile: string | undefined
  readonly clock: RightsClock
  readonly log: Log
  /** The cluster's current corosync.conf; undefined if this service has none. */
  readonly corosync: () => CorosyncConfiguration | undefined
  /** Something changed that may affect the status. */
  readonly changed: () => void
  /** Must reach Corosync immediately. */
  readonly answer: (ring: CorosyncRing, vote: "ack" | "nack") => void
}

/** In milliseconds. Timers use a clock that time daemons adjust, so no timer is long (SPEC Q6). */
const timerMin = 1
const timerMax = 1_000

/**
 * In seconds: an hour, a day, a month, a year, and more. An incarnation is a timestamp, and the clock may
 * have been that far ahead at an earlier start (SPEC QD15).
 */
const leaps = [3_600, 86_400, 2_700_000, 32_000_000, 1_000_000_000, 300_000_000_000]

export class Voter {
  readonly #options: VoterOptions
  readonly #client: WitnessClient
  #state: VoteState
  #timer: NodeJS.Timeout | undefined
  #isClosed = false
  /** How many of `leaps` this start has taken. */
  #leaps = 0
  #isPathBroken = false
  readonly #certificate = new CertificateAlert()

  /** Throws if the new incarnation cannot be stored. */
  constructor(options: VoterOptions) {
    const { enrolment, node, unheard, stateDirectory, authorityFile, clock, log } = options
    this.#options = options
    this.#client = new WitnessClient({
      config: {
        name: enrolment.cluster,
        witness: { url: enrolment.url, publicKey: enrolment.public_key },
        sites: [],
      },
      self: { site },
      key: nodeKeyOf(enrolment, node),
      authorityFile,
      stateDirectory,
      emit: (event) => this.#hear(event),
      log,
    })
    this.#state = startVote(
      {
        cluster: enrolment.cluster,
        site,
        node: nodeId(node),
        incarnation: incarnation(raiseIncarnation(stateDirectory, enrolment.cluster, node)),
        machine: machineId(options),
        witness: enrolment.witness,
        ...readAgreement(options),
        rho,
        unheard,
      },
      clock.now(),
    )
    this.#handle({ kind: "deadline-reached" })
    this.#client.watch()
  }

  get state(): VoteState {
    return this.#state
  }

  get certificateWarning(): string | undefined {
    return this.#certificate.warning
  }

  /** Also called when the settings may have changed. */
  reported(device: Device, sources: Sources): void {
    const { members } = device
    if (members === undefined) return
    const unheard = effectiveUnheard(sources)
    if (unheard !== this.#state.options.unheard) this.#handle({ kind: "timeout-read", unheard })
    const settings = effectiveSettings(sources, this.#options.enrolment.witness)
    this.#handle({ kind: "partition-reported", partition: { ...device, members, ...settings } })
  }

  quorate(quorate: boolean): void {
    this.#handle({ kind: "quorum-reported", quorate })
  }

  /** A command has found that the witness does not answer. */
  postNow(): void {
    this.#handle({ kind: "path-changed" })
  }

  lost(): void {
    this.#handle({ kind: "device-lost" })
  }

  close(): void {
    this.#isClosed = true
    clearTimeout(this.#timer)
    this.#client.close()
  }

  #hear(event: ControlEvent): void {
    if (event.kind === "uplink-checked") return this.#notePath(event.problem !== undefined)
    if (event.kind === "certificate-checked") return this.#noteCertificate(event.warning)
    if (event.kind === "witness-replied") this.#certificate.answered(event.post, event.reply)
    if (event.kind !== "witness-replied" && event.kind !== "witness-failed") return
    const isNewest = event.post === this.#state.outstanding?.post
    this.#handle(event)
    if (isNewest && event.kind === "witness-failed" && event.reason === "refused:counter-not-rising")
      this.#leap()
  }

  /** The next post that is due anyway takes the event along. */
  #noteCertificate(warning: string | undefined): void {
    const { node, corosync, changed } = this.#options
    const name = nameAtWitness(corosync()?.nodes.find(({ id }) => id === node)?.name) ?? String(node)
    this.#certificate.checked(warning, { node, name, incarnation: this.#state.options.incarnation })
    changed()
  }

  /** Only a change leads to a post, because a path can work while every post is refused. */
  #notePath(isBroken: boolean): void {
    const isChanged = isBroken !== this.#isPathBroken
    this.#isPathBroken = isBroken
    const isKnown = isBroken === (this.#state.trouble !== undefined)
    if (isChanged && !isKnown) this.#handle({ kind: "path-changed" })
  }

  /**
   * A process raises its incarnation only if the witness has never answered it. Otherwise two copies of a
   * node would overtake each other forever, and both would renew the lease.
   */
  #leap(): void {
    const { enrolment, node, stateDirectory, log } = this.#options
    const leap = leaps[this.#leaps]
    if (this.#isClosed || leap === undefined || this.#state.answeredAt !== undefined) return
    this.#leaps += 1
    this.#storing(() => {
      const raised = incarnation(raiseIncarnation(stateDirectory, enrolment.cluster, node, leap))
      log("warn", "incarnation-raised", { incarnation: raised })
      this.#handle({ kind: "incarnation-raised", incarnation: raised })
    })
  }

  #storing(store: () => void): void {
    const reason = attempt(store)
    if (reason !== undefined) this.#options.log("error", "state-not-stored", { reason })
  }

  #post({ post, summary, proposal, timeout }: Post): void {
    const { enrolment, corosync, clock } = this.#options
    const registration = proposal && registrationFor(enrolment, proposal, corosync()?.nodes)
    const events = this.#certificate.eventsFor(post)
    const effect = { post, summary: { ...summary, events, registration }, timeout: clock.handedOver(timeout) }
    void this.#client.post({ kind: "post-summary", ...effect })
  }

  #handle(event: VoteEvent): void {
    if (this.#isClosed) return
    const { clock, log, answer } = this.#options
    const before = this.#state
    const { state, effects } = step(before, event, clock.now())
    this.#state = state
    if (state.trouble !== before.trouble) {
      const isWell = state.trouble === undefined
      log(isWell ? "info" : "warn", isWell ? "witness-answers" : "witness-failed", {
        reason: state.trouble,
      })
    }
    for (const effect of effects) {
      if (effect.kind === "answer") answer(effect.ring, effect.vote)
      else this.#post(effect)
    }
    if (state.agreed !== before.agreed || state.configuration.version !== before.configuration.version)
      this.#storing(() => storeAgreement(this.#options, state))
    if (event.kind !== "deadline-reached" || state.decision !== before.decision) this.#options.changed()
    this.#arm()
  }

  #arm(): void {
    clearTimeout(this.#timer)
    const deadline = nextDeadline(this.#state)
    if (deadline === undefined) return
    const { clock } = this.#options
    const wait = clock.timerFor(elapsed(clock.now(), deadline))
    const timer = Math.min(Math.max(Math.ceil(wait), timerMin), timerMax)
    this.#timer = setTimeout(() => {
      clock.compare()
      this.#handle({ kind: "deadline-reached" })
    }, timer)
  }
}
