/**
 * The ring keys on the machines of the world, and how their agents change them (SPEC KR).
 *
 * After each change an independent check verifies the purpose of the rules: whatever a node seals, each other node
 * can open. It checks the files too, because an agent that starts now uses them.
 */

import type { NodeState } from "../../../node-agent/core/state.ts"
import type { NodeEffect } from "../../../node-agent/core/step/effects.ts"
import type { RingKeyChange, RingKeyName, RingKeys } from "../../../node-agent/core/step/ring-keys.ts"
import { ringKeyId } from "../../../node-agent/core/step/ring-keys.ts"
import type { Environment } from "../../../node-agent/simulation/environment.ts"
import type { Host } from "../../../node-agent/simulation/machine.ts"
import { elapsed, type NodeId } from "../../../protocol/units.ts"

export type RingKeyEffect = Extract<NodeEffect, { kind: "change-ring-keys" | "seal-ring-key" }>

/** Time in ms of a change of the files, until it is on the disk and until the agent knows of it. */
const writing = 3
const knowing = 1

export class WorldRingKeys {
  readonly #around: Environment
  readonly #hosts: ReadonlyMap<NodeId, Host>
  readonly #violated: (rule: string, what: string) => void
  /** Nodes that an operator has left out of a rotation. They are given the keys by hand. */
  readonly #leftOut = new Set<NodeId>()
  /** New machines. Others may change the key before they know of them (SPEC KR2). */
  readonly #added = new Set<NodeId>()
  readonly #prepared = new Set<NodeId>()
  #made = 0
  /** Whether an operator copies the keys to a node that was left out, before it starts. */
  copiesKeys = true

  constructor(
    around: Environment,
    hosts: ReadonlyMap<NodeId, Host>,
    violated: (rule: string, what: string) => void,
  ) {
    this.#around = around
    this.#hosts = hosts
    this.#violated = violated
  }

  /**
   * A new machine gets the keys of another one, if possible of one that runs. So does a machine that was
   * left out for too long.
   */
  prepare(host: Host): void {
    this.#noteLeftOut()
    const isNew = !this.#hasRun(host) && this.#around.now() > 0
    this.#prepared.add(host.id)
    if (isNew) this.#added.add(host.id)
    const others = [...this.#hosts.values()].filter((each) => each !== host && this.#hasRun(each))
    const other = others.find(({ node }) => node !== undefined) ?? others[0]
    if (other === undefined) return
    const isLocked = sealing(host).some((key) => !accepting(other).includes(key))
    if (!isNew && !(this.copiesKeys && isLocked && this.#leftOut.has(host.id))) return
    host.ringKeys = other.ringKeys
    this.#leftOut.delete(host.id)
  }

  /** `life` also counts the power failure of a machine that has never started. */
  #hasRun({ id, life }: Host): boolean {
    return life > 0 && this.#prepared.has(id)
  }

  #noteLeftOut(): void {
    for (const { node } of this.#hosts.values())
      for (const id of node?.rotation.leftOut ?? [])
        if (this.#hosts.get(id)?.node === undefined || isUnheard(node, id)) this.#leftOut.add(id)
  }

  carryOut(host: Host, effect: RingKeyEffect): void {
    // A node that is left out may start before the change is on the disk.
    this.#noteLeftOut()
    if (effect.kind === "seal-ring-key") {
      const { kind, to, key } = effect.letter
      this.#around.after(host, knowing, () => {
        this.#around.tell(host, { kind: "ring-key-sealed", letter: { kind, to, key }, text: key })
      })
      return
    }
    this.#around.after(host, this.#around.varied(writing), () => {
      if (host.diskFull)
        return this.#around.tell(host, { kind: "ring-keys-failed", reason: "no space left on device" })
      const keys = this.#changed(host.ringKeys, effect.change)
      host.ringKeys = keys
      this.check()
      this.#around.after(host, this.#around.varied(knowing), () => {
        this.#around.tell(host, { kind: "ring-keys-changed", keys })
        this.check()
      })
    })
  }

  #changed(keys: RingKeys, change: RingKeyChange): RingKeys {
    const previous = keys.kind === "accepting" ? keys.former : keys.key
    switch (change.kind) {
      case "create": {
        this.#made += 1
        // When two keys replace the same old key, the later one is the higher one in half of all cases.
        const mark = (this.#made * 7919) % 10_007
        return { kind: "accepting", key: `${(ringKeyId(previous) % 255) + 1}.${mark}`, former: previous }
      }
      case "take":
        return { kind: "accepting", key: change.key, former: previous }
      case "send":
        return keys.kind === "accepting" ? { ...keys, kind: "sending" } : keys
      case "drop":
        return { kind: "settled", key: keys.key }
    }
  }

  check(): void {
    this.#noteLeftOut()
    const hosts = [...this.#hosts.values()].filter(
      (each) => this.#hasRun(each) && !this.#leftOut.has(each.id),
    )
    for (const id of this.#added) if (isJoined(hosts, id)) this.#added.delete(id)
    const settled = hosts.filter(({ id }) => !this.#added.has(id))
    for (const receiver of settled) {
      for (const sender of settled) {
        if (!areNodesTogether(sender, receiver)) continue
        const missing = sealing(sender).find((key) => !accepting(receiver).includes(key))
        if (missing === undefined || isRemovedBy(settled, missing, receiver)) continue
        // The receiver has the key of a node that was left out, and takes this one as soon as it can (KR8).
        if (this.#leftOut.size > 0 && isTakingOther(receiver, missing)) continue
        const what = `node ${sender.id} seals with key ${missing}, which node ${receiver.id} does not accept`
        this.#violated("KR2", what)
      }
    }
  }
}

/** Whether `node` may leave out `id`, which has started while `node` was frozen (SPEC KR6). */
function isUnheard(node: NodeState | undefined, id: NodeId): boolean {
  const heard = node?.links.peers.get(id)?.heard
  return node !== undefined && (heard === undefined || elapsed(heard, node.steppedAt) >= 10_000)
}

/** Whether all know the node, and it has a key with each of them. */
function isJoined(hosts: readonly Host[], added: NodeId): boolean {
  const host = hosts.find(({ id }) => id === added)
  if (host === undefined) return false
  const isOpen = (from: Host, to: Host): boolean => sealing(from).every((key) => accepting(to).includes(key))
  return hosts.every(
    (each) => each.config.nodes.some(({ id }) => id === added) && isOpen(each, host) && isOpen(host, each),
  )
}

/** A node that has removed the other one did not wait for it, and more nodes followed (SPEC KR2). */
function isRemovedBy(hosts: readonly Host[], key: RingKeyName, removed: Host): boolean {
  return hosts.some(
    (host) => sealing(host).includes(key) && !host.config.nodes.some(({ id }) => id === removed.id),
  )
}

/** Whether the node has another new key, or had it until its latest change of the files. */
const isTakingOther = (host: Host, key: RingKeyName): boolean =>
  statesOf(host).some((keys) => keys.kind === "accepting" && keys.key !== key)

/** Each of the two has the other in its configuration. */
function areNodesTogether(a: Host, b: Host): boolean {
  return a.config.nodes.some(({ id }) => id === b.id) && b.config.nodes.some(({ id }) => id === a.id)
}

/** The keys that the agent seals with now, and after a restart. */
function sealing(host: Host): readonly RingKeyName[] {
  return statesOf(host).map((keys) => (keys.kind === "accepting" ? keys.former : keys.key))
}

/** The keys that the agent accepts now, and after a restart as well. */
function accepting(host: Host): readonly RingKeyName[] {
  const [first = [], ...others] = statesOf(host).map((keys) =>
    keys.kind === "settled" ? [keys.key] : [keys.key, keys.former],
  )
  return first.filter((key) => others.every((each) => each.includes(key)))
}

function statesOf({ ringKeys, node }: Host): readonly RingKeys[] {
  return node?.rotation.keys === undefined ? [ringKeys] : [ringKeys, node.rotation.keys]
}
