/**
 * The changes between two statuses of a node: peers, membership ("view"), quorum ("voice"), tickets
 * ("mandate"), services and links. The history stores them all, and hooks get all but link changes (SPEC
 * H18). Changes that last less than the time between two statuses are missed.
 */
import type { NodeStatus } from "../status/report/status.ts"

export interface Transition {
  readonly what: "peer" | "view" | "voice" | "mandate" | "service" | "link"
  /**
   * Name of the peer, site, ticket or service. For `view` and `voice` it is the site, for `link` the peer
   * with the number of the link, as in `a2/1`.
   */
  readonly subject: string
  /** Empty for the first status. */
  readonly from: string
  readonly to: string
  /** Further variables, without the prefix QUORUMBEAT_. */
  readonly more: Readonly<Record<string, string>>
}

/** The changes for hooks. For the first status `before` is `undefined`, and everything is reported. */
export function transitionsBetween(before: NodeStatus | undefined, after: NodeStatus): readonly Transition[] {
  return changes(before === undefined ? [] : states(before), states(after))
}

/** Like `transitionsBetween`, but includes links. */
export function changesBetween(before: NodeStatus | undefined, after: NodeStatus): readonly Transition[] {
  const all = (status: NodeStatus): readonly State[] => [...states(status), ...linkStates(status)]
  return changes(before === undefined ? [] : all(before), all(after))
}

function changes(before: readonly State[], after: readonly State[]): readonly Transition[] {
  const known = new Map(before.map((each) => [keyOf(each), each]))
  return after.flatMap((state) => {
    const { to: from = "", more } = known.get(keyOf(state)) ?? {}
    const isSame = from === state.to && JSON.stringify(more) === JSON.stringify(state.more)
    return isSame ? [] : [{ ...state, from }]
  })
}

type State = Omit<Transition, "from">

function keyOf({ what, subject }: State): string {
  return `${what} ${subject}`
}

function states({ node, ring, rights, peers, services }: NodeStatus): readonly State[] {
  const members = ring?.members.join(" ") ?? ""
  return [
    { what: "view", subject: node.site, to: ring?.id ?? "none", more: { MEMBERS: members } },
    { what: "voice", subject: node.site, to: rights.voice.held ? "held" : "not-held", more: {} },
    ...rights.mandates.map(({ ticket, held, epoch }): State => {
      return {
        what: "mandate",
        subject: ticket,
        to: held ? "held" : "not-held",
        more: { EPOCH: String(epoch) },
      }
    }),
    ...peers.map(({ name, state }): State => ({ what: "peer", subject: name, to: state, more: {} })),
    ...services.map(({ name, state, owner = "", epoch = "" }): State => {
      return { what: "service", subject: name, to: state, more: { OWNER: owner, EPOCH: epoch } }
    }),
  ]
}

function linkStates({ peers }: NodeStatus): readonly State[] {
  return peers.flatMap(({ name, links }) =>
    links.map(
      ({ link, state }): State => ({ what: "link", subject: `${name}/${link}`, to: state, more: {} }),
    ),
  )
}
