/**
 * Copies of machines (SPEC CP): a second agent starts from the disk of a node, in a network where it reaches
 * the witness and no peer. A copy must never act, and one that is held must not even send.
 */
import { nextDeadline, step } from "../../../node-agent/core/node.ts"
import { openReply, sealSummary } from "../../../node-agent/core/quorum/envelopes.ts"
import { hasQuorum } from "../../../node-agent/core/quorum/rights.ts"
import type { NodeEffect } from "../../../node-agent/core/step/effects.ts"
import type { NodeEvent } from "../../../node-agent/core/step/events.ts"
import type { StartHold } from "../../../node-agent/core/step/start-hold.ts"
import type { Environment } from "../../../node-agent/simulation/environment.ts"
import { foundServices, type Host, localTime, trueTime } from "../../../node-agent/simulation/machine.ts"
import type { startProcess } from "../../../node-agent/simulation/process.ts"
import { simulatedEnvelopeKeys } from "../../../node-agent/status/preview/stand-in-cipher.ts"
import type { WorldWitness } from "./witness.ts"

/** How its own agent can detect the copy. `identical`: it cannot, because address and firmware id are kept. */
export type Likeness = StartHold["kind"] | "identical"

export interface CopyOptions {
  /** The disk of an earlier time. Default: the current one. */
  readonly disk?: Host["disk"]
  /** A post is lost unless this holds. Default: none is lost. */
  readonly reaches?: () => boolean
}

interface Parts {
  readonly around: Environment
  readonly witness: WorldWitness
  readonly start: (host: Host, hold: StartHold | undefined) => ReturnType<typeof startProcess>
  readonly violated: (rule: string, what: string) => void
}

interface Copy extends Pick<CopyOptions, "reaches"> {
  readonly host: Host
  readonly likeness: Likeness
}

const acts: readonly NodeEffect["kind"][] = ["start-service", "fence-node"]
const speaks: readonly NodeEffect["kind"][] = [...acts, "send", "post-summary", "replicate", "keep-clone"]

export class WorldCopies {
  readonly #parts: Parts
  #running: readonly Copy[] = []

  constructor(parts: Parts) {
    this.#parts = parts
  }

  start(original: Host, likeness: Likeness, { disk = original.disk, reaches }: CopyOptions = {}): Host {
    const own = { running: new Map(), leases: new Map(), suspendedAt: undefined }
    const host: Host = { ...original, ...own, disk, wakeAt: Number.POSITIVE_INFINITY }
    const hold = likeness === "identical" ? undefined : { kind: likeness, detail: "a copy" }
    const process = this.#parts.start(host, hold)
    host.node = process?.node
    const copy = { host, likeness, ...(reaches && { reaches }) }
    this.#running = [...this.#running, copy]
    this.#carryOut(copy, process?.effects ?? [])
    this.#later(copy, 20, { kind: "control-connected", found: foundServices(host) })
    return host
  }

  /** All copies are switched off. */
  end(): void {
    for (const { host } of this.#running) host.node = undefined
    this.#running = []
  }

  #later(copy: Copy, delay: number, event: NodeEvent): void {
    this.#parts.around.at(delay, () => this.#tell(copy, event))
  }

  #tell(copy: Copy, event: NodeEvent): void {
    const { host } = copy
    if (host.node === undefined) return
    const now = localTime(host, this.#parts.around.now())
    this.#carryOut(copy, step(host.node, event, now))
    if (hasQuorum(host.node, now)) this.#parts.violated("CP3", `a copy of node ${host.id} has quorum`)
  }

  #carryOut(copy: Copy, effects: readonly NodeEffect[]): void {
    const { host, likeness, reaches = () => true } = copy
    const { witness, violated } = this.#parts
    for (const effect of effects) {
      if ((likeness === "identical" ? acts : speaks).includes(effect.kind))
        violated("CP1", `a copy of node ${host.id} (${likeness}) orders ${effect.kind}`)
      if (effect.kind === "persist") this.#later(copy, 5, { kind: "persisted", write: effect.write })
      if (effect.kind === "post-summary" && witness.up && reaches()) this.#post(copy, effect)
    }
    this.#setTimer(copy)
  }

  #post(copy: Copy, { post, summary }: NodeEffect & { readonly kind: "post-summary" }): void {
    const { node, ringKeysInUse } = copy.host
    if (node === undefined) return
    const keys = simulatedEnvelopeKeys(ringKeysInUse)
    this.#parts.witness.receive(sealSummary(node, keys, summary), (reply) =>
      this.#later(copy, 50, { kind: "witness-replied", post, reply: openReply(node, keys, reply) }),
    )
  }

  /** A timer that was replaced by an earlier one does nothing. */
  #setTimer(copy: Copy): void {
    const { host } = copy
    const { around } = this.#parts
    const due = host.node && nextDeadline(host.node)
    const at =
      due === undefined ? Number.POSITIVE_INFINITY : Math.max(trueTime(host, due), around.now()) + 0.2
    if (at >= host.wakeAt) return
    host.wakeAt = at
    around.at(at - around.now(), () => {
      if (host.wakeAt !== at) return
      host.wakeAt = Number.POSITIVE_INFINITY
      this.#tell(copy, { kind: "deadline-reached" })
    })
  }
}
