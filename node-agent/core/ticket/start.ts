/**
 * What a node assumes about tickets when its agent starts, or when a live change adds or removes some
 * (SPEC M9, LC18).
 *
 * A site holds a ticket while a majority of the voters (its sites and the witness) votes for it, and a vote
 * binds its voter for a TTL. A restart must not free a voter early. The node's state file (its "record") says
 * whom the site last voted for, but not until when, because renewals are not written. So the node assumes the
 * worst in both directions:
 * - The vote that its site gave was renewed just now, and binds for a whole TTL.
 * - Its site has received no votes and holds nothing, until members or voters say otherwise.
 * - If the record is lost, the site may have voted for anyone. The node has "amnesia" for a whole TTL, and
 *   the site can vote only if it has quorum without this node, or an operator forces quorum.
 *
 * If these assumptions are too cautious, they only delay a takeover. The wait is too short in one case: a
 * node loses its record soon after the TTL was shortened, and no member knows the longer one (SPEC M9.3).
 *
 * Epochs number a ticket's claims like Raft's terms, and must keep rising. They are read from the record, so
 * a node that has lost it begins at 0. Such a node does not count towards quorum, unless its whole site is
 * present, until it has learnt the epochs again from the other members or the witness (SPEC V12). The other
 * voters also refuse any epoch below the highest that they have voted for. Epochs can still decrease if all
 * nodes of a site, or all members of an earlier membership, lose their records (SPEC V12.10).
 *
 * `pledge` is the stored name of a site's vote. `state.ts` explains the fields.
 */

import type { ClusterConfig } from "../../../protocol/configuration/cluster.ts"
import { ticketVoters } from "../../../protocol/configuration/votes.ts"
import { after, epoch, type Instant, type SiteId } from "../../../protocol/units.ts"
import type { QuorumState } from "../quorum/state.ts"
import type { StepState } from "../step/state.ts"
import type { RemoteSite, TicketState, TicketsState, TicketsStep } from "./state.ts"
import { orderOf } from "./vote-numbers.ts"
import { voteDuration, witnessVoter } from "./votes.ts"

export function startTickets(
  below: StepState,
  now: Instant,
): Omit<TicketsState, keyof QuorumState> & Pick<TicketsState, "amnesiaUntil"> {
  // This uses the longest TTL that a vote may still have. The record keeps that TTL, so a vote is covered
  // even if the configuration has a shorter one by now. Without a record, the node depends on other members
  // to report the longer TTL. If none knows it, the site is freed too early (the limit in SPEC M9.3).
  const boundUntil = after(now, voteDuration(below))
  return {
    tickets: initialTickets(below, boundUntil, now),
    sites: initialSites(below.config, below.self.site),
    nextRequest: 0,
    nextWanHeartbeat: now,
    // `forgot` marks a record that replaces a lost one. The node may have voted for any site just before the
    // loss (SPEC M9).
    amnesiaUntil: below.durable.state.forgot === true ? boundUntil : undefined,
  }
}

/**
 * Sets up the sites and tickets after a live change of the configuration (SPEC LC18). Those that remain keep
 * their state. A ticket that comes back is restored from the record, as after a start, and one that the
 * record does not mention begins at epoch 0, with a free vote.
 */
export function followTickets({ node, now }: TicketsStep): void {
  const { config, self, tickets, sites } = node
  const restored = initialTickets(node, after(now, voteDuration(node)), now)
  node.tickets = new Map(
    [...restored].map(([name, state]) => [name, withCurrentVoters(config, tickets.get(name)) ?? state]),
  )
  node.sites = new Map(
    [...initialSites(config, self.site)].map(([name, site]) => [name, sites.get(name) ?? site]),
  )
}

/**
 * Drops the votes of voters that no longer exist, for example a removed witness. They must not count towards
 * a majority of the new voters.
 */
function withCurrentVoters(config: ClusterConfig, state: TicketState | undefined): TicketState | undefined {
  if (state === undefined) return undefined
  const voters = ticketVoters(config, state.ticket).map((each) =>
    each.kind === "site" ? each.site : witnessVoter,
  )
  const votes = [...state.votes].filter(([voter]) => voters.some((each) => each === voter))
  return votes.length === state.votes.size ? state : { ...state, votes: new Map(votes) }
}

function initialSites({ sites }: ClusterConfig, own: SiteId): TicketsState["sites"] {
  const others = sites.filter(({ name }) => name !== own)
  return new Map(others.map(({ name }) => [name, unheardSite(name)]))
}

/** A site that has not been heard yet. It is not `silent`, which describes a site that was heard before. */
function unheardSite(site: SiteId): RemoteSite {
  return {
    site,
    heard: undefined,
    heardSince: undefined,
    silent: false,
    reported: false,
    members: [],
    active: new Map(),
    bound: new Map(),
    woken: [],
    replicas: new Map(),
    reports: false,
    agreedOn: undefined,
    file: undefined,
  }
}

/**
 * The state of each ticket after a start. As a voter, the site is bound by its stored vote until `until`
 * (SPEC M9). As a claimant, it begins with nothing: no epoch, no votes and no requests.
 */
function initialTickets(
  { config, durable }: StepState,
  until: Instant,
  now: Instant,
): TicketsState["tickets"] {
  const { tickets, pledges } = durable.state
  return new Map(
    config.tickets.map(({ name: ticket }) => {
      const known = tickets.find((each) => each.ticket === ticket)
      const pledge = pledges.find((each) => each.ticket === ticket)
      return [
        ticket,
        {
          ticket,
          // The highest epoch that the site has voted for. It votes for no lower one.
          knownEpoch: known?.epoch ?? epoch(0),
          // The site's next claim has to exceed every epoch that the record mentions.
          heardEpoch: epoch(
            Math.max(known?.epoch ?? 0, known?.givenUp ?? 0, known?.releasedEpoch ?? 0, known?.heard ?? 0),
          ),
          // The highest number of a vote that the site gave, the highest epoch that was released with all
          // services stopped, and the highest that this site gave up. A restart makes none of them untrue.
          pledgeNumber: known?.pledgeNumber ?? 0,
          releasedEpoch: known?.releasedEpoch ?? epoch(0),
          givenUp: known?.givenUp ?? epoch(0),
          pledge:
            pledge === undefined
              ? undefined
              : {
                  site: pledge.site,
                  // The vote's number, which decides which vote is the latest if members disagree.
                  ...orderOf(pledge),
                  epoch: pledge.epoch,
                  until,
                  // A renewal may keep the vote's number only while the site can have given no later vote.
                  // After a start that is unknown, because an absent node may have stored one that was never
                  // announced. So unless a member can rule that out, a renewal takes a new number, which
                  // outranks such a vote (SPEC M5.5).
                  uncontestedUntil: undefined,
                },
          // No vote is on its way round the ring, and none has been received.
          ordering: undefined,
          votes: new Map(),
          // These three track the giving back of the witness's vote (`giving-back.ts`). None is under way.
          droppedAt: undefined,
          rest: undefined,
          nextRest: now,
          epoch: epoch(0),
          gainedAt: undefined,
          // The services for which fencing has been completed since the site gained the ticket: none so far.
          proven: [],
          claimingSince: undefined,
          otherSeen: undefined,
          nextClaim: now,
          requests: new Map(),
          holdOff: undefined,
        },
      ]
    }),
  )
}
