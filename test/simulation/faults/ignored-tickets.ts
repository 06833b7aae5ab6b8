/**
 * Finds a member that ignores the votes with which its ring holds a ticket (SPEC M1.4, M1.5). Such a member
 * cannot run the ticket's services. A run would notice that only if a service happened to be assigned to it.
 */
import { holdsTicket } from "../../../node-agent/core/ticket/votes.ts"
import { sameRing } from "../../../protocol/units.ts"
import type { World } from "../world/world.ts"

/** In simulated ms. Members differ for a moment whenever a ticket is won or released. */
const agreeWithin = 15_000

/** For a cluster that has recovered. Lets time pass only while the members disagree. */
export function ignoredTicket(world: World): string | undefined {
  if (disagreement(world) === undefined) return undefined
  return world.runUntil(() => disagreement(world) === undefined, agreeWithin)
    ? undefined
    : disagreement(world)
}

function disagreement(world: World): string | undefined {
  const nodes = [...world.hosts.values()].flatMap(({ node }) => node ?? [])
  for (const holder of nodes) {
    const { view, tickets, self, steppedAt } = holder
    if (view?.coordinator !== self.id) continue
    const members = nodes.filter((node) => node.view !== undefined && sameRing(node.view.ring, view.ring))
    for (const [ticket, held] of tickets) {
      if (held.epoch === 0 || !holdsTicket(holder, held, steppedAt)) continue
      for (const member of members) {
        const state = member.tickets.get(ticket)
        if (state !== undefined && (state.epoch !== held.epoch || state.givenUp >= held.epoch))
          return `node ${member.self.id} ignores ${ticket}, which node ${self.id} holds at epoch ${held.epoch}`
      }
    }
  }
  return undefined
}
