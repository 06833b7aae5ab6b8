/**
 * What must hold at every true instant, checked after each step of any node (SPEC I). The oracle knows
 * the true time, which no node knows, and reads the state of all nodes. It does not use their own
 * waiting times and proofs.
 *
 * - I1: at most one node may act for a service. Valid lease files at two nodes are a violation, whether
 *   the service runs or not. If only an operator can confirm fencing, two nodes that run the service
 *   are one.
 * - I2: nodes of a site that use quorum do so in one view, and a ticket is used by one site. Rights are
 *   intervals from now, or from `activateAt` if that is later. An overlap means that both sides would
 *   act if no other event came.
 * - I3: epochs of successive activations never fall, and no epoch is used by two nodes. Not checked
 *   where a site continues without the memo after a lost record, or all its nodes forgot (SPEC V12.10).
 * - I4: members of a view that delivered the same messages have the same state.
 * - I5: commands that were acknowledged to operators are not lost (`commands.ts`).
 * - Durable numbers and ring sequences never fall. A ring has one set of members and one configuration
 *   (LC6).
 * - Rights and lease files last no longer than their proof (`grants.ts`, `lease-files.ts`).
 * - A change that operators must be notified of comes with an event (A1).
 * - Each answer belongs to its question (`questions.ts`).
 *
 * A guest that was paused without knowing it may act on its remaining rights for a stated time (SPEC,
 * out of scope). Such a machine is not checked until that time has passed.
 */

import { epochStepMax } from "../../../../node-agent/core/quorum/reply-check.ts"
import { agreedText } from "../../../../node-agent/core/replicated/settings.ts"
import type { OrderedState } from "../../../../node-agent/core/replicated/state.ts"
import { compatible, markOf } from "../../../../node-agent/core/ring/marks.ts"
import type { NodeState } from "../../../../node-agent/core/state.ts"
import { type Host, trueTime } from "../../../../node-agent/simulation/machine.ts"
import type { ConfigurationMark } from "../../../../protocol/frames/frame.ts"
import { type Instant, type NodeId, type RingId, ringKey, sameRing } from "../../../../protocol/units.ts"
import { counterMax } from "../../../../protocol/witness/lease.ts"
import type { ArbiterState } from "../../../../worker/portable/arbiter/state.ts"
import { AcknowledgedCommands } from "./commands.ts"
import { earlyWithoutMajority, forgottenOwner, mayBeAssignedEarly } from "./early.ts"
import { Grants } from "./grants.ts"
import { LeaseFiles } from "./lease-files.ts"
import { describe, isSilent, type Notices, noticesOf } from "./notices.ts"
import { Questions } from "./questions.ts"
import { holderOf, isOneHolder, type Right, rightsOf } from "./rights-in-use.ts"

/** The first violation matters; later ones mostly repeat it. */
const violationsMax = 10

/**
 * Beyond this number of replicated states, the older half is forgotten. Each renewal of a vote makes one, and
 * the members of a view reach it within a rotation of the token.
 */
const statesMax = 20_000

interface Seen {
  readonly id: NodeId
  notices: Notices | undefined
  lastHandling: Instant | undefined
  /** Rights that the node uses. */
  rights: readonly Right[]
  ordered: OrderedState | undefined
  /** The ring whose token it handles, and its key in `#handled`. */
  handling: RingId | undefined
  handlingKey: string
  ring: string
  /** The ring of its membership. */
  viewRing: RingId | undefined
  ringSequence: number
  durable: ReadonlyMap<string, number>
  /** The incarnation that has stored a force which is not completed. */
  forcedAt?: number | undefined
  /** The parts of the state that were checked last. Unchanged parts are skipped. */
  looked: Looked
}

interface Looked {
  readonly view: NodeState["view"]
  readonly tickets: NodeState["tickets"] | undefined
  readonly lease: Instant | undefined
  readonly disk: Host["disk"]
}

/** Name of the quorum lease of the node's site. */
const quorumOf = ({ site }: Host): string => `voice:${site}`

const nothing: Looked = { view: undefined, tickets: undefined, lease: undefined, disk: undefined }

/** Reports a broken rule at a true time. */
export type Violated = (now: number, rule: string, what: string) => void

export class Oracle {
  readonly violations: string[] = []
  /** For the stated limits of a forced quorum (SPEC FQ11). */
  isTolerated: (rule: string, what: string) => boolean = () => false
  readonly #seen = new Map<Host, Seen>()
  /** By `ring|number`: the state, and the node that had it first. */
  #states = new Map<string, { readonly text: string; readonly node: number }>()
  readonly #rings = new Map<string, { readonly members: string; readonly mark: ConfigurationMark }>()
  /** By `ring|node`: the true time of the node's latest handling of the ring's token. */
  readonly #handled = new Map<string, number>()

  readonly acknowledged: AcknowledgedCommands
  readonly grants: Grants
  readonly leaseFiles: LeaseFiles
  readonly questions: Questions
  readonly #hosts: ReadonlyMap<number, Host>

  constructor(hosts: ReadonlyMap<number, Host>, witness: () => ArbiterState) {
    const violated: Violated = (now, rule, what) => this.#violated(now, rule, what)
    this.acknowledged = new AcknowledgedCommands(hosts, witness, (now, what) => violated(now, "I5", what))
    this.#hosts = hosts
    this.grants = new Grants(hosts, violated)
    this.questions = new Questions(violated)
    this.leaseFiles = new LeaseFiles(hosts, this.#handled, violated)
  }

  #violated(now: number, rule: string, what: string): void {
    if (this.isTolerated(rule, what)) return
    if (this.violations.length < violationsMax) this.violations.push(`t=${now.toFixed(2)} ${rule} ${what}`)
  }

  /** For what is checked elsewhere. */
  violated(now: number, rule: string, what: string): void {
    this.#violated(now, rule, what)
  }

  #seenOf(host: Host): Seen {
    const known = this.#seen.get(host)
    if (known !== undefined) return known
    const seen: Seen = {
      id: host.id,
      notices: undefined,
      lastHandling: undefined,
      rights: [],
      ordered: undefined,
      handling: undefined,
      handlingKey: "",
      ring: "",
      viewRing: undefined,
      ringSequence: 0,
      durable: new Map(),
      looked: nothing,
    }
    this.#seen.set(host, seen)
    return seen
  }

  /**
   * The process of the agent exited, so it uses no right. `lost`: its record is lost too, and numbers
   * start again.
   */
  ended(host: Host, lost: boolean): void {
    const seen = this.#seenOf(host)
    seen.rights = []
    seen.ordered = undefined
    seen.notices = undefined
    seen.looked = nothing
    seen.handling = undefined
    this.acknowledged.ended(host)
    if (!lost) return
    seen.durable = new Map()
    seen.ringSequence = 0
    const site = [...this.#hosts.values()].filter((each) => each.site === host.site && each.life > 0)
    if (site.every(({ disk }) => disk === undefined)) this.leaseFiles.forgetEpochs()
  }

  /**
   * Called after a step and before its effects, because the effects may depend on a token that the step
   * handled.
   */
  handled(host: Host, now: number): void {
    const { ring, tickets } = host.node ?? {}
    const seen = this.#seenOf(host)
    // A node may announce a vote and exit in one step.
    if (tickets !== undefined && tickets !== seen.looked.tickets) this.grants.noteBindings(host, tickets)
    // A ring that was left in this step may have been handled in it for the last time.
    const { handling, handlingKey } = seen
    if (handling !== ring?.id) {
      if (handling !== undefined && (ring === undefined || !sameRing(handling, ring.id)))
        this.#handled.set(handlingKey, now)
      seen.handling = ring?.id
      seen.handlingKey = ring === undefined ? "" : `${ringKey(ring.id)}|${host.id}`
    }
    if (ring?.lastHandling === undefined || ring.lastHandling === seen.lastHandling) return
    seen.lastHandling = ring.lastHandling
    this.#handled.set(seen.handlingKey, trueTime(host, ring.lastHandling))
  }

  stepped(host: Host, now: number): void {
    const { node } = host
    if (node === undefined) return
    if (node.withoutWitness) this.leaseFiles.forgetEpochs()
    const seen = this.#seenOf(host)
    const { looked } = seen
    const lease = node.ring?.lease
    const isNew = looked.view !== node.view || looked.tickets !== node.tickets
    if (host.exposedUntil > now) {
      seen.rights = []
      seen.looked = { ...nothing, disk: looked.disk }
    } else {
      if (isNew || looked.lease !== lease) this.#checkRights(host, node, seen, now)
      if (isNew) this.grants.check(host, node, quorumOf(host), now)
      if (isNew || looked.lease !== lease)
        seen.looked = { view: node.view, tickets: node.tickets, lease, disk: looked.disk }
    }
    this.acknowledged.stepped(host, node, now)
    this.#checkActs(host, node, now)
    this.#checkNotices(host, node, seen, now)
    this.#checkRing(host, node, seen, now)
    this.#checkOrdered(host, node, seen, now)
    this.#checkDurable(host, seen, now)
  }

  /** L7: before its time a membership orders no vote, no release, and only the assignments of S33. */
  #checkActs(host: Host, node: NodeState, now: number): void {
    const { view, tickets } = node
    if (view === undefined || trueTime(host, view.activateAt) <= now + 0.001) return
    const early = mayBeAssignedEarly(node, this.#hosts).map((service) => `assign:${service}`)
    const acts = [...view.underWay].filter(
      (act) => /^(assign|revoke|release):/.test(act) && !early.includes(act),
    )
    const pledged = [...tickets.values()].some((state) => state.ordering !== undefined)
    if (pledged || acts.length > 0)
      this.#violated(now, "L7", `node ${host.id} acts before its view may: ${pledged ? "pledge" : acts}`)
  }

  /** Every change that operators must be notified of came with an event in the same step. */
  #checkNotices(host: Host, node: NodeState, seen: Seen, now: number): void {
    const before = seen.notices
    const notices = noticesOf(node, before)
    seen.notices = notices
    if (before !== undefined && isSilent(before, notices))
      this.#violated(
        now,
        "A1",
        `node ${host.id} said nothing of ${describe(before)}, then ${describe(notices)}`,
      )
  }

  #checkRights(host: Host, node: NodeState, seen: Seen, now: number): void {
    seen.rights = rightsOf(host, node, quorumOf(host), now)
    for (const mine of seen.rights) {
      for (const other of this.#seen.values()) if (other !== seen) this.#checkOverlap(host, mine, other, now)
    }
  }

  #checkOverlap(host: Host, mine: Right, { id, rights }: Seen, now: number): void {
    for (const theirs of rights) {
      const overlap = Math.min(mine.until, theirs.until) - Math.max(mine.from, theirs.from, now)
      if (overlap <= 0 || theirs.name !== mine.name || isOneHolder(mine, theirs)) continue
      this.#violated(
        now,
        "I2",
        `${mine.name}: node ${host.id} as ${holderOf(mine)} and node ${id} as ${holderOf(theirs)}`,
      )
    }
  }

  #checkRing(host: Host, node: NodeState, seen: Seen, now: number): void {
    const { view } = node
    if (view === undefined || view.ring === seen.viewRing) return
    seen.viewRing = view.ring
    if (ringKey(view.ring) === seen.ring) return
    seen.ring = ringKey(view.ring)
    if (view.ring.sequence <= seen.ringSequence)
      this.#violated(now, "R8", `node ${host.id}: ring ${seen.ring} after sequence ${seen.ringSequence}`)
    seen.ringSequence = view.ring.sequence
    const [members, mark] = [view.members.join(","), markOf(node)]
    const known = this.#rings.get(seen.ring)
    this.#rings.set(seen.ring, { members, mark })
    if (known === undefined) return
    if (known.members !== members)
      this.#violated(now, "R9", `ring ${seen.ring} has members ${known.members} and ${members}`)
    if (!compatible(mark, known.mark))
      this.#violated(now, "LC6", `ring ${seen.ring} with versions ${known.mark.version} and ${mark.version}`)
  }

  #checkOrdered(host: Host, { view, ring, ordered, config }: NodeState, seen: Seen, now: number): void {
    if (view === undefined || ordered === seen.ordered) return
    seen.ordered = ordered
    const early = forgottenOwner(host, this.#hosts, now) ?? earlyWithoutMajority(host)
    if (early !== undefined) this.#violated(now, "S33", early)
    // An adopted memo keeps the number of what was decided before it.
    // A node that left takes over the services of another configuration (SPEC LC8).
    const delivered = ring === undefined ? `left ${config.checksum}` : `${ringKey(ring.id)} ${ring.delivered}`
    const key = `${ringKey(view.ring)}|${ordered.number.ring}.${ordered.number.seq}|${delivered}`
    const text = agreedText(ordered)
    if (this.#states.size > statesMax) this.#states = new Map([...this.#states].slice(statesMax / 2))
    const known = this.#states.get(key)
    if (known === undefined) this.#states.set(key, { text, node: host.id })
    else if (known.text !== text)
      this.#violated(
        now,
        "I4",
        `nodes ${known.node} and ${host.id} differ at ${key}:\n${known.text}\n${text}`,
      )
  }

  /** Checks the disk, because a write that was only ordered may be lost with the process. */
  #checkDurable(host: Host, seen: Seen, now: number): void {
    const { disk: state } = host
    if (state === undefined || state === seen.looked.disk) return
    // A start has undone a force (SPEC FQ8).
    if (seen.forcedAt !== undefined && seen.forcedAt < state.incarnation) seen.durable = new Map()
    seen.forcedAt = state.beforeForce?.incarnation
    seen.looked = { ...seen.looked, disk: state }
    const numbers = new Map<string, number>([
      ["incarnation", state.incarnation],
      ["ring", state.ringSequence],
      ["quorum", state.voiceEpoch],
      // A ticket that left the configuration may come back.
      ...state.tickets.flatMap(({ ticket, epoch, pledgeNumber, releasedEpoch, givenUp = 0 }) =>
        Object.entries({ epoch, pledgeNumber, releasedEpoch, givenUp }).map(
          ([name, value]) => [`${ticket} ${name}`, value] as const,
        ),
      ),
    ])
    const fell = [...seen.durable].find(([name, before]) => (numbers.get(name) ?? 0) < before)
    if (fell !== undefined) this.#violated(now, "D1", `node ${host.id}: ${fell} then ${numbers.get(fell[0])}`)
    // A start lowers the numbers that no correct agent stores (SPEC W26.6).
    const maxOf = (name: string) => (name.endsWith("pledgeNumber") ? Number.MAX_SAFE_INTEGER : counterMax)
    const kept = new Map([...numbers].filter(([name, value]) => value <= maxOf(name)))
    // It also forgets a release that is far ahead of the site's votes, which costs a fencing at worst.
    for (const { ticket, epoch, givenUp = 0, releasedEpoch } of state.tickets)
      if (releasedEpoch > Math.max(epoch, givenUp) + epochStepMax) kept.delete(`${ticket} releasedEpoch`)
    seen.durable = kept
  }
}
