/**
 * Which machine has each node id of a Corosync cluster (SPEC QD20). Ids are reused, and a node's key follows
 * from its id, so a signature does not tell a deleted machine from its successor. Pure.
 */
import { type NodeId, type RingId, sameRing } from "../../../protocol/units.ts"
import type { Summary } from "../../../protocol/witness/summaries.ts"
import { documentAge, submissionOf } from "./admission.ts"
import type { ArbiterState } from "./state.ts"

export interface Binding {
  readonly node: NodeId
  readonly name?: string | undefined
  /** Missing until the node posts, and while its service is older than 0.4.0. */
  readonly machine?: string | undefined
  /** The node's machine knows this configuration version, or a later one. */
  readonly version: number
  /** The last ring that it has reported. */
  readonly ring?: RingId | undefined
  /** Ids that changed hands while this node was away. Its corosync.conf may still list their old machines. */
  readonly unmet: readonly NodeId[]
}

/** Undefined for a cluster of agents, and before the first post. */
export type Bindings = readonly Binding[] | undefined

interface Nodelist {
  readonly version: number
  readonly nodes: readonly Pick<Binding, "node" | "name">[]
}

export interface Identified {
  readonly bindings: Bindings
  /** These documents must change nothing, and get no reply, which would reveal the current version. */
  readonly refused: ReadonlySet<Summary>
}

export function identify(state: ArbiterState, stored: Bindings, summaries: readonly Summary[]): Identified {
  const { rules, witness } = state
  const refused = new Set<Summary>()
  let bindings = withNodelist(stored, rules, [])
  for (const summary of summaries) {
    if (summary.state.posting !== "each" || summary.challenge !== witness) continue
    bindings ??= firstBindings(rules)
    const next = admit(state, bindings, summary)
    if (next === undefined) refused.add(summary)
    else if (documentAge(state, submissionOf(summary).id) !== "older") bindings = next
  }
  return { bindings, refused }
}

function firstBindings({ nodes }: Nodelist): readonly Binding[] {
  return nodes.map(({ node, name }) => ({ node, name, version: 0, unmet: [] }))
}

/** Ends the bindings of deleted and renamed nodes. `posts` registered the list; none if an operator did. */
export function withNodelist(bindings: Bindings, list: Nodelist, posts: readonly Summary[]): Bindings {
  if (bindings === undefined) return undefined
  const post = posts.find(({ registration }) => registration !== undefined)
  const added: NodeId[] = []
  const next = list.nodes.map(({ node, name }): Binding => {
    const known = bindings.find((each) => each.node === node)
    if (known !== undefined && (node === post?.node || !isRenamed(known.name, name)))
      return { ...known, name }
    added.push(node)
    return { node, name, version: list.version, unmet: [] }
  })
  return post?.view === undefined ? next : withUnmet(next, added, post.view.members)
}

/** A node without a name is registered under its address, which may change. */
function isRenamed(before: string | undefined, after: string | undefined): boolean {
  return before !== after && [before, after].every((name) => name !== undefined && !/^[\d.]+$/.test(name))
}

function withUnmet(
  bindings: readonly Binding[],
  changed: readonly NodeId[],
  present: readonly NodeId[],
): readonly Binding[] {
  return bindings.map((each) => {
    if (present.includes(each.node) || changed.includes(each.node)) return each
    const unmet = bindings
      .map(({ node }) => node)
      .filter((id) => each.unmet.includes(id) || changed.includes(id))
    return { ...each, unmet }
  })
}

/** The bindings after this document; undefined if it is refused. */
function admit(state: ArbiterState, bindings: readonly Binding[], summary: Summary): Bindings {
  const { node, machine, view, configuration } = summary
  const own = bindings.find((each) => each.node === node)
  if (own === undefined) return undefined
  const members = view?.members ?? []
  const peers = bindings.filter(
    (each) =>
      each !== own && members.includes(each.node) && view && each.ring && sameRing(each.ring, view.ring),
  )
  const isWholeCluster =
    versionOf(summary) >= state.rules.version && bindings.every((each) => members.includes(each.node))
  const isBound = isBoundMachine(state, own, summary)
  const isConfirmed = (id: NodeId): boolean =>
    isWholeCluster || peers.some(({ unmet }) => !unmet.includes(id))
  if (!isBound && !isConfirmed(node)) return undefined
  const unmet = own.unmet.filter((id) => !isConfirmed(id))
  if (unmet.some((id) => members.includes(id))) return undefined
  const version = Math.max(own.version, Math.min(configuration.active ?? 0, state.rules.version))
  const bound = { ...own, machine, version, ring: view?.ring ?? own.ring, unmet }
  const next = bindings.map((each) => (each === own ? bound : each))
  return isBound ? next : withUnmet(next, [node], members)
}

function isBoundMachine({ lastDocuments }: ArbiterState, own: Binding, summary: Summary): boolean {
  if (own.machine !== undefined) return own.machine === summary.machine
  const isSameStart = own.ring !== undefined && lastDocuments[own.node]?.incarnation === summary.incarnation
  return isSameStart || versionOf(summary) >= own.version
}

/** The version in the last reply that the sender has got, or in its token. */
function versionOf({ configuration }: Summary): number {
  return configuration.active ?? configuration.version
}
