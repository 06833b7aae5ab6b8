/** SPEC M1, M6, M10: when a site claims, at which epoch, and when it backs off. */
import { describe, expect, test } from "vitest"
import { deliverSafe } from "../../../../node-agent/core/delivery.ts"
import { mergeTickets } from "../../../../node-agent/core/recovery/install.ts"
import { logged } from "../../../../node-agent/core/replicated/messages.ts"
import { onSiteFrame } from "../../../../node-agent/core/site-frames.ts"
import { wantsToClaim } from "../../../../node-agent/core/ticket/claim-policy.ts"
import type { TicketState } from "../../../../node-agent/core/ticket/state.ts"
import { driveTickets } from "../../../../node-agent/core/ticket/ticket-lease.ts"
import { answerVoteRequest } from "../../../../node-agent/core/ticket/vote-requests.ts"
import { countVote } from "../../../../node-agent/core/ticket/votes.ts"
import { epoch, nodeId, siteId } from "../../../../protocol/units.ts"
import { configOf } from "../../../support/layouts.ts"
import { at, main, nodeInView, pendingOf, stepAt, type TestNode, ticketOf } from "../node-builder.ts"

const config = configOf("2x2")

/**
 * North's coordinator, the first choice for the ticket; the other site was heard at `heard`, the witness
 * at 1000.
 */
function claimant(
  ticket: Partial<TicketState> = {},
  heard: number | "never" = 19_900,
  reported = true,
): TestNode {
  const node = nodeInView(config, [1, 2])
  if (node.ring !== undefined) node.ring = { ...node.ring, lease: at(1_000_000) }
  node.tickets = new Map([[main, { ...ticketOf(node), ...ticket }]])
  const south = node.sites.get(siteId("south"))
  if (south !== undefined && heard !== "never")
    node.sites = new Map([[siteId("south"), { ...south, heard: at(heard), heardSince: at(0), reported }]])
  return node
}

const wants = (node: TestNode, now = 20_000) => wantsToClaim(stepAt(node, now), ticketOf(node))

const held = (until: number): Partial<TicketState> => ({
  epoch: epoch(2),
  heardEpoch: epoch(2),
  votes: new Map([
    ["north", { epoch: epoch(2), until: at(until), own: true }],
    ["south", { epoch: epoch(2), until: at(until), own: true }],
  ]),
})

describe("worth a claim", () => {
  test.each<{ what: string; node: () => TestNode; expected: boolean }>([
    { what: "vacant, the other site in reach", node: () => claimant(), expected: true },
    {
      what: "neither the other site nor the witness in reach",
      node: () => claimant({}, "never"),
      expected: false,
    },
    {
      what: "the other site is heard, and has not said yet whether it holds the ticket",
      node: () => claimant({}, 19_900, false),
      expected: false,
    },
    { what: "held: always renewed", node: () => claimant(held(25_000), "never"), expected: true },
    {
      what: "another holder seen just now",
      node: () => claimant({ otherSeen: at(19_900) }),
      expected: false,
    },
    {
      what: "another holder not seen for long",
      node: () => claimant({ otherSeen: at(10_000) }),
      expected: true,
    },
    { what: "just given up", node: () => claimant({ holdOff: at(20_001) }), expected: false },
    {
      what: "its vote is bound to the other",
      node: () =>
        claimant({
          pledge: {
            site: siteId("south"),
            number: 1,
            epoch: epoch(1),
            until: at(20_001),
            uncontestedUntil: undefined,
          },
        }),
      expected: false,
    },
  ])("[M10] $what: $expected", ({ node, expected }) => expect(wants(node())).toBe(expected))

  test.each([
    { what: "to itself, which holds", bound: [[0, 1, 500]], holds: true, expected: false },
    { what: "to itself, which claims as well", bound: [[0, 1, 500]], expected: true },
    { what: "to the claimant", bound: [[0, 0, 500]], expected: true },
    { what: "for a ticket that is not known", bound: [[7, 1, 500]], expected: true },
    { what: "not, as far as an older version says", bound: undefined, expected: true },
  ])(
    "[M10] a voter that says that it is bound $what: $expected",
    ({ bound: reported, holds = false, expected }) => {
      const node = claimant()
      const tickets = [{ ticket: main, epoch: 1, held: holds }]
      const mark = { checksum: "", version: 1, confirmed: false }
      const heartbeat = { kind: "heartbeat", site: "south", ...mark, members: [], tickets }
      onSiteFrame(stepAt(node, 19_900), nodeId(3), JSON.stringify({ ...heartbeat, bound: reported }))
      expect(wants(node)).toBe(expected)
    },
  )

  test("[O4] not while an operator has the ticket moved elsewhere, not even to renew", () => {
    const node = claimant(held(25_000))
    node.ordered = { ...node.ordered, moves: [{ ticket: main, site: siteId("south") }] }
    expect(wants(node)).toBe(false)
  })
})

describe("claiming", () => {
  const claimed = (node: TestNode, now = 20_000) => {
    driveTickets(stepAt(node, now))
    return ticketOf(node)
  }

  test("[M6] at an epoch above every one heard of; a renewal keeps its own", () => {
    expect(claimed(claimant({ heardEpoch: epoch(5) })).epoch).toBe(6)
    expect(claimed(claimant(held(25_000))).epoch).toBe(2)
  })

  test("[M12] a site that claims asks the others four times a TTL", () => {
    const node = claimant()
    expect([...claimed(node).requests.values()].map(({ voter }) => voter)).toEqual(["south"])
    expect(claimed(node, 20_999).requests.size).toBe(1)
    expect(claimed(node, 21_000).requests.size).toBe(2)
  })

  test("[M10] a site that claims votes for itself last, by an ordered vote, and for no other meanwhile", () => {
    const node = claimant()
    const [id = 0] = [...claimed(node).requests.keys()]
    const request = { id: 1, ticket: main, site: siteId("south"), epoch: epoch(1) }
    answerVoteRequest(stepAt(node, 20_010), nodeId(3), request)
    expect(pendingOf(node)).toEqual([])
    countVote(stepAt(node, 20_020), main, id, 1)
    claimed(node, 20_020)
    expect(pendingOf(node)).toMatchObject([{ kind: "pledge", site: "north", number: 7168, epoch: 1 }])
  })

  test("[M2] a vote is measured from the first transmission of the request that it answers, and only for its epoch", () => {
    const node = claimant()
    claimed(node)
    const [id = 0] = [...ticketOf(node).requests].find(([, { voter }]) => voter === "south") ?? []
    countVote(stepAt(node, 22_000), main, id, 2)
    countVote(stepAt(node, 22_000), main, 999, 1)
    expect(ticketOf(node).votes.size).toBe(0)
    countVote(stepAt(node, 22_000), main, id, 1)
    expect(ticketOf(node).votes.get("south")).toEqual({ epoch: 1, until: 24_000, own: true })
  })

  test("[M6] a claim refused as too low restarts at a higher epoch; a late refusal of an earlier one has no effect", () => {
    const node = claimant({ heardEpoch: epoch(5) })
    claimed(node)
    const refused = (of: number) =>
      onSiteFrame(
        stepAt(node, 20_100),
        nodeId(3),
        JSON.stringify({
          ...{ kind: "pledge-answer", id: 1, ticket: main, granted: false, epoch: of, known: 6 },
          reason: "epoch-too-low",
        }),
      )
    refused(5)
    expect(ticketOf(node).epoch).toBe(6)
    refused(6)
    expect(ticketOf(node).epoch).toBe(0)
    expect(claimed(node, 20_100).epoch).toBe(7)
  })

  test("[M10] a failed claim is abandoned after a while, which frees the site's own vote", () => {
    const node = claimant({ claimingSince: at(1000), epoch: epoch(3), heardEpoch: epoch(3) })
    claimed(node)
    expect(pendingOf(node)).toMatchObject([{ kind: "unpledge", site: "north", stopped: false }])
    expect(ticketOf(node).holdOff).toBeGreaterThan(20_000)
    expect(wants(node, 20_001)).toBe(false)
  })

  test.each<{ what: string; end: (node: TestNode) => void }>([
    {
      what: "the node gives the coordinator's role away",
      end: (node) => {
        const payload = JSON.stringify({ kind: "coordinator", node: 2 })
        const log = [logged({ seq: 1, origin: node.self.id, payload })]
        if (node.ring !== undefined) node.ring = { ...node.ring, log, received: 1 }
        deliverSafe(stepAt(node, 20_100), 1)
      },
    },
    { what: "the next membership forms", end: (node) => mergeTickets(stepAt(node, 20_100), [], at(20_050)) },
  ])("[M10] a claim ends when $what", ({ end }) => {
    const node = claimant()
    expect(claimed(node).claimingSince).toBe(20_000)
    end(node)
    expect(ticketOf(node).claimingSince).toBeUndefined()
  })

  test("[R15] requests that may still be answered are bounded", () => {
    const node = claimant(held(1_000_000))
    for (let now = 20_000; now < 90_000; now += 2000) claimed(node, now)
    expect(ticketOf(node).requests.size).toBeLessThanOrEqual(25)
    expect(node.self.id).toBe(nodeId(1))
  })
})
