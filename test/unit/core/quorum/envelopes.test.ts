/** Envelopes with the agent's real cryptography, and the floor for memos that do not open. */
import { randomBytes, randomInt } from "node:crypto"
import { expect, test } from "vitest"
import { disclosed } from "../../../../node-agent/control/witness/with-verdict.ts"
import {
  openReply,
  sealedMemoCharactersMax,
  sealSummary,
} from "../../../../node-agent/core/quorum/envelopes.ts"
import { isMemoMissing, olderAgents } from "../../../../node-agent/core/quorum/sealing.ts"
import { encodeMessage, parseMessage, piecesOf } from "../../../../node-agent/core/replicated/messages.ts"
import { envelopeKeys } from "../../../../node-agent/realtime/envelope-keys.ts"
import { bounds } from "../../../../protocol/configuration/bounds.ts"
import { documentCharactersMax } from "../../../../protocol/frames/frame.ts"
import { incarnation, nodeId } from "../../../../protocol/units.ts"
import { envelopeCharactersMax, relayedCharactersMax } from "../../../../protocol/witness/envelope.ts"
import { memoBytesMax } from "../../../../protocol/witness/lease.ts"
import type { Reply, Summary } from "../../../../protocol/witness/summaries.ts"
import { withList } from "../../../../worker/portable/arbiter/sealed-lists.ts"
import { configOf } from "../../../support/layouts.ts"
import { startedNode } from "../node-builder.ts"

const config = configOf("1x2")
const node = startedNode(config)
const keys = envelopeKeys([{ id: 255, bytes: randomBytes(32) }])
const document = randomBytes((relayedCharactersMax / 4) * 3).toString("base64")
const text = JSON.stringify([randomBytes(memoBytesMax / 2 - 2).toString("hex")])

const posted = {
  claims: [{ kind: "mandate", name: "mandate:main", memo: { base: 4, text } }],
  registration: { document },
}
const sealed = sealSummary(node, keys, posted as unknown as Summary) as unknown as typeof posted
const stored = { document: sealed.registration.document, text: sealed.claims[0]?.memo.text ?? "" }
const honest = { ...stored, node, keys, name: "mandate:main", version: 5 }

function opened(change: Partial<typeof honest>) {
  const { node, keys, name, version, text, document } = { ...honest, ...change }
  const reply = { leases: [{ name, memo: { version, text } }], answers: [], configuration: { document } }
  const { leases, configuration } = openReply(node, keys, reply as unknown as Reply)
  return { document: configuration?.document, text: leases[0]?.memo?.text }
}

const both = (change: (text: string) => string) => ({
  document: change(stored.document),
  text: change(stored.text),
})

test("[K12] the largest document and memo fit into an older witness, and open", () => {
  expect(stored.document.length).toBeLessThanOrEqual(documentCharactersMax)
  expect(stored.text.length).toBeLessThanOrEqual(memoBytesMax)
  expect(opened({})).toEqual({ document, text })
})

test.each<[string, Partial<typeof honest>]>([
  ["clear text", { document, text }],
  ["another key", { keys: envelopeKeys([{ id: 255, bytes: randomBytes(32) }]) }],
  ["another cluster", { node: startedNode({ ...config, name: "other" }) }],
  ["another purpose", { document: stored.text, text: stored.document }],
  ["another label", both((each) => each.replace("qb1.", "qb1.1"))],
  ["a missing end", both((each) => each.slice(0, -4))],
  ["no tag", both(() => `qb1..${"A".repeat(20)}`)],
  ["no nonce", both(() => "qb1..")],
])("[K12] nothing opens with %s", (_, change) => {
  expect(opened(change)).toEqual({ document: undefined, text: "" })
})

test("[K12] a memo is bound to its lease and version, and authenticates no other text", () => {
  expect(opened({ name: "mandate:other" }).text).toBe("")
  expect(opened({ version: 6 }).text).toBe("")
  expect(opened({ text: `{"plans":[],"seal":"${stored.text}"}` }).text).toBe("")
})

test("[N5] a node starts open only if an older agent has used its record", () => {
  const { state } = node.durable
  const records = [
    "lost" as const,
    state,
    { ...state, sealing: undefined },
    { ...state, incarnation: incarnation(7) },
  ]
  expect(records.map((record) => olderAgents(startedNode(config, 1, record)))).toEqual([[], [], [2], [2]])
})

test.each([
  ["a later membership", {}, true],
  ["a node that was added since", { node: 3, configuration: 4 }, true],
  ["an earlier membership", { ring: 9 }, false],
  ["a machine that was rebuilt", { incarnation: 4 }, false],
  ["a node that was replaced", { node: 3, configuration: 2 }, false],
])("[VL10] whether a node needs the memo of %s", (_, change, isMissing) => {
  const members = [{ node: nodeId(2), incarnation: incarnation(5) }]
  const floor = { key: "1", keyCount: 1, configuration: 3, ring: 10, members }
  const reader = startedNode(config, 1, {
    ...node.durable.state,
    sealing: { incarnation: node.incarnation, older: [], floor },
  })
  const memo = {
    version: 1,
    text: "",
    unopened: { configuration: 3, ring: 11, node: 2, incarnation: 5, ...change },
  }
  expect(isMemoMissing(reader, memo)).toBe(isMissing)
  expect(isMemoMissing(node, memo)).toBe(true)
})

test("[VL4] the witness can store a sealed memo only if the ring can order it", () => {
  const largest = "x".repeat(sealedMemoCharactersMax)
  const claims = [largest, `${largest}x`].map((text) => ({ ...posted.claims[0], memo: { base: 4, text } }))
  const sent = sealSummary(node, keys, { claims } as unknown as Summary) as unknown as typeof posted
  expect(sent.claims.map(({ memo }) => memo.text.length <= memoBytesMax)).toEqual([true, false])
  for (const piece of piecesOf("memo", `5 ${largest}`))
    expect(parseMessage(encodeMessage(piece)).kind).toBe("ok")
})

/** An order on every subject of the largest cluster, with long names and times that are years apart. */
function largestList() {
  const names = (count: number) =>
    Array.from({ length: count }, () => randomBytes(24).toString("base64url").slice(1))
  const services = names(bounds.services)
  const sites = names(bounds.sites)
  const users = names(8)
  const subjects = [
    ...["maintenance", "mode", "wanted"].flatMap((kind) => services.map((subject) => ({ kind, subject }))),
    ...sites.map((site) => ({ kind: "maintenance", subject: "", site })),
    ...services.flatMap((subject) => sites.map((site) => ({ kind: "preferred", subject, site }))),
    ...Array.from({ length: bounds.nodes }, () => ({
      kind: "standby",
      subject: String(randomInt(bounds.nodeId)),
    })),
    ...names(64).map((subject) => ({ kind: "wanted", subject, until: randomInt(1_000) })),
  ]
  return subjects.map((subject) => {
    const at = 1.8e12 + randomInt(3e11)
    const value = String(randomInt(bounds.nodeId))
    return {
      ...subject,
      value,
      number: at,
      version: randomInt(1_000),
      by: users[randomInt(users.length)],
      at,
    }
  })
}

function postedLargest() {
  const orders = largestList()
  const clear = { site: "a", claims: [], events: [], orders: { base: 0, text: JSON.stringify(orders) } }
  return { orders, summary: sealSummary(node, keys, clear as unknown as Summary) }
}

test("[OR3] the witness holds an order on every subject of the largest cluster", () => {
  const { orders, summary } = postedLargest()
  const arbitration = { answers: [], inadmissible: [undefined] }
  const { envelopes = [] } = withList(undefined, [disclosed(summary, config)], arbitration, 0, "orders") ?? {}
  expect(Math.max(...envelopes.map(({ text }) => text.length))).toBeLessThanOrEqual(envelopeCharactersMax)
  const reply = openReply(node, keys, { leases: [], answers: [], orders: envelopes } as unknown as Reply)
  expect(reply.orders?.flatMap(({ text }) => JSON.parse(text))).toEqual(orders)
})

test("[W29] a long list waits if the claims need the room in a post", () => {
  const claims = [...sealed.claims, ...sealed.claims, ...sealed.claims]
  const summary = { ...postedLargest().summary, claims } as unknown as Summary
  expect(disclosed(summary, config)).toEqual({ ...summary, orders: undefined })
})
