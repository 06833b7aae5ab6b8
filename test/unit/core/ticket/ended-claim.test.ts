/** SPEC M1: when a node returns from the epoch of its own claim to the lower epoch of its site. */
import { expect, test } from "vitest"
import type { TicketState } from "../../../../node-agent/core/ticket/state.ts"
import { holdsTicket, learnVote } from "../../../../node-agent/core/ticket/votes.ts"
import { epoch } from "../../../../protocol/units.ts"
import { configOf } from "../../../support/layouts.ts"
import { at, main, nodeInView, ticketOf } from "../node-builder.ts"

const vote = (number: number, until: number) => ({ epoch: epoch(number), until: at(until), own: false })

test.each<[string, Partial<TicketState>, boolean]>([
  ["got no vote", {}, true],
  ["got a vote that has expired", { votes: new Map([["south", vote(3, 900)]]) }, true],
  ["has a live vote", { votes: new Map([["@witness", vote(3, 5_000)]]) }, false],
  ["is in progress", { claimingSince: at(900) }, false],
  ["got the site's own vote", { knownEpoch: epoch(3) }, false],
])("[M1] votes at epoch 2 arrive after a claim at 3 that %s", (_, claim, holds) => {
  const node = nodeInView(configOf("2x2"), [1, 2])
  node.steppedAt = at(1_000)
  node.tickets = new Map([[main, { ...ticketOf(node), epoch: epoch(3), knownEpoch: epoch(2), ...claim }]])
  for (const voter of ["north", "south"]) learnVote(node, main, voter, vote(2, 9_000))
  expect(holdsTicket(node, ticketOf(node), at(1_000))).toBe(holds)
  expect(ticketOf(node)).toMatchObject(holds ? { epoch: 2, heardEpoch: 3 } : { epoch: 3 })
})
