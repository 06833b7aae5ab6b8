import { expect, test } from "vitest"
import { messagesIn, pack, packMessages, unpack } from "../../../../node-agent/core/ring/packing.ts"
import { frameLimits } from "../../../../protocol/frames/frame.ts"
import { nodeId } from "../../../../protocol/units.ts"

const numbered = (payloads: readonly string[]) =>
  payloads.map((payload, index) => ({ seq: 7 + index, origin: nodeId(1), payload }))

const revocations = (count: number) =>
  numbered(
    Array.from({ length: count }, (_, n) =>
      JSON.stringify({ kind: "revoke", service: `s${n}`, epoch: `0.0.1.${n}` }),
    ),
  )

test("[R18] any three texts come back as they were", () => {
  const texts = ["", '"', '""', "=1", "0", 'a"b', 'a"c', 'x"c', '"=2"', '1,2"\\""', 'a"b"c', 'a""d']
  for (const a of texts)
    for (const b of texts) for (const c of texts) expect(unpack(pack([a, b, c]), 3)).toEqual([a, b, c])
})

test.each(["x", '=3"a', '=1"a"5"b', '=2"a"b"0,1"c', '=1"a"""'])(
  "[R18] %s is malformed, or has too many texts",
  (text) => {
    expect(unpack(text, 3)).toBeUndefined()
  },
)

test("[R18] one entry of the token carries a message for each of 32 services", () => {
  const waiting = revocations(32)
  const packed = packMessages(waiting, [], [])
  expect(packed && messagesIn(packed.entry)).toEqual(waiting)
})

test("[R18] [R16] a pack fits beside the other entries, and keeps the undelivered messages bounded", () => {
  const other = numbered(["x".repeat(400)])
  const { entry } = packMessages(revocations(64), [], other) ?? {}
  expect((entry?.payload.length ?? Number.NaN) + 400 + 20).toBeLessThanOrEqual(frameLimits.messageBytes)
  expect(packMessages(revocations(32), [], numbered(Array(frameLimits.messages).fill("")))).toBeUndefined()
  expect(packMessages(revocations(32), numbered(["x".repeat(4_000)]), [])?.count).toBe(1)
})
