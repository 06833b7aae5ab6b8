/**
 * One node of a Corosync cluster. It outlives the connections of its corosync-qdevice, so a vote granted by
 * the witness survives a reconnect.
 */
import type { Log } from "../../host/control/log-writer.ts"
import type { CorosyncRing } from "../protocol/options.ts"
import type { Device } from "../session/session.ts"
import type { ClosedReason, Connection } from "./connection.ts"
import type { LocalNodeView } from "./report.ts"
import { Voter, type VoterOptions } from "./voter.ts"

export type LocalNodeOptions = Omit<VoterOptions, "heartbeat" | "answer">

export class LocalNode {
  readonly #options: LocalNodeOptions
  readonly #log: Log
  #voter: Voter | undefined
  #connection: Connection | undefined

  constructor(options: LocalNodeOptions) {
    const { enrolment, node, log } = options
    const fields = { cluster: enrolment.corosync_cluster, node }
    this.#log = (level, event, more) => log(level, event, { ...fields, ...more })
    this.#options = { ...options, log: this.#log }
  }

  /** Throws if the new incarnation cannot be stored. */
  connected(connection: Connection, { heartbeat, algorithm }: Device): void {
    const previous = this.#connection
    this.#connection = connection
    // A node has one corosync-qdevice. An older connection is left over from one that was killed.
    previous?.close("replaced")
    if (previous !== undefined) this.#voter?.lost()
    if (this.#voter?.heartbeat !== heartbeat) {
      this.#voter?.close()
      const answer = (ring: CorosyncRing, vote: "ack" | "nack"): void => this.#answer(ring, vote)
      this.#voter = new Voter({ ...this.#options, heartbeat, answer })
    }
    this.#log("info", "device-connected", { algorithm })
    this.#options.changed()
  }

  reported(device: Device): void {
    this.#voter?.reported(device)
  }

  /** corosync.conf has changed. */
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
    return { enrolment, node, port: this.#connection?.port, state: this.#voter?.state }
  }

  #answer(ring: CorosyncRing, vote: "ack" | "nack"): void {
    this.#connection?.decided(ring, vote)
    const name = `${ring.node}.${ring.sequence.toString(16)}`
    this.#log("info", vote === "ack" ? "vote-given" : "vote-withheld", { ring: name })
    this.#options.changed()
  }
}
