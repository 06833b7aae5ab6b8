/**
 * One node of a Corosync cluster. It outlives the connections of its corosync-qdevice, so a vote granted by
 * the witness survives a reconnect.
 */
import { reasonOf } from "../../../protocol/result.ts"
import type { Log } from "../../control/log-writer.ts"
import type { CorosyncRing } from "../protocol/options.ts"
import type { Device } from "../session/session.ts"
import type { ClosedReason, Connection } from "./connection.ts"
import { effectiveUnheard, hasWaitForAll, type Sources } from "./effective-settings.ts"
import type { LocalNodeView } from "./report.ts"
import type { LoadedConfiguration } from "./running-corosync.ts"
import { Voter, type VoterOptions } from "./voter.ts"
import { hasMark, storeMark } from "./wait-for-all-mark.ts"

export interface LocalNodeOptions extends Omit<VoterOptions, "unheard" | "answer"> {
  readonly loaded: () => LoadedConfiguration | undefined
}

export class LocalNode {
  readonly #options: LocalNodeOptions
  readonly #log: Log
  #voter: Voter | undefined
  #connection: Connection | undefined
  #deviceWaitsForAll: boolean
  /** Why the last connection was closed, if the state directory was the cause. */
  #storeFailure: string | undefined

  constructor(options: LocalNodeOptions) {
    const { enrolment, node, log } = options
    const fields = { cluster: enrolment.corosync_cluster, node }
    this.#log = (level, event, more) => log(level, event, { ...fields, ...more })
    this.#options = { ...options, log: this.#log }
    this.#deviceWaitsForAll = hasMark(options)
  }

  connected(connection: Connection, device: Device): void {
    const previous = this.#connection
    this.#connection = connection
    // A node has one corosync-qdevice. An older connection is left over from one that was killed.
    previous?.close("replaced")
    if (previous !== undefined) this.#voter?.lost()
    this.#storing(() => {
      this.#prepareVoter(device)
      this.#noteWaitForAll(device, this.#deviceWaitsForAll && !device.isFirstConnection)
      this.#storeFailure = undefined
      this.#log("info", "device-connected", { algorithm: device.algorithm })
    })
    this.#options.changed()
  }

  reported(device: Device): void {
    this.#storing(() => this.#noteWaitForAll(device, this.#deviceWaitsForAll))
    if (this.#connection !== undefined) this.#voter?.reported(device, this.#sourcesOf(device))
  }

  postNow(): void {
    this.#voter?.postNow()
  }

  /** corosync.conf or the running Corosync may have changed. */
  reconsider(): void {
    const device = this.#connection?.device
    if (device !== undefined && device.configured.length > 0) this.reported(device)
  }

  quorate(isQuorate: boolean): void {
    this.#voter?.quorate(isQuorate)
    this.#log("info", isQuorate ? "quorum-gained" : "quorum-lost", {})
    this.#options.changed()
  }

  disconnected(connection: Connection, reason: ClosedReason): void {
    if (this.#connection !== connection) return
    this.#connection = undefined
    this.#voter?.lost()
    this.#log("warn", "device-lost", { reason })
    this.#options.changed()
  }

  close(): void {
    this.#voter?.close()
  }

  get view(): LocalNodeView {
    const { enrolment, node } = this.#options
    const device = this.#connection?.device
    const storeFailure = this.#storeFailure
    const sources = device && this.#sourcesOf(device)
    const { state, certificateWarning } = this.#voter ?? {}
    return { enrolment, node, port: this.#connection?.port, state, sources, storeFailure, certificateWarning }
  }

  #sourcesOf(device: Device): Sources {
    const { corosync, loaded } = this.#options
    return { file: corosync(), loaded: loaded(), device, deviceWaitsForAll: this.#deviceWaitsForAll }
  }

  /** A voter never shortens its lease, so a lower timeout needs a new one. */
  #prepareVoter(device: Device): void {
    const unheard = effectiveUnheard(this.#sourcesOf(device))
    if (this.#voter !== undefined && this.#voter.state.options.unheard <= unheard) return
    this.#voter?.close()
    this.#voter = undefined
    this.#voter = new Voter({ ...this.#options, unheard, answer: (ring, vote) => this.#answer(ring, vote) })
  }

  #noteWaitForAll(device: Device, wasSeen: boolean): void {
    const isSeen = device.algorithm === "lms" && (wasSeen || hasWaitForAll(this.#sourcesOf(device)))
    if (isSeen !== this.#deviceWaitsForAll) storeMark(this.#options, isSeen)
    this.#deviceWaitsForAll = isSeen
  }

  /** A node that cannot store its state gets no vote. corosync-qdevice connects again within seconds. */
  #storing(act: () => void): void {
    try {
      act()
    } catch (cause) {
      this.#storeFailure = `${this.#options.stateDirectory}: ${reasonOf(cause)}`
      this.#log("error", "state-not-stored", { reason: reasonOf(cause) })
      this.#connection?.close("state-not-stored")
    }
  }

  #answer(ring: CorosyncRing, vote: "ack" | "nack"): void {
    this.#connection?.decided(ring, vote)
    const name = `${ring.node}.${ring.sequence.toString(16)}`
    this.#log("info", vote === "ack" ? "vote-given" : "vote-withheld", { ring: name })
    this.#options.changed()
  }
}
