/**
 * I5: a command that was acknowledged to an operator is not lost by any fault that leaves a quorum.
 * An ordered command is in the memory of the members and, where the view needed the witness, in the
 * memo. It is *held* while the nodes that have had it since the acknowledgement are a majority, alone
 * or together with the witness and its memo. Every later view with quorum then has one of these nodes,
 * or reads the memo.
 * While a command is held, no node that has it may lose it, and no deciding coordinator may be without
 * it. One exception: a coordinator that decided before the acknowledgement may act until its rights expire,
 * because nothing that it orders is delivered any more. A command that is no longer held is not checked
 * again.
 */

import { hasQuorum } from "../../../../node-agent/core/quorum/rights.ts"
import { isDriving } from "../../../../node-agent/core/quorum/view.ts"
import type { OrderedState } from "../../../../node-agent/core/replicated/state.ts"
import type { NodeState } from "../../../../node-agent/core/state.ts"
import type { Host } from "../../../../node-agent/simulation/machine.ts"
import { unsealed } from "../../../../node-agent/status/preview/stand-in-cipher.ts"
import { siteLayout } from "../../../../protocol/configuration/votes.ts"
import { type Epoch, type RingId, type SiteId, sameRing, siteId } from "../../../../protocol/units.ts"
import { quorumLease } from "../../../../protocol/witness/lease.ts"
import type { ArbiterState } from "../../../../worker/portable/arbiter/state.ts"
import type { Answer } from "../world.ts"

type Entry = OrderedState["commands"][number]
type Requests = NodeState["operator"]["requests"]

/** The ring and the grant under which a node decides. */
interface Deciding {
  readonly ring: RingId
  readonly voice: Epoch
  readonly since: number
}

interface Acknowledged {
  readonly site: SiteId
  readonly entry: Entry
  readonly at: number
  /** The memo contained the command. */
  inMemo: boolean
}

export class AcknowledgedCommands {
  /** Number of acknowledged commands. */
  count = 0
  readonly #hosts: ReadonlyMap<number, Host>
  readonly #witness: () => ArbiterState
  readonly #violated: (now: number, what: string) => void
  /** The newest command of each node. A node that has it also has the earlier ones. */
  readonly #held = new Map<number, Acknowledged>()
  /** Requests and ordered state of each node after its last step. */
  readonly #before = new Map<Host, { readonly requests: Requests; readonly ordered: OrderedState }>()
  /** Under which ring and grant each node may decide, and since when. */
  readonly #deciding = new Map<Host, Deciding>()
  #memo = { text: "", commands: [] as readonly Entry[] }

  constructor(
    hosts: ReadonlyMap<number, Host>,
    witness: () => ArbiterState,
    violated: (now: number, what: string) => void,
  ) {
    this.#hosts = hosts
    this.#witness = witness
    this.#violated = violated
  }

  /** An operator got an answer in this step. */
  answered(host: Host, { request, result }: Answer, now: number): void {
    const { node } = host
    if (node === undefined || result.kind !== "done") return
    const asked = this.#before.get(host)?.requests.find((each) => each.request === request)
    if (asked === undefined) return
    this.count += 1
    const entry = { node: host.id, incarnation: node.incarnation, number: asked.number }
    const acknowledged = { site: siteId(host.site), entry, at: now, inMemo: false }
    if (!has(node.ordered.commands, entry))
      this.#violated(now, `node ${host.id} acknowledged ${asked.command.kind} and does not have it`)
    else if (this.#isHeld(acknowledged)) this.#held.set(host.id, acknowledged)
  }

  /** A node's process exited, and with it what only this node had. */
  ended(host: Host): void {
    this.#before.delete(host)
    this.#deciding.delete(host)
    this.#lookAgain(host.site)
  }

  /** The witness was set back or replaced. */
  forgotten(): void {
    for (const acknowledged of this.#held.values()) acknowledged.inMemo = false
    for (const { name } of this.#hosts.values().next().value?.config.sites ?? []) this.#lookAgain(name)
  }

  #lookAgain(site: string): void {
    for (const [key, acknowledged] of this.#held)
      if (acknowledged.site === site && !this.#isHeld(acknowledged)) this.#held.delete(key)
  }

  stepped(host: Host, node: NodeState, now: number): void {
    const decides = isDriving(node) && hasQuorum(node, node.steppedAt)
    const since = this.#decidesSince(host, node, decides, now)
    const before = this.#before.get(host)
    const { requests } = node.operator
    if (before?.requests === requests && before.ordered === node.ordered) return
    this.#before.set(host, { requests, ordered: node.ordered })
    for (const acknowledged of this.#held.values()) {
      const { entry, site } = acknowledged
      if (site !== host.site || has(node.ordered.commands, entry)) continue
      const lost = before !== undefined && has(before.ordered.commands, entry)
      if (lost || (decides && since > acknowledged.at))
        this.#violated(
          now,
          `node ${host.id} ${lost ? "lost" : "decides without"} command ${entry.node}.${entry.incarnation}.${entry.number}, acknowledged at ${acknowledged.at.toFixed(2)}`,
        )
    }
  }

  /** A membership that lost its quorum lease and regained it starts deciding afresh. */
  #decidesSince(host: Host, { view }: NodeState, decides: boolean, now: number): number {
    if (!decides || view === undefined) return now
    const { ring, voice } = view
    const known = this.#deciding.get(host)
    if (known !== undefined && sameRing(known.ring, ring) && known.voice === voice.epoch) return known.since
    this.#deciding.set(host, { ring, voice: voice.epoch, since: now })
    return now
  }

  #isHeld(acknowledged: Acknowledged): boolean {
    const { site, entry } = acknowledged
    acknowledged.inMemo ||= has(this.#memoOf(site), entry)
    const hosts = [...this.#hosts.values()].filter((host) => host.site === site)
    const running = hosts.filter(({ node }) => node !== undefined)
    const holders = running.filter(({ node }) => node !== undefined && has(node.ordered.commands, entry))
    if (running.length === 0) return false
    // A stopped node may be the only one with the newest configuration, whose votes count when it returns.
    const newest = Math.max(...running.map(({ config }) => config.version))
    const ahead = hosts.filter(({ config, life }) => life > 0 && config.version > newest)
    const configs = new Set([...running, ...ahead].map(({ config }) => config))
    return [...configs].every((config) => {
      if (!config.sites.some(({ name }) => name === site)) return false
      const { voters, weight, majority } = siteLayout(config, site)
      const votes = voters
        .filter(({ node }) => holders.some(({ id }) => id === node))
        .reduce((sum, voter) => sum + voter.votes, 0)
      return votes >= majority || (acknowledged.inMemo && votes + weight >= majority)
    })
  }

  #memoOf(site: SiteId): readonly Entry[] {
    const text = this.#witness().leases[quorumLease(site)]?.memo.text ?? ""
    if (text !== this.#memo.text) this.#memo = { text, commands: text === "" ? [] : commandsIn(text) }
    return this.#memo.commands
  }
}

function commandsIn(text: string): readonly Entry[] {
  const memo = JSON.parse(unsealed(text)) as { readonly state: OrderedState }
  return memo.state.commands
}

/** True if the list has this command, or a later one of the same node. */
function has(commands: readonly Entry[], { node, incarnation, number }: Entry): boolean {
  const known = commands.find((each) => each.node === node)
  if (known === undefined) return false
  return known.incarnation > incarnation || (known.incarnation === incarnation && known.number >= number)
}
