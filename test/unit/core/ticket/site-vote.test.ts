/** SPEC M3-M9: a site's vote is bound to one site at a time, for TTL' from each member's latest delivery. */
import { describe, expect, test } from "vitest"
import { mergeTickets } from "../../../../node-agent/core/recovery/install.ts"
import { type LoggedMessage, logged, type Message } from "../../../../node-agent/core/replicated/messages.ts"
import {
  adoptVote,
  afterVote,
  afterWithdrawal,
  boundTo,
  storeVote,
  voteRecovered,
} from "../../../../node-agent/core/ticket/site-vote.ts"
import { answerVoteRequest } from "../../../../node-agent/core/ticket/vote-requests.ts"
import {
  holdsTicket,
  learnVote,
  voteDuration,
  witnessVoter,
} from "../../../../node-agent/core/ticket/votes.ts"
import { epoch, millis, nodeId, siteId } from "../../../../protocol/units.ts"
import { configOf } from "../../../support/layouts.ts"
import {
  at,
  freshState,
  main,
  nodeInView,
  pendingOf,
  startedNode,
  stepAt,
  type TestNode,
  ticketOf,
} from "../node-builder.ts"

const config = configOf("2x2")
const [north, south] = [siteId("north"), siteId("south")]
const ttl = (4000 * 1.001) / 0.999

function pledge(site: string, number: number, of: number, asker = 3): Message & { readonly kind: "pledge" } {
  const request = { node: nodeId(asker), id: 1 }
  return { kind: "pledge", ticket: main, site: siteId(site), number, epoch: epoch(of), request }
}

/** The entry in the ring's log of a vote that `origin` ordered. */
function from(origin: number, receivedAt = 1000): LoggedMessage {
  return logged({ seq: 1, origin: nodeId(origin), payload: "" }, at(receivedAt))
}

const request = (site: string, of: number) => ({
  id: 5,
  ticket: main,
  site: siteId(site),
  epoch: epoch(of),
  ttl: config.timings.mandateTtl,
})

/** A coordinator with quorum whose site's vote went to `site` at 1000. */
function bound(site: string, number = 1, of = 1): TestNode {
  const node = nodeInView(config, [1, 2])
  afterVote(stepAt(node, 1000), from(2), pledge(site, number, of))
  return node
}

const to = (node: TestNode, now: number) => boundTo(ticketOf(node), at(now))?.site

describe("a vote for another site", () => {
  /** The site votes for south at `voted` while the node is at `claimed`. Then votes at `claimed` arrive. */
  function countsVotesAgain(claimed: number, voted: number): boolean {
    const node = nodeInView(config, [1, 2])
    node.tickets = new Map([[main, { ...ticketOf(node), epoch: epoch(claimed) }]])
    afterVote(stepAt(node, 1000), from(2), pledge("south", 1, voted))
    expect(ticketOf(node).epoch).toBe(0)
    for (const voter of [witnessVoter, "north"])
      learnVote(node, main, voter, { epoch: epoch(claimed), until: at(20_000), own: false })
    return holdsTicket(node, ticketOf(node), at(10_000))
  }

  test("[M1] leaves the epoch of an unfinished claim to the next coordinator", () => {
    expect(countsVotesAgain(2, 1)).toBe(true)
  })

  test.each([1, 2])("[M1] at epoch 2 makes the votes at epoch %i void", (claimed) => {
    expect(countsVotesAgain(claimed, 2)).toBe(false)
  })
})

describe("bound", () => {
  test("[M4] until TTL' after the latest delivery", () => {
    const node = bound("south")
    expect(voteDuration(node)).toBe(ttl)
    expect(to(node, 1000 + ttl - 0.1)).toBe("south")
    expect(to(node, 1000 + ttl)).toBeUndefined()
    afterVote(stepAt(node, 5000), from(2), pledge("south", 1, 1))
    expect(to(node, 5000 + ttl - 0.1)).toBe("south")
  })

  test("[LC5] a renewal under a shorter TTL ends before the vote that it renews would have", () => {
    const node = bound("south")
    const shorter = nodeInView(
      { ...config, timings: { ...config.timings, mandateTtl: millis(2_000) } },
      [1, 2],
    )
    shorter.tickets = node.tickets
    afterVote(stepAt(shorter, 1100), from(2), pledge("south", 1, 1))
    expect(to(shorter, 1100 + ttl / 2 - 0.1)).toBe("south")
    expect(to(shorter, 1100 + ttl / 2 + 0.1)).toBeUndefined()
  })

  test("[M4] a vote for another site while bound is not sent by its origin, should it ever be ordered", () => {
    const node = bound("south")
    afterVote(stepAt(node, 2000), from(1), pledge("north", 2, 2))
    expect(to(node, 2001)).toBe("south")
    expect(ticketOf(node).pledgeNumber).toBe(2)
  })

  test("[M5] a member goes by the number: the origin's clock has judged whether the site was free", () => {
    const node = bound("south")
    afterVote(stepAt(node, 2000), from(2), pledge("north", 2, 2))
    expect(to(node, 2001)).toBe("north")
  })

  test("[M5] one number names one vote: another site under it is never trusted", () => {
    const node = bound("south", 4, 2)
    voteRecovered(stepAt(node, 2000), pledge("north", 4, 3))
    expect(to(node, 2001)).toBe("south")
  })

  test("[M7] one that was received and not delivered binds all the same, and is written", () => {
    const node = nodeInView(config, [1, 2])
    voteRecovered(stepAt(node, 1000), pledge("south", 1, 1))
    expect(to(node, 1001)).toBe("south")
    expect(node.durable.state.pledges).toEqual([{ ticket: "main", site: "south", number: 1, epoch: 1 }])
  })
})

describe("asked for", () => {
  /** The messages ordered or sent when `from` of `site` asks at `now`. */
  function asked(node: TestNode, site: string, of: number, now = 1200): string {
    if (node.ring !== undefined) node.ring = { ...node.ring, lease: at(now + 400) }
    answerVoteRequest(stepAt(node, now), nodeId(site === "north" ? 1 : 3), request(site, of))
    const ordered = pendingOf(node).at(-1) as { readonly number: number; readonly epoch: number } | undefined
    return ordered === undefined ? "nothing" : `number ${ordered.number} epoch ${ordered.epoch}`
  }

  test.each([
    {
      what: "free",
      node: () => nodeInView(config, [1, 2]),
      site: "south",
      of: 1,
      now: 1200,
      expected: "number 7168 epoch 1",
    },
    {
      what: "bound to the same, renewed",
      node: () => bound("south", 4, 2),
      site: "south",
      of: 2,
      now: 1200,
      expected: "number 4 epoch 2",
    },
    {
      what: "bound to the same, a new epoch",
      node: () => bound("south", 4, 2),
      site: "south",
      of: 3,
      now: 1200,
      expected: "number 7168 epoch 3",
    },
    {
      what: "bound to another",
      node: () => bound("south", 4, 2),
      site: "north",
      of: 3,
      now: 1200,
      expected: "nothing",
    },
    {
      what: "bound to another until then",
      node: () => bound("south", 4, 2),
      site: "north",
      of: 3,
      now: 1000 + ttl,
      expected: "number 7168 epoch 3",
    },
    {
      what: "free, an epoch that was voted for",
      node: () => bound("south", 4, 2),
      site: "north",
      of: 2,
      now: 1000 + ttl,
      expected: "nothing",
    },
    {
      what: "free, a lower epoch",
      node: () => bound("south", 4, 2),
      site: "north",
      of: 1,
      now: 1000 + ttl,
      expected: "nothing",
    },
  ])("[M4] [M5] [M6] $what: $expected", ({ node, site, of, now, expected }) => {
    expect(asked(node(), site, of, now)).toBe(expected)
  })

  test("[M6] one to an older epoch, which a member that was away brings along, binds and is not renewed", () => {
    const node = bound("south", 4, 2)
    node.tickets = new Map([[main, { ...ticketOf(node), knownEpoch: epoch(3) }]])
    expect(asked(node, "south", 2)).toBe("nothing")
    expect(to(node, 1201)).toBe("south")
    expect(asked(node, "south", 4)).toBe("number 7168 epoch 4")
  })

  test("[M6] while one is ordered and not delivered, none to an older epoch comes after it", () => {
    const node = nodeInView(config, [1, 2])
    expect(asked(node, "south", 3)).toBe("number 7168 epoch 3")
    answerVoteRequest(stepAt(node, 1201), nodeId(3), request("south", 2))
    expect(pendingOf(node)).toHaveLength(1)
    answerVoteRequest(stepAt(node, 1202), nodeId(3), request("south", 3))
    expect(pendingOf(node)).toMatchObject([{ number: 7168 }, { number: 7168, epoch: 3 }])
  })

  test("[M6] another site's failed and abandoned claim does not end a vote that is being renewed", () => {
    const node = bound("south", 4, 2)
    const inVain = {
      kind: "unpledge",
      ticket: main,
      site: north,
      epoch: epoch(5),
      stopped: false,
      next: undefined,
    } as const
    afterWithdrawal(stepAt(node, 1100), inVain)
    expect(ticketOf(node)).toMatchObject({ knownEpoch: 2, heardEpoch: 5 })
    expect(asked(node, "south", 2)).toBe("number 4 epoch 2")
  })

  test("[M4] while one is ordered and not delivered, no other site gets one", () => {
    const node = nodeInView(config, [1, 2])
    expect(asked(node, "south", 1)).toBe("number 7168 epoch 1")
    answerVoteRequest(stepAt(node, 1201), nodeId(1), request("north", 2))
    expect(pendingOf(node)).toHaveLength(1)
  })

  test("[VL1] without quorum a site does not vote", () => {
    const early = nodeInView(config, [1, 2], { activateAt: at(1300) })
    expect(asked(early, "south", 1, 1299)).toBe("nothing")
    expect(asked(early, "south", 1, 1300)).toBe("number 7168 epoch 1")
    expect(asked(nodeInView(config, [1]), "south", 1)).toBe("nothing")
  })

  test("[R15] only the coordinator answers", () => {
    expect(asked(nodeInView(config, [1, 2], { coordinator: nodeId(2) }), "south", 1)).toBe("nothing")
  })

  test("[M9] members that lost their record do not count until TTL' has elapsed", () => {
    const forgetful = (until: number) =>
      nodeInView(config, [1, 2], { amnesia: new Map([[nodeId(2), at(until)]]) })
    expect(asked(forgetful(9000), "south", 1, 1200)).toBe("nothing")
    expect(asked(forgetful(1200), "south", 1, 1200)).toBe("number 7168 epoch 1")
  })
})

describe("durable", () => {
  test("[M3] a new vote waits for its write, a renewal does not", () => {
    const node = nodeInView(config, [1, 2])
    const write = storeVote(stepAt(node, 1000), pledge("south", 1, 1))
    expect(write).toBe(node.durable.pledgeWrite)
    expect(storeVote(stepAt(node, 1001), pledge("south", 1, 1))).toBe(write)
    node.durable = { ...node.durable, written: write ?? 0 }
    expect(storeVote(stepAt(node, 1002), pledge("south", 1, 1))).toBeUndefined()
    expect(storeVote(stepAt(node, 1003), pledge("south", 2, 2))).toBeGreaterThan(write ?? 0)
  })

  test("[M9] a node that boots treats what is stored as renewed at that instant", () => {
    const state = freshState(config, 1)
    const stored = { ticket: main, site: south, number: 4, epoch: epoch(2) }
    const known = { ticket: main, epoch: epoch(2), pledgeNumber: 4, releasedEpoch: epoch(1) }
    const node = startedNode(config, 1, { ...state, pledges: [stored], tickets: [known], fresh: false })
    expect(ticketOf(node)).toMatchObject({
      pledgeNumber: 4,
      knownEpoch: 2,
      releasedEpoch: 1,
      pledge: { site: "south", until: ttl },
    })
  })

  test("[M9] without a record: no vote for TTL'; with the marker of `init`, it is known that no vote was given", () => {
    expect(startedNode(config, 1, "lost").amnesiaUntil).toBe(ttl)
    expect(startedNode(config).amnesiaUntil).toBeUndefined()
  })
})

describe("merging", () => {
  test.each([
    { what: "a higher number", number: 5, remaining: 100, expected: { number: 5, until: 1000 + ttl } },
    { what: "a lower number", number: 3, remaining: 99_000, expected: { number: 4, until: 1000 + ttl } },
    {
      what: "the same number, a later end",
      number: 4,
      remaining: 20_000,
      expected: { number: 4, until: 22_000 },
    },
    {
      what: "the same number, an earlier end",
      number: 4,
      remaining: 10,
      expected: { number: 4, until: 1000 + ttl },
    },
  ])("[M5] of two votes $what", ({ number, remaining, expected }) => {
    const node = bound("south", 4, 2)
    adoptVote(stepAt(node, 2000), main, { site: south, number, epoch: epoch(2) }, millis(remaining))
    expect(ticketOf(node).pledge).toMatchObject(expected)
  })

  test("[L8] votes received while a membership forms are measured from when this node left, numbers and epochs by their highest", () => {
    const node = bound("north", 4, 2)
    const reported = {
      ticket: main,
      knownEpoch: epoch(6),
      heardEpoch: epoch(7),
      pledgeNumber: 9,
      releasedEpoch: epoch(1),
      givenUp: epoch(0),
      epoch: epoch(2),
      pledge: null,
      votes: [{ voter: "south", epoch: epoch(2), remaining: millis(3000) }],
    }
    mergeTickets(stepAt(node, 2000), [{ tickets: [reported] } as never], at(1500))
    const state = ticketOf(node)
    expect(state).toMatchObject({ knownEpoch: 6, heardEpoch: 7, pledgeNumber: 9, releasedEpoch: 1 })
    expect(state.votes.get("south")).toMatchObject({ until: 4500, own: false })
  })
})

describe("given up", () => {
  const unpledge = (site: string, of: number, stopped: boolean) =>
    ({
      kind: "unpledge",
      ticket: main,
      site: siteId(site),
      epoch: epoch(of),
      stopped,
      next: undefined,
    }) as never

  test("[M11] the vote is free immediately, for the epoch named and lower ones", () => {
    for (const [of, expected] of [
      [1, "south"],
      [2, undefined],
      [3, undefined],
    ] as const) {
      const node = bound("south", 4, 2)
      afterWithdrawal(stepAt(node, 2000), unpledge("south", of, false))
      expect(to(node, 2001)).toBe(expected)
    }
  })

  test("[M11] another site's vote stays", () => {
    const node = bound("south", 4, 2)
    afterWithdrawal(stepAt(node, 2000), unpledge("north", 9, false))
    expect(to(node, 2001)).toBe("south")
  })

  test("[M11] with all owners stopped the epoch is treated as released; the site's own claim ends", () => {
    const node = bound("north", 4, 2)
    node.tickets = new Map([[main, { ...ticketOf(node), epoch: epoch(2), gainedAt: at(1000) }]])
    afterWithdrawal(stepAt(node, 2000), unpledge("north", 2, true))
    expect(ticketOf(node)).toMatchObject({
      releasedEpoch: 2,
      epoch: 0,
      gainedAt: undefined,
      pledge: undefined,
    })
    expect(north).toBe("north")
  })
})

describe("a vote that an absent node may have stored", () => {
  const vote = { site: south, number: 4, epoch: epoch(2) }

  function renewedAs(node: TestNode): unknown {
    answerVoteRequest(stepAt(node, 1200), nodeId(3), request("south", 2))
    return ticketOf(node).ordering?.number
  }

  test.each([
    { what: "was received within the TTL", receivedAt: -2999, isKept: true },
    { what: "was delivered late", receivedAt: -3000, isKept: false },
  ])("[M5] a renewal of a vote that $what keeps its number: $isKept", ({ receivedAt, isKept }) => {
    const node = nodeInView(config, [1, 2])
    afterVote(stepAt(node, 900), from(2, receivedAt), pledge("south", 4, 2))
    expect(renewedAs(node) === 4).toBe(isKept)
  })

  test.each([
    { member: "has delivered it", more: { uncontested: 500 }, isKept: true },
    { member: "has only revived it", more: {}, isKept: false },
  ])("[M5] a returning coordinator keeps the number if a member $member: $isKept", ({ more, isKept }) => {
    const node = nodeInView(config, [1, 2])
    const numbers = { knownEpoch: 2, heardEpoch: 2, pledgeNumber: 4, releasedEpoch: 0, givenUp: 0, epoch: 0 }
    const reported = { ticket: main, ...numbers, pledge: { ...vote, remaining: 3000, ...more }, votes: [] }
    mergeTickets(stepAt(node, 1000), [{ tickets: [reported] } as never], at(900))
    expect(renewedAs(node) === 4).toBe(isKept)
  })

  test("[M5] a half of the site is sure of its vote only until its quorum lease ends", () => {
    const voice = { deadline: at(1500), own: true, epoch: epoch(1), grantedAt: at(1000), waitedOut: true }
    const node = nodeInView(config, [1], { voice })
    afterVote(stepAt(node, 1000), from(2), pledge("south", 4, 2))
    expect(ticketOf(node).pledge?.uncontestedUntil).toBe(1500)
  })

  test("[M5] an undelivered vote for the same site binds as long as the vote before it", () => {
    const node = nodeInView(config, [1, 2])
    voteRecovered(stepAt(node, 1000), pledge("south", 5, 3))
    adoptVote(stepAt(node, 20_000), main, vote, millis(3000))
    expect(ticketOf(node).pledge).toMatchObject({ number: 5, until: 23_000 })
  })
})
