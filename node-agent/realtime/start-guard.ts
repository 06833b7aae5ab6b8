/**
 * Detects whether this machine may be a copy of the node (SPEC CP1, CP2), and notifies the core once that is
 * ruled out: a ring address has appeared, or an operator has moved the node to this machine.
 */

import { readFileSync, readlinkSync, writeFileSync } from "node:fs"
import { join } from "node:path"
import type { ClusterConfig } from "../../protocol/configuration/cluster.ts"
import { attempt } from "../../protocol/result.ts"
import type { NodeId } from "../../protocol/units.ts"
import type { CommandResult, LogFields, LogLevel } from "../core/step/effects.ts"
import type { StartHold } from "../core/step/start-hold.ts"
import { ownershipOf, storeMachine } from "../host/files/machine.ts"
import { bootId, type MachineIdentity, readMachineIdentity } from "../host/kernel/machine-identity.ts"

export interface StartGuardOptions {
  readonly stateDirectory: string
  readonly runtimeDirectory: string
  /** The machine must have one of these addresses. Empty if the node needs none. */
  readonly ringAddresses: readonly string[]
  readonly hasAddress: (host: string) => boolean
  readonly changed: (hold: StartHold | undefined) => void
  readonly log: (level: LogLevel, event: string, fields: LogFields) => void
}

/** This file in the runtime directory records the boot during which the machine had a ring address. */
const addressSeenFileName = "ring-address-seen"

export class StartGuard {
  readonly #options: StartGuardOptions
  /** How the stored machine differs from this one. */
  #difference: string | undefined
  #hold: StartHold | undefined

  constructor(options: StartGuardOptions) {
    this.#options = options
    const ownership = ownershipOf(options.stateDirectory, readMachineIdentity())
    if (ownership.kind === "other") this.#difference = ownership.detail
    else if (ownership.identity !== undefined) this.#store(ownership.identity)
    this.#hold = this.#reason()
  }

  get hold(): StartHold | undefined {
    return this.#hold
  }

  /** Call about once a second. Does nothing once the node has started. */
  check(): void {
    if (this.#hold === undefined) return
    const hold = this.#reason()
    if (hold?.kind === this.#hold.kind) return
    this.#hold = hold
    this.#options.changed(hold)
  }

  /** The write blocks, which delays nothing, because a held node has no lease. */
  adopt(): CommandResult {
    const problem = this.#store(readMachineIdentity())
    if (problem !== undefined) return { kind: "refused", reason: "not-written", message: problem }
    this.#difference = undefined
    return { kind: "done", message: "the node now belongs to this machine" }
  }

  /** A full disk does not prevent the start. The next start tries again. */
  #store(identity: MachineIdentity): string | undefined {
    const reason = attempt(() => storeMachine(this.#options.stateDirectory, identity))
    if (reason !== undefined) this.#options.log("warn", "machine-not-stored", { reason })
    return reason
  }

  #reason(): StartHold | undefined {
    if (this.#difference !== undefined) return { kind: "other-machine", detail: this.#difference }
    const { ringAddresses: addresses } = this.#options
    if (addresses.length === 0 || this.#hadAddress()) return undefined
    return { kind: "no-ring-address", detail: addresses.join(", ") }
  }

  /**
   * An address that the machine had earlier in this boot is enough. With a direct cable, a network manager
   * removes the survivor's address when its peer dies, and the survivor's agent may restart after that.
   */
  #hadAddress(): boolean {
    const { ringAddresses: addresses, hasAddress, runtimeDirectory } = this.#options
    const path = join(runtimeDirectory, addressSeenFileName)
    const isThere = addresses.some(hasAddress)
    try {
      // Containers share their host's boot id.
      const boot = `${bootId()} ${readlinkSync("/proc/self/ns/net")}\n`
      if (isThere) writeFileSync(path, boot, { mode: 0o600 })
      return isThere || readFileSync(path, "utf8") === boot
    } catch {
      // No address has been seen yet, or the directory is full. Go by the current addresses alone.
      return isThere
    }
  }
}

/**
 * The addresses that identify a machine as this node. Behind NAT that is `wan_bind`, unless it is a wildcard.
 * The only node of a site does not use its links, so it needs an address only if it listens for other sites
 * on a specific one.
 */
export function ringAddresses({ nodes }: ClusterConfig, self: NodeId): readonly string[] {
  const node = nodes.find(({ id }) => id === self)
  if (node === undefined) return []
  const wan = (node.wanBind ?? node.wan)?.host
  const particular = wan === undefined || /^[0.:]+$/.test(wan) ? [] : [wan]
  const hasNeighbours = nodes.some(({ id, site }) => id !== self && site === node.site)
  if (!hasNeighbours && (particular.length === 0 || nodes.length === 1)) return []
  return [...new Set([...node.links.map(({ host }) => host), ...particular])]
}
